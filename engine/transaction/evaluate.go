// Package transaction gives the operations of a client's transaction their meaning. They run on
// the store of one partition (Run), or on the records that several partitions have returned with
// their locks (Reads). The package knows nothing of locks or replication.
package transaction

import (
	"errors"
	"math"
	"strconv"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/txnwire"
)

// ErrInvalid means that a request is malformed or exceeds a limit. The Go client sends none such,
// unless a record exceeds the server's limit on writes.
var ErrInvalid = errors.New("invalid transaction")

// Validate checks the request of an RPC. maxWrite bounds each put; 0: no limit.
func Validate(r *txnwire.Request, code proto.Code, maxWrite int) error {
	count := 0
	var op txnwire.Op
	for i, list := range r.Lists() {
		for ; list.Next(&op); count++ {
			switch {
			case count == txnwire.MaxOps, !rrdb.ValidKey(op.Key), (op.Kind == txnwire.Check) != (i == 0):
				return ErrInvalid
			case op.Kind == txnwire.Check && !op.Check.Valid(), op.Kind.Writes() && code != proto.CodeTransaction:
				return ErrInvalid
			case op.Kind == txnwire.Put && maxWrite > 0 && len(op.Key)+len(op.Value) > maxWrite:
				return ErrInvalid
			}
		}
		if len(list) > 0 {
			return ErrInvalid
		}
	}
	if count == 0 || r.Size() > txnwire.MaxBytes {
		return ErrInvalid
	}
	return nil
}

// RevealsData reports whether the reply depends on a stored value, and not only on its existence.
func RevealsData(r *txnwire.Request) bool {
	var op txnwire.Op
	for _, list := range r.Lists() {
		for list.Next(&op) {
			if op.Kind.Reads() && (op.Kind != txnwire.Check || op.Check > proto.CheckNotEmpty) {
				return true
			}
		}
	}
	return false
}

// evaluate runs a request. read returns a record as it was before the transaction.
func evaluate(r *txnwire.Request, now uint32, read func(key []byte) txnwire.Record, out *results) (reply txnwire.Reply, writes txnwire.Ops) {
	branch := r.Then
	reply.Outcome = txnwire.Then
	var op txnwire.Op
	for list := r.If; reply.Outcome == txnwire.Then && list.Next(&op); {
		stored := read(op.Key)
		switch rrdb.Check(op.Check, op.Value, stored.Exists, stored.Value) {
		case proto.StorageOK:
		case proto.StorageTryAgain:
			branch, reply.Outcome = r.Else, txnwire.Else
		default:
			return txnwire.Reply{Outcome: txnwire.NotInteger, Key: op.Key}, nil
		}
	}
	var written recordSet
	for branch.Next(&op) {
		var record txnwire.Record
		if op.Kind.Reads() {
			var own bool
			if record, own = written.get(op.Key); !own {
				record = read(op.Key)
			}
		}
		switch op.Kind {
		case txnwire.Incr:
			var failure txnwire.Outcome
			if record, failure = incremented(record, op.Increment); failure != 0 {
				return txnwire.Reply{Outcome: failure, Key: op.Key}, nil
			}
			out.add(record)
			op = txnwire.Op{Kind: txnwire.Put, Key: op.Key, Value: record.Value, Expire: record.Expire}
		case txnwire.Get:
			out.add(record)
		case txnwire.Put:
			if !engine.Expired(op.Expire, now) {
				record = txnwire.Record{Exists: true, Expire: op.Expire, Value: op.Value}
			}
		}
		if out.size > txnwire.MaxBytes {
			return txnwire.Reply{Outcome: txnwire.ReadsTooLarge}, nil
		}
		if op.Kind.Writes() {
			written.put(op.Key, record)
			writes = writes.Append(&op)
		}
	}
	reply.Results = out.list
	return reply, writes
}

// results collects the records of a reply up to a size, and beyond it only measures them.
type results struct {
	list       txnwire.Records
	size, room int // bytes
}

func (r *results) add(record txnwire.Record) {
	r.size += record.Size()
	if r.size <= r.room {
		r.list = r.list.Append(record)
	}
}

// incremented follows INCR: a missing or empty record counts as 0, and an expiry is kept.
func incremented(r txnwire.Record, by int64) (_ txnwire.Record, failure txnwire.Outcome) {
	base, ok := int64(0), true
	if len(r.Value) > 0 {
		base, ok = resp.ParseInt(r.Value)
	}
	switch {
	case !ok:
		return r, txnwire.NotInteger
	case by > 0 && base > math.MaxInt64-by, by < 0 && base < math.MinInt64-by:
		return r, txnwire.Overflow
	}
	return txnwire.Record{Exists: true, Expire: r.Expire, Value: strconv.AppendInt(nil, base+by, 10)}, 0
}
