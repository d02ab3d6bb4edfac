package dupsim

import (
	"errors"
	"slices"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/invariant"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
)

// writing is the part of a partition that accepts writes from clients and from other clusters. It
// models shard/writes.go and shard/duplicate.go, with one mutation per request.
type writing struct {
	leading   bool
	receives  bool  // writes of another cluster
	last      int64 // timestamp of the newest mutation
	newest    int64 // no record has a later timestamp
	flight    map[string]pending
	reigns    int
	proposals []proposal // the latest
}

// proposal is a mutation with the time of the server's clock at which it was proposed.
type proposal struct {
	decree proto.Decree
	at     int64
}

// pending is the record that a key has once decree is committed.
type pending struct {
	timetag uint64
	value   []byte
	decree  proto.Decree
}

// maxAhead is how much later than the own clock a write of another cluster may be, in microseconds.
const maxAhead = 5_000_000

// lead is called when the replica becomes or ceases to be the primary.
func (p *partition) lead(primary bool) {
	if primary && !p.leading {
		p.newest = max(p.server.time().Micros+maxAhead, p.Machine().Timestamp())
		if plantedbug.Is(duplicate.NewestOfBefore) {
			p.newest = 0
		}
	}
	if !primary {
		p.flight, p.proposals = nil, nil
		p.reigns++
	}
	p.leading = primary
}

// admit returns the partition that accepts a write; nil if the write was refused or will be
// retried.
func (sv *server) admit(g proto.GPID, hash uint64, again func(), refuse func(proto.ErrCode)) *partition {
	r, ok := sv.node.Replica(g)
	if !ok {
		refuse(proto.ErrObjectNotFound)
		return nil
	}
	p := sv.partition(r)
	switch {
	case r.Machine().Role() != consensus.Primary || r.Partitions() == 0:
		refuse(proto.ErrInvalidState)
	case r.SplitHolds(hash, again):
	default:
		return p
	}
	return nil
}

// belongs judges a key by its hash.
func (p *partition) belongs(hash uint64) bool {
	return hash%uint64(p.Partitions()) == uint64(p.GPID().Part)
}

// env is for a mutation with a timestamp.
func (p *partition) env(at int64) *rrdb.Env {
	t := &p.server.table
	return &rrdb.Env{
		GPID: p.GPID(), ClusterID: uint8(t.ClusterID), DataVersion: engine.DataV1, TimestampUS: at, NowEpoch: uint32(at/1e6 - engine.EpochOffset),
		Tombstones:       (p.receives || t.Shared || len(t.Duplications) > 0) && !plantedbug.Is(duplicate.PlainDeletes),
		PartitionVersion: -1, Limits: rrdb.DefaultLimits, NowMillis: uint16(at / 1e3 % 1e3),
		Sends: len(t.Duplications) > 0, RedisHeads: p.server.site.run.o.Redis, Version: clusterversion.Latest,
	}
}

// timestamp is that of the next mutation.
func (p *partition) timestamp() int64 {
	return max(p.server.time().Micros, p.last+1, p.Machine().Timestamp()+1)
}

// write takes a write of a client. answer gets the timetag of its records, without the mark of
// deletions.
func (sv *server) write(g proto.GPID, items []item, answer func(proto.ErrCode, uint64)) {
	refuse := func(err proto.ErrCode) { answer(err, 0) }
	hash := hashOf(items[0].key)
	p := sv.admit(g, hash, func() { sv.write(g, items, answer) }, refuse)
	if p == nil {
		return
	}
	if !p.belongs(hash) {
		refuse(proto.ErrParentPartitionMisused)
		return
	}
	at := p.timestamp()
	var b engine.BatchBuilder
	for _, it := range items {
		code, args := proto.CodeRemove, proto.AppendBlobArg(nil, it.key)
		if it.value != "" {
			put := proto.PutRequest{Key: it.key, Value: []byte(it.value)}
			code, args = proto.CodePut, put.AppendArgs(nil)
		}
		if _, err := rrdb.Encode(&b, p.env(at), code, args); err != nil {
			invariant.Assertf(false, "a write of a client: %v", err)
		}
	}
	p.newest = max(p.newest, at)
	p.propose(at, &b, func(err proto.ErrCode) { answer(err, engine.Timetag(at, sv.site.id, false)) })
}

