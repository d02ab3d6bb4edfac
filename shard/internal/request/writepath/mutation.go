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
// It owns the bytes that log, store and overlay refer to, and takes no write after Launch. Only a
// committed or an empty one returns to the Pool, because consensus may keep a rejected one's bytes.
type Mutation struct {
	Builder  engine.BatchBuilder // Builder has the records of all Ops; Batch may omit some.
	Receipts []byte              // Launch attaches these receipts of its writes to the batch.
	Ops      []Op
	Tokens   [1]uint64 // Tokens names it to consensus, with a value from Pool.Token.
	// Timestamp and Earliest are the upper and lower bound of the timestamps of its records that
	// were written in this cluster, in microseconds. A merge, a task and Seal may raise Timestamp.
	Timestamp int64
	Earliest  int64

	// Decree is 0 from the proposal until Appended. Proposed and Logged are the Shard.Now values of
	// the proposal and of the local log sync; Logged is 0 in between.
	Decree           proto.Decree
	Proposed, Logged int64
	// Recovery marks a fence, or a mutation that has only a task with TaskResult.Recovery.
	Recovery bool

	// Time is the time of the turn that proposed it, in Unix milliseconds. Its writes were
	// evaluated by then, and all later ones since.
	Time int64

	// liveUntil is the earliest expiry in dependencies, in Unix milliseconds, or 0 if there is
	// none.
	liveUntil    int64
	dependencies []expiryDependency

	tasks      []Task // tasks end when the mutation is answered, rejected or abandoned.
	excerpts   []byte // excerpts has the beginnings of its Redis commands, for the slow log.
	superseded supersededRecords
	modified   modifiedKeys
	digest     engine.Digest // digest covers the records that a lane has encoded, or is zero.

	overlaid      int // overlaid counts its records in the overlay.
	overlaidBytes int // overlaidBytes is the offset in Builder at which those records end.
	proposedBytes int // proposedBytes is the size of Batch, which Launch sets for the pacer.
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

	excerptAt    int32 // excerptAt is an offset in Mutation.excerpts.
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
