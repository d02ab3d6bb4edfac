// Package apply writes committed mutations to the store of a replica. No other package does.
//
// A committed mutation is in the logs of all members, so nothing is lost while it is queued here,
// and mutations that are unapplied when the process ends are replayed. Its path:
//
//	Commit ─▶ gathered ─▶ applied (and answered, if it was not)
//	            │  ▲
//	            ▼  │ answered early
//	          a primary's clients
//
// Often the store is not read between two writes, so committed mutations are batched: one write to
// the store costs as much as several records, and as much as dozens with so many partitions that
// their stores are not cached. A secondary answers no clients, and a primary answers before
// applying: the result is known, since atomic operations were evaluated when they were proposed.
// Every reader first has all mutations applied (Settled).
//
// Two conditions keep the store from accepting writes. Clients are then answered only after their
// write is applied, so that reads see every acknowledged write:
//
//   - A write stall: flushes or compactions lag for seconds or minutes. A bounded backlog is kept
//     and applied once the stall ends (Resume). Early answers also stop for a while after a stall,
//     and when the store warns of one.
//   - A full disk. No more mutations are accepted, and the write is retried later (Retry).
//
// If either condition begins after an early answer, reads are refused until the store has that
// write (Readable).
//
// A Queue belongs to the loop of its replica.
package apply

