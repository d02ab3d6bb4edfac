// Package transactions runs the protocol of package txn on a primary. It gives the protocol the
// partition's write path (steps.go) and the other primaries (network.go), takes the transactions of
// native clients (request.go) and of Redis clients (redis.go), and makes other requests wait for
// locks (access.go).
//
// It knows nothing of consensus or of the life cycle of replicas.
package transactions

import (
	"math/rand/v2"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine/rrdb"
	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
)

// Loop is the event loop of a Shard.
type Loop interface {
	// Recent reads the clock of session.Dest.
	Recent() int64
	After(d time.Duration, fn func())
	// Post runs fn on the loop. Any goroutine may call it.
	Post(fn func())
}

// maxStepBytes bounds the memory that the steps of one transaction take on a server: the keys to
// read, the writes and their effects, and the locks.
const maxStepBytes = 4 * txnwire.MaxBytes

// Shard holds the state that the primaries of a loop share.
type Shard struct {
	Loop    Loop
	Lane    *lane.Lane // from NewLane; shared by all loops
	Replies *session.Replies
	Budget  *membudget.Budget
	Ledger  *fairshare.Ledger
	Workers Workers // from NewWorkers
	Network
	// MaxWrite bounds a record; 0: no limit.
	MaxWrite int
	// Admit serves a request that has waited, without counting it again.
	Admit func(session.Dest, *proto.Request)
	// Unpack returns the uncompressed arguments of a DUPLICATE, or nil if it has no records.
	Unpack func(args []byte) []byte

	scheduled []func()
	lockCalls fairshare.Pool // requests for locks that other servers have not answered
}

// schedule has Resume call fn. The protocol thus never runs inside the write path, or inside
// itself.
func (s *Shard) schedule(fn func()) { s.scheduled = append(s.scheduled, fn) }

// Pending reports whether the turn must call Resume.
func (s *Shard) Pending() bool { return len(s.scheduled) > 0 }

// Idle reports whether no transaction holds a worker or asks another server for locks.
func (s *Shard) Idle() bool {
	return s.lockCalls.Used()+s.Workers.scripts.Running()+s.Workers.jobs.Running() == 0
}

// Resume continues the transactions whose steps have ended, or whose messages have arrived.
func (s *Shard) Resume() {
	for i := 0; i < len(s.scheduled); i++ {
		s.scheduled[i]()
	}
	clear(s.scheduled)
	s.scheduled = s.scheduled[:0]
}

// Replica is the replica of a Primary.
type Replica interface {
	GPID() proto.GPID
	TableName() string
	// TableAccount returns the share of its table in the loop.
	TableAccount() *fairshare.Account
	// Partitions returns the partition count by which it divides keys, or at most 0 if unknown.
	Partitions() int32
	// Writable reports whether it is the primary, and Leased whether it may also answer reads.
	Writable() bool
	Leased() bool
	// HoldsWrites reports whether a split makes writes wait.
	HoldsWrites() bool
	// LacksMembers reports whether its group is too small for the writes of clients.
	LacksMembers() bool
	// EndsReadLeasesBy is that of txn.Host.
	EndsReadLeasesBy(at int64) bool
	// WriteRefusal returns the reason for which it takes no new write, or proto.ErrOK. A full
	// disk still takes one that only removes data.
	WriteRefusal(onlyRemoves bool) proto.ErrCode
	// TimestampLead returns how far a timestamp may be ahead of the cluster time, or 0 if the table
	// is not archived and needs no order of timestamps.
	TimestampLead() time.Duration
	Writer() *writepath.Writer
	FreshEnv() *rrdb.Env
	// DroppedExpiry is that of its engine.Upkeep, or 0 without a store.
	DroppedExpiry() uint32
	// Time reads the cluster time, which may be later than that of FreshEnv.
	Time() time.Time
	// AfterEvents calls done once the notifications of its committed writes have been delivered.
	AfterEvents(done func())
	// WriteInBackground starts a REDIS_WRITE that has no client, and Due wakes the reaper at a
	// time.
	WriteInBackground(args []byte)
	Due(at int64)
	// DropTransactions is called when a new primary has found no record of a transaction.
	DropTransactions()
}

// Primary is the transaction state of a replica for one reign. It belongs to the replica's loop.
// Its steps reach the write path in the order in which the protocol issues them.
type Primary struct {
	state    *txn.Partition // Refresh replaces state after it has closed, and after a split.
	shard    *Shard
	replica  Replica
	stats    *Stats
	hasEnded bool // The replica has resigned, or has dropped this Primary as unused.

	account *fairshare.Account
	// memory has the small transactions and the waiting requests. stepMemory has the locks, records
	// and intents of admitted transactions.
	memory     membudget.Account
	stepMemory membudget.Credit

	table *routes.Table // table has the routes, and is nil before the first message is sent.
	// observedTimestamp is the latest timestamp of another partition, in microseconds, which the
	// mutations of later steps exceed. It advances only while the table is archived.
	observedTimestamp int64
	// heldSteps has the steps that wait for a split. A timer is set while it is not empty.
	heldSteps []*step
	// grantedRequest is the request that Holds lets pass because its wait has just ended with
	// txn.Proceed. It is set only during that call of Shard.Admit.
	grantedRequest *proto.Request
	batchWatches   []*BatchWatch // batchWatches may still list stale and expired watches.

	// reaperWaits maps each lock for which the reaper waits to the time of the due index from which
	// it then continues.
	reaperWaits       map[reaperLock]int64
	hasBackgroundWait bool // A write of WriteInBackground waits for its locks.
}

