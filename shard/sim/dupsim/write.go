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

// writeState is the part of a partition that accepts writes from clients and from other clusters.
// It models shard/writes.go and shard/duplicate.go, with one mutation per request. Timestamps are
// Unix microseconds.
type writeState struct {
	isPrimary     bool
	hasReceived   bool  // Another cluster has written here, so deletions need tombstones.
	lastTimestamp int64 // This is the highest timestamp that the partition has proposed.
	// timestampBound is at least the timestamp of every record on a primary. A later write of
	// another cluster can therefore win without a read of the store.
	timestampBound int64
	// inFlight holds the last proposed write of each raw key. Entries stay after their commit, so
	// readers compare the decree. It is cleared, like proposals, when the replica is not primary.
	inFlight  map[string]pendingWrite
	stepDowns int        // It increases with each change after which the replica is not primary.
	proposals []proposal // It has all uncommitted proposals, and perhaps committed ones.
}

// proposal is a mutation with the time of the server's clock at which it was proposed.
type proposal struct {
	decree proto.Decree
	at     int64
}

// pendingWrite is the record that a key has once decree is committed.
type pendingWrite struct {
	timetag uint64
	value   []byte
	decree  proto.Decree
}

// maxAhead is how far a write of another cluster may be ahead of the local clock, in microseconds.
const maxAhead = 5_000_000

// setPrimary is called when the replica becomes or ceases to be the primary.
func (p *partition) setPrimary(primary bool) {
	if primary && !p.isPrimary {
		p.timestampBound = max(p.server.wallTime().Micros+maxAhead, p.Machine().Timestamp())
		if plantedbug.Is(duplicate.NewestOfBefore) {
			p.timestampBound = 0
		}
	}
	if !primary {
		p.inFlight, p.proposals = nil, nil
		p.stepDowns++
	}
	p.isPrimary = primary
}

// admit returns the partition that accepts a write; nil if the write was refused or will be
// retried.
func (sv *server) admit(g proto.GPID, hash uint64, retry func(), refuse func(proto.ErrCode)) *partition {
	r, ok := sv.node.Replica(g)
	if !ok {
		refuse(proto.ErrObjectNotFound)
		return nil
	}
	p := sv.partitionOf(r)
	switch {
	case r.Machine().Role() != consensus.Primary || r.Partitions() == 0:
		refuse(proto.ErrInvalidState)
	case r.SplitHolds(hash, retry):
	default:
		return p
	}
	return nil
}

// ownsHash reports whether a key with this hash belongs to the partition.
func (p *partition) ownsHash(hash uint64) bool {
	return hash%uint64(p.Partitions()) == uint64(p.GPID().Part)
}

// env returns the environment for a mutation with a timestamp.
func (p *partition) env(at int64) *rrdb.Env {
	t := &p.server.table
	return &rrdb.Env{
		GPID: p.GPID(), ClusterID: uint8(t.ClusterID), DataVersion: engine.DataV1, TimestampUS: at, NowEpoch: uint32(at/1e6 - engine.EpochOffset),
		Tombstones:       (p.hasReceived || t.Shared || len(t.Duplications) > 0) && !plantedbug.Is(duplicate.PlainDeletes),
		PartitionVersion: -1, Limits: rrdb.DefaultLimits, NowMillis: uint16(at / 1e3 % 1e3),
		Sends: len(t.Duplications) > 0, RedisHeads: p.server.site.run.o.Redis, Version: clusterversion.Latest,
	}
}

// nextTimestamp returns the timestamp for the next mutation.
func (p *partition) nextTimestamp() int64 {
	return max(p.server.wallTime().Micros, p.lastTimestamp+1, p.Machine().Timestamp()+1)
}

// handleWrite executes a write of a client. answer gets the timetag of its records, without the
// deletion bit.
func (sv *server) handleWrite(g proto.GPID, items []item, answer func(proto.ErrCode, uint64)) {
	refuse := func(err proto.ErrCode) { answer(err, 0) }
	hash := hashOf(items[0].key)
	p := sv.admit(g, hash, func() { sv.handleWrite(g, items, answer) }, refuse)
	if p == nil {
		return
	}
	if !p.ownsHash(hash) {
		refuse(proto.ErrParentPartitionMisused)
		return
	}
	at := p.nextTimestamp()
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
	p.timestampBound = max(p.timestampBound, at)
	p.propose(at, &b, func(err proto.ErrCode) { answer(err, engine.Timetag(at, sv.site.id, false)) })
}

