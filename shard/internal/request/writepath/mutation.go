// Package writepath is the write path of a partition, from the request to the reply: the mutation
// that the current turn builds, the mutations in consensus, and the state of the records once all
// of them are applied.
package writepath

import (
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Mutation is one mutation on its way from the first request that wrote into it to the last reply.
// It owns the bytes that log, store and overlay refer to, and goes back to the shard's free list
// when it has been answered.
type Mutation struct {
	Builder   engine.BatchBuilder // the records of all Ops; see Batch
	Receipts  []byte              // of its writes; Launch attaches them to the batch
	Ops       []Op
	Tokens    [1]uint64 // names this mutation to consensus; see Pool.Token
	Timestamp int64     // microseconds; no record of this cluster in it has a later timetag
	Earliest  int64     // lower bound of those timetags; a merge and Seal raise Timestamp

	// The times of the proposal and of the local log sync, on the node's clock. Decree identifies
	// the mutation when the log reports the sync.
	Decree           proto.Decree
	Proposed, Logged int64
	// Recovery marks a fence, or a mutation that has only a task with TaskResult.Recovery.
	Recovery bool

	// Time is the time of the turn that proposed it, in Unix milliseconds. Its writes were
	// evaluated by then, and all later ones since.
	Time int64

	liveUntil    int64 // the earliest of dependencies; 0: there is none
	dependencies []expiryDependency

	tasks      []Task
	excerpts   []byte // the beginnings of its Redis commands
	superseded supersededRecords
	modified   modifiedKeys
	digest     engine.Digest // of the records that a lane has encoded

	overlaid      int // records of it in the overlay
	overlaidBytes int // offset in the batch at which those records end
	proposedBytes int // of Batch when it was proposed
}

// Size returns the bytes of a mutation that is still being built.
func (m *Mutation) Size() int { return m.Builder.Len() + len(m.Receipts) }

// Digest returns the known part of the checksum of Batch.
func (m *Mutation) Digest() proto.BatchDigest {
	if len(m.superseded.spans) > 0 {
		return proto.BatchDigest{}
	}
	return m.digest.Of(m.Batch())
}

// Op is one client write inside a mutation.
type Op struct {
	Call  session.Call
	Reply rrdb.Reply
	Off   int32 // its records are the bytes Off to End of Mutation.Builder
	End   int32
	// Events are those of a REDIS_WRITE, to be delivered when it has committed.
	Events []redis.Event
	Access *redis.Access // nil unless clients track keys
	Waiter int64         // see proto.RedisRequest

	excerptAt    int32 // in Mutation.excerpts
	excerptLen   int16
	isMulti      bool
	keepsWatches bool // a Redis command that modifies no key, although it may have records
}

// keepExcerpt copies the beginning of a REDIS_WRITE, which may turn out to be slow.
func (m *Mutation) keepExcerpt(op *Op, req *proto.RedisRequest) {
	n := min(len(req.Commands), redis.ExcerptBytes)
	op.excerptAt, op.excerptLen, op.isMulti = int32(len(m.excerpts)), int16(n), req.Together
	m.excerpts = append(m.excerpts, req.Commands[:n]...)
}

// Excerpt returns the first words of a REDIS_WRITE, and nil for another write.
func (m *Mutation) Excerpt(op *Op) []string {
	return redis.Excerpt(m.excerpts[op.excerptAt:][:op.excerptLen], op.isMulti)
}

// Pool is the free list of a shard, so that the steady state allocates nothing. The zero value is
// ready.
type Pool struct {
	free      []*Mutation
	lastToken uint64
}

const (
	// maxFree and maxFreeBytes bound the list, so that a burst does not keep its memory.
	maxFree      = 1024
	maxFreeBytes = 256 << 10
)

// Get returns an empty mutation.
func (l *Pool) Get() *Mutation {
	if n := len(l.free); n > 0 {
		m := l.free[n-1]
		l.free = l.free[:n-1]
		return m
	}
	return &Mutation{}
}

// Put returns an unreferenced mutation to the pool.
func (l *Pool) Put(m *Mutation) {
	if len(l.free) >= maxFree || max(m.Builder.Len(), len(m.excerpts)) > maxFreeBytes || m.digest != (engine.Digest{}) {
		return
	}
	m.Builder.Reset()
	m.superseded.reset()
	m.modified = modifiedKeys{keys: m.modified.keys[:0]}
	m.liveUntil, m.dependencies, m.Recovery = 0, m.dependencies[:0], false
	clear(m.Ops)
	m.Ops, m.Receipts, m.excerpts = m.Ops[:0], m.Receipts[:0], m.excerpts[:0]
	l.free = append(l.free, m)
}

// Token returns an ID that is unique among the shard's mutations.
func (l *Pool) Token() uint64 {
	l.lastToken++
	return l.lastToken
}