// Stats counts the transactions of a partition.
type Stats struct {
	txn.Stats
	conditionsFailed uint64
}

// Counters returns the figures for metrics.
func (s *Stats) Counters() meter.Transactions {
	return meter.Transactions{
		ConditionsFailed: s.conditionsFailed, LockConflicts: s.Conflicts, Restarts: s.Restarts,
		Waits: s.Waits, WaitNanos: s.WaitNanos, Timeouts: s.Timeouts,
	}
}

// Lead returns the state of a new primary, which serves once it has loaded its records.
func (s *Shard) Lead(r Replica, stats *Stats) *Primary {
	t := s.newPrimary(r, stats)
	t.open(txn.Open)
	return t
}

// Join returns the state of a primary whose partition has no record of a transaction.
func (s *Shard) Join(r Replica, stats *Stats) *Primary {
	t := s.newPrimary(r, stats)
	t.open(txn.OpenEmpty)
	return t
}

func (s *Shard) newPrimary(r Replica, stats *Stats) *Primary {
	a := r.TableAccount()
	return &Primary{
		shard: s, replica: r, stats: stats, account: a,
		memory: s.Budget.Account(membudget.Requests, a.Owner), stepMemory: s.Budget.Credit(membudget.Requests, a.Owner, maxStepBytes),
	}
}

func (t *Primary) open(open func(txn.Host, *txn.Stats, txn.Range, uint64) *txn.Partition) {
	old, h := t.state, &host{Primary: t, hashRange: t.ownRange()}
	h.state = open(h, &t.stats.Stats, h.hashRange, rand.Uint64()|1)
	t.state = h.state
	if old != nil {
		old.Close() // its waiting requests move to the new state
	}
}

// ownRange has all hashes while the partition count is unknown, so that no lock is dropped.
func (t *Primary) ownRange() txn.Range {
	if count := t.replica.Partitions(); count > 0 {
		return txn.Range{Index: t.replica.GPID().Part, Count: count}
	}
	return txn.Range{Count: 1}
}

// Refresh loads the records again if the state has closed, or if the partition was split. It
// reports whether the replica still is the primary.
func (t *Primary) Refresh() bool {
	if t.hasEnded || !t.replica.Writable() {
		return false
	}
	if t.state.Closed() || t.state.Range() != t.ownRange() {
		t.open(txn.Open)
	}
	return true
}

// Suspend ends all activity of a replica that is out of service, until Refresh.
func (t *Primary) Suspend() { t.state.Close() }

// Resign ends the reign.
func (t *Primary) Resign() {
	t.hasEnded = true
	t.state.Close()
}

// Idle reports whether no request has to wait.
func (t *Primary) Idle() bool { return t.state.Idle() }

// Leftover is txn.Partition.Leftover.
func (t *Primary) Leftover() string { return t.state.Leftover() }

// CompleteAt reports whether the log has the effects of all transactions that were decided before a
// time of Loop.Recent. t may be nil.
func (t *Primary) CompleteAt(at int64) bool { return t == nil || t.state.CompleteAt(at) }

// AllowsReadLease is txn.Partition.AllowsReadLease. t may be nil.
func (t *Primary) AllowsReadLease(until int64) bool {
	return t == nil || t.state.AllowsReadLease(until)
}

// Doubts returns the intents and decisions of a minimum age. t may be nil.
func (t *Primary) Doubts(age time.Duration) []txn.Doubt {
	if t == nil || !t.state.Serving() {
		return nil
	}
	return t.state.Doubts(age)
}

// host implements txn.Host for one txn.Partition.
type host struct {
	*Primary
	hashRange txn.Range
	state     *txn.Partition // nil while it is being opened
}

// isOutdated reports whether the partition was closed or split.
func (h *host) isOutdated() bool {
	return h.state != nil && h.state.Closed() || h.hashRange != h.ownRange()
}

func (h *host) Now() int64                       { return h.shard.Loop.Recent() }
func (h *host) After(d time.Duration, fn func()) { h.shard.Loop.After(d, fn) }
func (h *host) Timestamp() int64                 { return h.replica.Writer().Floor() }

func (h *host) Leased() bool {
	return h.replica.Leased() && !h.replica.HoldsWrites() && !h.isOutdated()
}

func (h *host) EndsReadLeasesBy(at int64) bool { return h.replica.EndsReadLeasesBy(at) }

func (h *host) Observe(timestamp int64) {
	if h.replica.TimestampLead() != 0 {
		h.observedTimestamp = max(h.observedTimestamp, timestamp)
	}
}

func (h *host) Skewed(timestamp int64) bool {
	lead, w := h.replica.TimestampLead(), h.replica.Writer()
	return lead != 0 && timestamp > max(w.Shard.Wall()+lead.Microseconds(), w.Floor())
}

func (h *host) Reserve(bytes int) bool {
	if bytes > 0 {
		return h.stepMemory.Reserve(bytes)
	}
	h.stepMemory.Release(-bytes)
	return true
}
