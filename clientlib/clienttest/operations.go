package clienttest

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// The servers' defaults of limits.max_write and limits.max_scan_contexts.
const (
	defaultMaxWrite = 1 << 20
	maxScanners     = 1000
)

const envDefaultTTL = "default_ttl"

// SetMaxWrite sets the largest write that the servers accept, like limits.max_write. The default is
// 1 MiB.
func (c *Cluster) SetMaxWrite(bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxWrite = bytes
}

// LoseScanners makes the servers forget all iterators.
func (c *Cluster) LoseScanners() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scans.CloseAll()
}

// Scanners returns how many iterators are open.
func (c *Cluster) Scanners() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.scans.Len()
}

// serve executes an admitted data request and returns its encoded result. It requires the lock.
func (c *Cluster) serve(req *proto.Request) (result []byte, code proto.ErrCode) {
	t, p := c.partitionOf(req.GPID)
	now := time.Now()
	defaultTTL, _ := strconv.ParseUint(t.envs[envDefaultTTL], 10, 31) // 0 if it is not set
	env := &rrdb.Env{
		GPID: req.GPID, NowEpoch: uint32(now.Unix() - engine.EpochOffset), NowMillis: uint16(now.UnixMilli() % 1000),
		TimestampUS: now.UnixMicro(), DefaultTTL: uint32(defaultTTL), PartitionVersion: -1,
		DataVersion: engine.DataV1, Limits: rrdb.DefaultLimits,
	}
	var err error
	switch req.Code {
	case proto.CodeGet, proto.CodeTTL:
		result, err = p.get(env, req)
	case proto.CodeMultiGet, proto.CodeBatchGet, proto.CodeSortkeyCount, proto.CodeGetScanner, proto.CodeScan:
		result, err = c.read(p, env, req)
	case proto.CodePut, proto.CodeRemove, proto.CodeMultiPut, proto.CodeMultiRemove:
		var b engine.BatchBuilder
		var reply rrdb.Reply
		if reply, err = rrdb.Encode(&b, env, req.Code, req.Args); err == nil {
			result = p.commit(env, &b, reply)
		}
	case proto.CodeIncr, proto.CodeCheckAndSet, proto.CodeCheckAndMutate:
		result, err = p.evaluate(env, req)
	case proto.CodeTransaction, proto.CodeTransactionRead:
		return c.transact(t, env, req)
	case proto.CodeChanges:
		return p.changes(req, int32(len(t.parts)))
	default:
		return nil, proto.ErrHandlerNotFound
	}
	if err != nil {
		return nil, proto.ErrInvalidData
	}
	return result, proto.ErrOK
}

func (p *partition) lookUp(key []byte) (engine.Outcome, []byte) {
	var b engine.GetBatch
	i := b.Add(key)
	p.store.MultiGet(&b, engine.TierAll)
	if b.Outcome(i) != engine.Found {
		return b.Outcome(i), nil
	}
	return engine.Found, b.Value(i)
}

func (p *partition) get(env *rrdb.Env, req *proto.Request) ([]byte, error) {
	key, err := proto.DecodeBlobArg(req.Args)
	if err != nil {
		return nil, err
	}
	if !rrdb.ValidKey(key) {
		return rrdb.AppendInvalidKeyReply(nil, env, req.Code), nil
	}
	outcome, raw := p.lookUp(key)
	if req.Code == proto.CodeTTL {
		return rrdb.AppendTTLReply(nil, env, outcome, raw), nil
	}
	return rrdb.AppendGetReply(nil, env, outcome, raw), nil
}

// read serves a request for several records.
func (c *Cluster) read(p *partition, env *rrdb.Env, req *proto.Request) ([]byte, error) {
	read, err := c.scans.Read(p.store, env, req.Code, req.Args)
	if errors.Is(err, rrdb.ErrNoScanner) {
		return rrdb.AppendNoScannerReply(nil, env), nil
	}
	if err != nil {
		return nil, err
	}
	for state := rrdb.More; state != rrdb.Done; {
		state, err = read.Run(engine.TierAll, engine.SliceLimit{})
		must(err)
	}
	if s, ok := read.(*rrdb.Scanner); ok && s.Unfinished() {
		s.SetHandle(c.scans.Put(s, math.MaxInt64, maxScanners))
	} else {
		defer read.Close()
	}
	return read.AppendReply(nil), nil
}

// evaluate serves an atomic operation.
func (p *partition) evaluate(env *rrdb.Env, req *proto.Request) ([]byte, error) {
	key, err := rrdb.AtomicKey(nil, req.Code, req.Args)
	if err != nil {
		return nil, err
	}
	outcome, raw := p.lookUp(key)
	var b engine.BatchBuilder
	reply, err := rrdb.Eval(&b, env, req.Code, req.Args, outcome, raw)
	if err != nil {
		return nil, err
	}
	return p.commit(env, &b, reply), nil
}

// commit writes records and returns the result.
func (p *partition) commit(env *rrdb.Env, b *engine.BatchBuilder, reply rrdb.Reply) []byte {
	p.write(env, b)
	return reply.Append(nil, env, p.decree)
}

// write applies records and logs them for change feeds.
func (p *partition) write(env *rrdb.Env, b *engine.BatchBuilder) {
	p.apply(b)
	for records := engine.ReadBatch(b.Bytes()); records.Next(); {
		r := records.Record()
		change := proto.RecordChange{Decree: p.decree, Timestamp: env.TimestampUS, Key: slices.Clone(r.Key), Deleted: r.Delete}
		if !r.Delete {
			v, err := engine.ParseValue(engine.DataV1, r.Value)
			must(err)
			change.Value, change.Expire = slices.Clone(v.User), int32(v.Expire)
		}
		p.log = append(p.log, change)
	}
}