// receive checks the guard of a request of another cluster, and merges the request if it passes.
func (sv *server) receive(g proto.GPID, packed []byte, answer func(err proto.ErrCode, verdict []byte)) {
	refuse := func(err proto.ErrCode) { answer(err, nil) }
	p := sv.admit(g, 0, func() { sv.receive(g, packed, answer) }, refuse)
	if p == nil {
		return
	}
	args, guard, err := duplicate.Unpack(packed)
	invariant.Assertf(err == nil, "a request of another cluster: %v", err)
	if guard == nil {
		sv.merge(g, args, func(err proto.ErrCode) { answer(err, nil) })
		return
	}
	if guard.Key != "" && !p.belongs(hashOf([]byte(guard.Key))) {
		refuse(proto.ErrParentPartitionMisused)
		return
	}
	self := sv.site.identity()
	outcome := p.duplicated.Admit(guard, self, sv.table.Duplications, g.Part)
	if outcome == proto.GuardRetry {
		switch {
		case !p.Machine().MayRead(sv.node.Clock()):
			refuse(proto.ErrInvalidState)
			return
		case p.duplicated.Verify(guard, p.timetag([]byte(guard.Key))):
			outcome = p.duplicated.Admit(guard, self, sv.table.Duplications, g.Part)
		default:
			outcome = proto.GuardRolledBack
			if sv.site.restores == 0 {
				sv.site.run.falseAlarms++
			}
		}
	}
	if outcome != proto.GuardPassed || args == nil {
		answer(proto.ErrOK, self.Verdict(outcome))
		return
	}
	sv.merge(g, args, func(err proto.ErrCode) { answer(err, self.Verdict(outcome)) })
}

// merge takes a request of another cluster.
func (sv *server) merge(g proto.GPID, args []byte, answer func(proto.ErrCode)) {
	p := sv.admit(g, 0, func() { sv.merge(g, args, answer) }, answer)
	if p == nil {
		return
	}
	span, err := p.env(0).Survey(args, p.belongs)
	switch {
	case errors.Is(err, rrdb.ErrForeignKey):
		answer(proto.ErrParentPartitionMisused)
		return
	case err != nil:
		invariant.Assertf(false, "a request of another cluster: %v", err)
	case span.Last > sv.time().Micros+maxAhead:
		answer(proto.ErrBusy)
		return
	}
	p.receives = true
	var stored []uint64
	var keys *redis.Work
	switch hasKeys := sv.site.run.o.Redis; {
	case span.First > p.newest && !hasKeys:
	case !p.Machine().MayRead(sv.node.Clock()):
		answer(proto.ErrInvalidState) // the store is not up to date for the comparison
		return
	case hasKeys:
		keys = p.work()
		var ready bool
		stored, ready = keys.Receive(args, p.newest)
		invariant.Assertf(ready, "the small keys of a request fill a transaction")
	default:
		for r := rrdb.ReadIncomings(args); r.Next(); {
			stored = append(stored, p.timetag(r.Record().Key))
		}
	}
	if plantedbug.Is(duplicate.LastComesWins) {
		stored = nil
	}
	sv.site.run.merged++
	at := p.timestamp()
	var b engine.BatchBuilder
	if keys != nil && !plantedbug.Is(duplicate.IgnoreConflicts) {
		p.flush(keys, at, &b)
	}
	_, latest, err := rrdb.Merge(&b, p.env(at), args, stored)
	if err != nil {
		invariant.Assertf(false, "a request of another cluster: %v", err)
	}
	if !plantedbug.Is(duplicate.ClockStands) {
		at = max(at, latest+1)
	}
	p.newest = max(p.newest, latest)
	if b.Count() == 0 && plantedbug.Is(duplicate.LoserAtOnce) {
		answer(proto.ErrOK)
		return
	}
	p.propose(at, &b, answer)
}

// timetag is that of a key with everything in flight applied, 0: there is no record.
func (p *partition) timetag(key []byte) uint64 {
	if w, ok := p.flight[string(key)]; ok && w.decree > p.Machine().Committed() {
		return w.timetag
	}
	var b engine.GetBatch
	b.Add(key)
	p.Store().MultiGet(&b, engine.TierAll)
	return p.env(0).StoredTimetag(b.Outcome(0), b.Value(0))
}

// propose replicates a mutation. An empty one is replicated too, so that its answer follows the
// commit of everything that it was compared with.
func (p *partition) propose(at int64, b *engine.BatchBuilder, answer func(proto.ErrCode)) {
	decree := p.Machine().Prepared() + 1
	p.last = max(p.last, at)
	p.Propose(at, b.Bytes(), answer)
	if !p.Alive() || p.Machine().Prepared() < decree {
		return
	}
	if p.flight == nil {
		p.flight = map[string]pending{}
	}
	for r := engine.ReadBatch(b.Bytes()); r.Next(); {
		p.flight[string(r.Record().Key)] = pending{inBatch(at, p.server.site.id, r.Record()).timetag, r.Record().Value, decree}
	}
	committed := func(m proposal) bool { return m.decree <= p.Machine().Committed() }
	p.proposals = append(slices.DeleteFunc(p.proposals, committed), proposal{decree, p.server.node.Clock()})
}
