package clienttest

import (
	"cmp"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/engine/transaction"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
)

// transact serves a transaction. It requires the cluster's lock, which makes it atomic.
func (c *Cluster) transact(t *table, env *rrdb.Env, req *proto.Request) ([]byte, proto.ErrCode) {
	if c.noIDs {
		return nil, proto.ErrHandlerNotFound
	}
	var r txnwire.Request
	if r.DecodeArgs(req.Args) != nil || transaction.Validate(&r, req.Code, c.maxWrite) != nil {
		return nil, proto.ErrInvalidData
	}
	reply, writes := transaction.Run(&r, env.NowEpoch, func(key []byte) txnwire.Record {
		v, exists, err := env.Live(t.owner(key).lookUp(key))
		must(err)
		if !exists {
			return txnwire.Record{}
		}
		return txnwire.Record{Exists: true, Expire: v.Expire, Value: v.User}
	}, nil)
	batches := map[*partition]*engine.BatchBuilder{}
	if req.Code.IsWrite() {
		batches[t.parts[req.GPID.Part]] = &engine.BatchBuilder{} // the receipt needs a decree
	}
	for op := (txnwire.Op{}); writes.Next(&op); {
		p := t.owner(op.Key)
		if batches[p] == nil {
			batches[p] = &engine.BatchBuilder{}
		}
		if op.Kind == txnwire.Put {
			env.Put(batches[p], op.Key, op.Value, cmp.Or(op.Expire, env.Lasting()))
		} else {
			env.Remove(batches[p], op.Key)
		}
	}
	for p, b := range batches {
		p.write(env, b)
	}
	response := proto.ReadResponse{Value: reply.Append(nil), GPID: req.GPID}
	return response.AppendResult(nil), proto.ErrOK
}

// owner returns the partition of a raw key.
func (t *table) owner(key []byte) *partition {
	return t.parts[proto.RawKeyHash(key)%uint64(len(t.parts))]
}

// revealsData reports whether a request is a transaction that needs the right to read as well.
func revealsData(req *proto.Request) bool {
	var r txnwire.Request
	return req.Code == proto.CodeTransaction && r.DecodeArgs(req.Args) == nil && transaction.RevealsData(&r)
}