import (
	"errors"
	"iter"
	"slices"
	"sort"
	"time"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// Batched mutations are applied when one of these limits is reached.
const (
	// GatherMutations and GatherBytes bound the memory per partition.
	GatherMutations = 64
	GatherBytes     = 64 << 10
	// GatherTime is checked when the replica is ticked.
	GatherTime = int64(time.Second)
	// MaxGathered and MaxGatheredBytes apply to all partitions of a shard together. They bound the
	// work at a role change, and the memory with a thousand partitions.
	MaxGathered      = 16 << 10
	MaxGatheredBytes = 16 << 20
)

// Limits of the backlog for stalled stores. Beyond them client writes are refused with ERR_BUSY,
// and prepares wait at the primary.
const (
	MaxKept           = 8192
	MaxKeptBytes      = 8 << 20
	maxKeptShardBytes = 64 << 20

	// stallCooldown is how long after a stall clients are answered only once their write is applied.
	stallCooldown = int64(time.Minute)

	// Limits of one write of the backlog after a stall.
	resumeCount = 256
	resumeBytes = 1 << 20
)

// Mutation is a committed mutation that the store lacks.
type Mutation struct {
	Decree   proto.Decree
	Checksum proto.HistoryChecksum
	Batch    []byte
	Token    uint64 // identifies it to Replica.Answer; 0: no client waits

	large bool  // the store writes it off the loop
	time  int64 // for Queue.Time; 0: it has no clients here
}

// From largeRecords records or largeBytes on, writing a mutation would hold the loop for more than
// about 3 ms.
const (
	largeRecords = 8 << 10
	largeBytes   = 2 << 20
)

// deferrer is a store that can write a mutation off the loop. It is stalled meanwhile.
type deferrer interface {
	Defer(decree proto.Decree, batch []byte)
}

// alone reports whether the mutation is written by itself and off the loop.
func (m *Mutation) alone() bool { return m.large || engine.Ingestion(m.Batch) != 0 }

// Replica is the replica that a queue belongs to. Its methods are called once per mutation, or less
// often.
type Replica interface {
	// Answer answers the clients of a mutation. An error means that the store has failed. The
	// mutation is in the log and is applied when the replica reopens, so clients must not be told
	// that it was refused.
	Answer(m *Mutation, now int64, err error)
	// Changed is called right after each write of batches to the store. Unless applied is set, the
	// store may have any of their records, now or later.
	Changed(batches [][]byte, applied bool)
}

// Demand says how soon committed mutations must be applied.
type Demand uint8

const (
	// Now means that the store is read in this turn.
	Now Demand = iota
	// Later means that it is not, so mutations may be batched unless a client waits.
	Later
	// AnswerFirst is Later for a primary that may answer clients before applying their writes.
	AnswerFirst
)

type state uint8

const (
	flowing state = iota // the store accepts writes
	stalled              // its flushes or compactions lag behind; it is awaited off the loop
	noSpace              // its disk is full
)

// Queue holds the store of one replica and its committed but unapplied mutations, in decree order.
// Readers get the store only through Settled, so that they miss no mutation. The zero value is
// ready once Shard is set.
type Queue struct {
	store engine.Store // nil: there is none
	Shard *Shard

	list  []Mutation
	bytes int   // of their batches
	since int64 // when the first of them was committed

	owed      int   // how many have a token
	owedSince int64 // when the first of those was committed

	ingestions int // how many are ingestions (see engine.Ingestion) or large

	state     state
	surprised bool  // the last stall came without a recent one before it
	waryUntil int64 // see stallCooldown

	// inherited is what this replica had prepared when it became primary: its predecessor may have
	// answered for it, so it is committed before anything is evaluated on the store.
	inherited proto.Decree
	// answered is the newest decree that a client may know of although the store lacks it:
	// inherited, or answered early.
	answered proto.Decree

	// Time follows the store. TimeOf, unless nil, returns the time of the mutation with a token.
	Time   engine.StateTime
	TimeOf func(token uint64) int64
}

// Shard is the state that the queues of a loop share.
type Shard struct {
	Clock func() int64 // monotonic nanoseconds
	Batches
	// Plain disables batching and early answers.
	Plain bool
	// ExtraTime is added to GatherTime, for tests that must not depend on the speed of the machine.
	ExtraTime int64

	mutations, bytes int // gathered
	keptBytes        int // backlog of stalled stores, counted apart so that others can still batch
	scratch          [][]byte
}

// Gathered is how many mutations all replicas have gathered, and the bytes of their batches.
func (s *Shard) Gathered() (mutations, bytes int) { return s.mutations, s.bytes }

// Put gives the queue its store, which was just opened.
func (q *Queue) Put(store engine.Store) { q.store = store }

// Take removes the store and returns it, to be closed.
func (q *Queue) Take() engine.Store {
	store := q.store
	q.store = nil
	return store
}

// Upkeep returns the store for uses that do not read records, or nil.
func (q *Queue) Upkeep() engine.Upkeep { return q.store }

// Len is the number of mutations that wait.
func (q *Queue) Len() int { return len(q.list) }

// Bytes is the length of their batches.
func (q *Queue) Bytes() int { return q.bytes }

// Owes reports whether a client waits for one of them.
func (q *Queue) Owes() bool { return q.owed > 0 }

// Due reports whether a client waits for one of them and not for the store.
func (q *Queue) Due() bool { return q.owed > 0 && q.state == flowing }

// OwedSince is when the oldest mutation that a client waits for was committed.
func (q *Queue) OwedSince() int64 { return q.owedSince }

// Warm reads from every cache line of the queue, so that they are fetched.
func (q *Queue) Warm() uint64 {
	sum := uint64(q.bytes) + uint64(q.answered)
	if q.store != nil {
		sum++
	}
	if q.TimeOf != nil {
		sum++
	}
	return sum
}

// Answered is the newest decree that a client may know of although the store lacks it.
func (q *Queue) Answered() proto.Decree { return q.answered }

// Commit takes mutations that were committed at now. Their batches stay with the queue, their
// tokens are copied.
func (q *Queue) Commit(list []consensus.Mutation, now int64) {
	if len(q.list) == 0 {
		q.since = now
	}
	before := q.bytes
	for i := range list {
		m := Mutation{Decree: list[i].Decree, Checksum: list[i].Checksum, Batch: list[i].Batch}
		if len(list[i].Tokens) > 0 {
			m.Token = list[i].Tokens[0]
			if q.TimeOf != nil {
				m.time = q.TimeOf(m.Token)
			}
			if q.owed == 0 {
				q.owedSince = now
			}
			q.owed++
		}
		if len(m.Batch) > largeRecords {
			_, can := q.store.(deferrer)
			r := engine.ReadBatch(m.Batch)
			m.large = can && (r.Count() >= largeRecords || len(m.Batch) >= largeBytes)
		}
		if m.alone() {
			q.ingestions++
		}
		q.bytes += len(m.Batch)
		q.list = append(q.list, m)
	}
	q.count(len(list), q.bytes-before)
}

func (q *Queue) count(n, bytes int) {
	if q.state == stalled {
		q.Shard.keptBytes += bytes
		return
	}
	q.Shard.mutations += n
	q.Shard.bytes += bytes
}

// setState changes the state, and moves the mutations to the matching counters.
func (q *Queue) setState(s state) {
	q.count(-len(q.list), -q.bytes)
	q.state = s
	q.count(len(q.list), q.bytes)
}

// Process answers and applies mutations at the end of a turn. Errors are those of Settled.
func (q *Queue) Process(r Replica, d Demand, now int64) error {
	if q.state != flowing || len(q.list) == 0 {
		return nil
	}
	if q.ingestions > 0 {
		d = Now
	}
	if q.owed > 0 && d == AnswerFirst && q.bytes < GatherBytes && !q.Shard.Plain && now >= q.waryUntil && !q.store.Stalled() {
		q.answerEarly(r, now)
	}
	if q.gathers(d, now) {
		return nil
	}
	return q.apply(len(q.list), r)
}

// answerEarly answers every client. The batches move out of the mutations in flight, whose memory
// is used again.
//
// Measured, puts with 64 in flight, server CPU per put before and after: 58 and 50 us, 36 and 36
// with 1,024 partitions; 28 and 28, 27 and 19 with 8.
func (q *Queue) answerEarly(r Replica, now int64) {
	for i := range q.list {
		m := &q.list[i]
		if m.Token == 0 {
			continue
		}
		m.Batch = append(q.Shard.Get(len(m.Batch)), m.Batch...)
		r.Answer(m, now, nil)
		m.Token = 0
		q.answered = max(q.answered, m.Decree)
	}
	q.owed = 0
}

// gathers reports whether the committed mutations should wait for a larger batch.
func (q *Queue) gathers(d Demand, now int64) bool {
	s := q.Shard
	return d != Now && q.owed == 0 && !s.Plain && len(q.list) < GatherMutations && q.bytes < GatherBytes &&
		now-q.since < GatherTime+s.ExtraTime && s.mutations < MaxGathered && s.bytes < MaxGatheredBytes
}

// Settled applies all mutations, unless the store accepts no writes at present, and returns the
// store. If the error matches engine.ErrStalled, the rest stays queued; the caller waits for the
// store off the loop and calls Resume. If it matches datadir.NoSpace, the rest stays queued until
// Retry. Any other error means that the store has failed.
func (q *Queue) Settled(r Replica) (store engine.Store, err error) {
	if q.state == flowing && len(q.list) > 0 {
		err = q.apply(len(q.list), r)
	}
	return q.store, err
}

// Ingests reports whether an ingestion or a large mutation is queued. The store takes those in off
// the loop, and is stalled meanwhile.
func (q *Queue) Ingests() bool { return q.ingestions > 0 }

// apply writes the first n mutations to the store.
func (q *Queue) apply(n int, r Replica) error {
	for q.ingestions > 0 && n > 0 {
		some := batchLen(q.list[:n])
		if err := q.write(some, r); err != nil {
			return err
		}
		n -= some
	}
	if n == 0 {
		return nil
	}
	return q.write(n, r)
}

// batchLen returns how many of the first mutations fit into one write. An ingestion or a large
// mutation is written alone.
func batchLen(list []Mutation) int {
	for i := range list {
		if list[i].alone() {
			return max(i, 1)
		}
	}
	return len(list)
}

// write is apply with one write.
func (q *Queue) write(n int, r Replica) error {
	batches, newest := q.Shard.scratch[:0], q.Time.Begun()
	for i := range q.list[:n] {
		if q.list[i].time != 0 {
			newest = q.list[i].time
		}
		if len(q.list[i].Batch) > 0 {
			batches = append(batches, q.list[i].Batch)
		}
	}
	q.Time.Begin(newest)
	if d, can := q.store.(deferrer); can && q.list[0].large {
		d.Defer(q.list[0].Decree, q.list[0].Batch)
	}
	q.store.StageChecksum(q.list[n-1].Decree, q.list[n-1].Checksum)
	err := q.store.TryApply(q.list[n-1].Decree, batches...)
	r.Changed(batches, err == nil)
	clear(batches)
	q.Shard.scratch = batches[:0]
	switch {
	case err == nil:
		q.Time.End()
	case errors.Is(err, engine.ErrStalled) && q.list[0].alone():
		q.surprised = false
		q.setState(stalled)
		return err
	case errors.Is(err, engine.ErrStalled):
		now := q.Shard.Clock()
		q.surprised = now >= q.waryUntil
		q.waryUntil = now + stallCooldown
		q.setState(stalled)
		return err
	case datadir.NoSpace(err):
		q.setState(noSpace)
		return err
	}
	now := int64(0)
	if q.owed > 0 {
		now = q.Shard.Clock()
	}
	if q.list[0].alone() {
		q.ingestions--
	}
	for i := range q.list[:n] {
		if m := &q.list[i]; m.Token != 0 {
			r.Answer(m, now, err)
		} else {
			q.Shard.Put(m.Batch)
		}
	}
	q.drop(n)
	return err
}

// drop takes the first n mutations away.
func (q *Queue) drop(n int) {
	bytes := 0
	for i := range q.list[:n] {
		bytes += len(q.list[i].Batch)
		if q.list[i].Token != 0 {
			q.owed--
		}
	}
	rest := copy(q.list, q.list[n:])
	clear(q.list[rest:])
	q.list = q.list[:rest]
	q.bytes -= bytes
	q.count(-n, -bytes)
}

// Resume applies part of the backlog once a stalled store accepts writes again, and reports whether
// that was all. If not, and without an error, the caller calls it again in a later turn. Errors are
// those of Settled.
func (q *Queue) Resume(r Replica) (done bool, err error) {
	n, bytes := 0, 0
	for ; n < len(q.list) && n < resumeCount && bytes < resumeBytes; n++ {
		bytes += len(q.list[n].Batch)
	}
	if n > 0 {
		if err := q.apply(n, r); err != nil {
			return false, err
		}
	}
	if len(q.list) > 0 {
		return false, nil
	}
	q.setState(flowing)
	return true, nil
}

// MetNoSpace records that a stalled store has found its disk full.
func (q *Queue) MetNoSpace() { q.setState(noSpace) }

// Retry assumes that the disk has space again.
func (q *Queue) Retry() {
	if q.state == noSpace {
		q.setState(flowing)
	}
}

// Clear drops all queued mutations.
func (q *Queue) Clear() {
	q.drop(len(q.list))
	q.state, q.ingestions = flowing, 0
}

// Inherit says that this replica has become primary with mutations prepared up to d.
func (q *Queue) Inherit(d proto.Decree) { q.inherited, q.answered = d, d }

// Inherited is the newest decree that this server had when it became the primary.
func (q *Queue) Inherited() proto.Decree { return q.inherited }

// CaughtUp reports whether all mutations that this primary inherited are committed and can be
// applied, so that the store and the writes in flight together are the newest state.
func (q *Queue) CaughtUp(committed proto.Decree) bool {
	return committed >= q.inherited && !q.Blocked()
}

// Readable reports whether a read after Settled sees every write that a client may know of.
func (q *Queue) Readable() bool {
	return q.state == flowing || q.store.AppliedDecree() >= q.answered
}

// Visible returns the newest of the committed decrees that a read after Settled sees.
func (q *Queue) Visible(committed proto.Decree) proto.Decree {
	if q.state == flowing && q.ingestions == 0 {
		return committed
	}
	return min(committed, q.store.AppliedDecree())
}

// Behind reports whether a read after Settled may miss committed mutations.
func (q *Queue) Behind() bool { return len(q.list) > 0 && (q.state != flowing || q.ingestions > 0) }

// After yields the batches of the queued mutations after a decree.
func (q *Queue) After(d proto.Decree) iter.Seq2[proto.Decree, []byte] {
	return func(yield func(proto.Decree, []byte) bool) {
		first := sort.Search(len(q.list), func(i int) bool { return q.list[i].Decree > d })
		for _, m := range q.list[first:] {
			if !yield(m.Decree, m.Batch) {
				return
			}
		}
	}
}

// Stalled reports whether the store has a write stall.
func (q *Queue) Stalled() bool { return q.state == stalled }

// Surprised reports whether the last stall was the first after a while.
func (q *Queue) Surprised() bool { return q.surprised }

// NoSpace reports whether the queue waits for space on the disk.
func (q *Queue) NoSpace() bool { return q.state == noSpace }

// Overfull reports whether the backlog of a stalled store has reached a limit. A large mutation that
// the store is writing is no backlog.
func (q *Queue) Overfull() bool {
	if q.state != stalled {
		return false
	}
	writing := 0
	if len(q.list) > 0 && q.list[0].large {
		writing = len(q.list[0].Batch)
	}
	return len(q.list) >= MaxKept || q.bytes-writing >= MaxKeptBytes || q.Shard.keptBytes-writing >= maxKeptShardBytes
}

// Blocked reports whether nothing more may be committed here now.
func (q *Queue) Blocked() bool { return q.state == noSpace || q.Overfull() }

// Any reports whether the batch of a queued mutation matches.
func (q *Queue) Any(match func(batch []byte) bool) bool {
	return slices.ContainsFunc(q.list, func(m Mutation) bool { return match(m.Batch) })
}

// Rest holds the committed but unapplied mutations of a replica that is closing.
type Rest struct{ list []Mutation }

// Rest returns the queued mutations.
func (q *Queue) Rest() Rest { return Rest{slices.Clone(q.list)} }

// Empty reports whether nothing was left.
func (r *Rest) Empty() bool { return len(r.list) == 0 }

// Apply writes the mutations to the store. It blocks until the store accepts writes.
func (r *Rest) Apply(store engine.Store) error {
	for list := r.list; len(list) > 0; list = r.list {
		n := batchLen(list)
		var batches [][]byte
		for i := range list[:n] {
			if len(list[i].Batch) > 0 {
				batches = append(batches, list[i].Batch)
			}
		}
		store.StageChecksum(list[n-1].Decree, list[n-1].Checksum)
		if err := store.Apply(list[n-1].Decree, batches...); err != nil {
			return err
		}
		r.list = list[n:]
	}
	return nil
}

// Replay writes committed mutations to a store that has no other user, as Rest.Apply does.
func Replay(store engine.Store, mutations []consensus.Mutation) error {
	r := Rest{make([]Mutation, len(mutations))}
	for i := range mutations {
		r.list[i] = Mutation{Decree: mutations[i].Decree, Checksum: mutations[i].Checksum, Batch: mutations[i].Batch}
	}
	return r.Apply(store)
}