// handleDuplicate checks the guard of a request of another cluster, and merges the request if it
// passes.
func (sv *server) handleDuplicate(g proto.GPID, packed []byte, answer func(err proto.ErrCode, verdict []byte)) {
	refuse := func(err proto.ErrCode) { answer(err, nil) }
	p := sv.admit(g, 0, func() { sv.handleDuplicate(g, packed, answer) }, refuse)
	if p == nil {
		return
	}
	args, guard, err := duplicate.Unpack(packed)
	invariant.Assertf(err == nil, "a request of another cluster: %v", err)
	if guard == nil {
		sv.merge(g, args, func(err proto.ErrCode) { answer(err, nil) })
		return
	}
	if guard.Key != "" && !p.ownsHash(hashOf([]byte(guard.Key))) {
		refuse(proto.ErrParentPartitionMisused)
		return
	}
	self := sv.site.identity()
	outcome := p.position.Admit(guard, self, sv.table.Duplications, g.Part)
	if outcome == proto.GuardRetry {
		switch {
		case !p.Machine().MayRead(sv.node.Clock()):
			refuse(proto.ErrInvalidState)
			return
		case p.position.Verify(guard, p.latestTimetag([]byte(guard.Key))):
			outcome = p.position.Admit(guard, self, sv.table.Duplications, g.Part)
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

// merge applies the records of another cluster that are newer than the local ones.
func (sv *server) merge(g proto.GPID, args []byte, answer func(proto.ErrCode)) {
	p := sv.admit(g, 0, func() { sv.merge(g, args, answer) }, answer)
	if p == nil {
		return
	}
	span, err := p.env(0).Survey(args, p.ownsHash)
	switch {
	case errors.Is(err, rrdb.ErrForeignKey):
		answer(proto.ErrParentPartitionMisused)
		return
	case err != nil:
		invariant.Assertf(false, "a request of another cluster: %v", err)
	case span.Last > sv.wallTime().Micros+maxAhead:
		answer(proto.ErrBusy)
		return
	}
	p.hasReceived = true
	var stored []uint64
	var keys *redis.Work
	switch hasKeys := sv.site.run.o.Redis; {
	case span.First > p.timestampBound && !hasKeys:
	case !p.Machine().MayRead(sv.node.Clock()):
		answer(proto.ErrInvalidState) // the store is not up to date for the comparison
		return
	case hasKeys:
		keys = p.newRedisWork()
		var ready bool
		stored, ready = keys.Receive(args, p.timestampBound)
		invariant.Assertf(ready, "the small keys of a request fill a transaction")
	default:
		for r := rrdb.ReadIncomings(args); r.Next(); {
			stored = append(stored, p.latestTimetag(r.Record().Key))
		}
	}
	if plantedbug.Is(duplicate.LastComesWins) {
		stored = nil
	}
	sv.site.run.merged++
	at := p.nextTimestamp()
	var b engine.BatchBuilder
	if keys != nil && !plantedbug.Is(duplicate.IgnoreConflicts) {
		p.appendRedisWrites(keys, at, &b)
	}
	_, latest, err := rrdb.Merge(&b, p.env(at), args, stored)
	if err != nil {
		invariant.Assertf(false, "a request of another cluster: %v", err)
	}
	if !plantedbug.Is(duplicate.ClockStands) {
		at = max(at, latest+1)
	}
	p.timestampBound = max(p.timestampBound, latest)
	if b.Count() == 0 && plantedbug.Is(duplicate.LoserAtOnce) {
		answer(proto.ErrOK)
		return
	}
	p.propose(at, &b, answer)
}

// latestTimetag returns the timetag of a key after the writes in flight, or 0 without a record.
func (p *partition) latestTimetag(key []byte) uint64 {
	if w, ok := p.inFlight[string(key)]; ok && w.decree > p.Machine().Committed() {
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
	p.lastTimestamp = max(p.lastTimestamp, at)
	p.Propose(at, b.Bytes(), answer)
	if !p.Alive() || p.Machine().Prepared() < decree {
		return
	}
	if p.inFlight == nil {
		p.inFlight = map[string]pendingWrite{}
	}
	for r := engine.ReadBatch(b.Bytes()); r.Next(); {
		p.inFlight[string(r.Record().Key)] = pendingWrite{parseBatchRecord(at, p.server.site.id, r.Record()).timetag, r.Record().Value, decree}
	}
	committed := func(m proposal) bool { return m.decree <= p.Machine().Committed() }
	p.proposals = append(slices.DeleteFunc(p.proposals, committed), proposal{decree, p.server.node.Clock()})
}
