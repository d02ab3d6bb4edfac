package fairshare

import (
	"math/bits"
	"time"
)

// Reason says why a request was shed, that is, refused without being executed.
type Reason uint8

// The reasons.
const (
	Expired   Reason = iota // its deadline passed while it waited
	Abandoned               // its client has disconnected
	QueueFull               // too many requests of its table were waiting
	NoMemory                // the server's memory budget is exhausted
	Reasons                 // the number of reasons
)

func (r Reason) String() string {
	return [Reasons]string{"expired", "abandoned", "queue_full", "no_memory"}[r]
}

// Stats describe the use of a loop and its lanes by one table. All but Queued and LongestWait only
// grow.
type Stats struct {
	LoopTime time.Duration
	LaneTime time.Duration // summed over the workers, including jobs that are still running

	Queued int           // requests that are waiting
	Waits  uint64        // requests that have left a queue, shed or not
	Waited time.Duration // their total time in queues
	// LongestWait is the longest wait that ended within the last one to two seconds.
	LongestWait time.Duration

	Shed [Reasons]uint64
}

// Account is the share of one table in a loop. Only that loop may use it.
type Account struct {
	// Reads and Writes are separate flows, so that neither starves the other.
	Reads, Writes Flow
	// Table is the table's ID; 0 stands for background work.
	Table int32
	// Owner counts the table's memory on all loops.
	Owner *Owner

	ledger *Ledger
	listed bool // in Ledger.active
	heavy  bool

	used     time.Duration // processor time; halved every period
	requests int64         // likewise
	fresh    bool          // a request came in this period

	running   int   // jobs in lanes
	computing int   // those of them that are expected to use a processor throughout
	settled   int64 // time up to which the running jobs are counted

	longest   [2]time.Duration // in the second longestAt and the second before it
	longestAt int64

	stats Stats
}

// Stats returns the figures as of now.
func (a *Account) Stats(now int64) Stats {
	a.settle(now)
	a.rotate(now)
	s := a.stats
	s.LongestWait = max(a.longest[0], a.longest[1])
	return s
}

// Restricted reports whether the table is keeping a processor busy with expensive requests while
// another table of the server is in use.
func (a *Account) Restricted() bool { return a.heavy && a.ledger.contended }

// Request counts a request of a client.
func (a *Account) Request() {
	a.Probe()
	a.fresh = true
}

// Probe counts a request that does not show that the table is in use.
func (a *Account) Probe() {
	a.requests++
	a.list()
}

func (a *Account) list() {
	if !a.listed {
		a.listed = true
		a.ledger.active = append(a.ledger.active, a)
	}
}

// Count counts time on the loop for work that cannot be postponed.
func (a *Account) Count(d time.Duration) {
	a.stats.LoopTime += d
	a.used += d
	a.list()
}

// Shed counts a request that is refused.
func (a *Account) Shed(why Reason) { a.stats.Shed[why]++ }

func (a *Account) endWait(since, now int64) {
	waited := time.Duration(max(now-since, 0))
	a.stats.Queued--
	a.stats.Waits++
	a.stats.Waited += waited
	a.rotate(now)
	a.longest[0] = max(a.longest[0], waited)
}

func (a *Account) rotate(now int64) {
	switch second := now / int64(time.Second); {
	case second <= a.longestAt:
	case second == a.longestAt+1:
		a.longest, a.longestAt = [2]time.Duration{0, a.longest[0]}, second
	default:
		a.longest, a.longestAt = [2]time.Duration{}, second
	}
}

// Started counts a job that enters a lane. A job that mostly waits for storage does not compute.
func (a *Account) Started(computes bool, now int64) { a.changeJobs(1, computes, now) }

// Ended reverses Started.
func (a *Account) Ended(computes bool, now int64) { a.changeJobs(-1, computes, now) }

func (a *Account) changeJobs(by int, computes bool, now int64) {
	a.settle(now)
	a.list()
	a.running += by
	if computes {
		a.computing += by
	}
}

// settle counts the time of running jobs, so that a long job is noticed before it ends.
func (a *Account) settle(now int64) {
	if passed := time.Duration(now - a.settled); passed > 0 {
		a.stats.LaneTime += time.Duration(a.running) * passed
		a.used += time.Duration(a.computing) * passed
		a.settled = now
	}
}

// Flow is the reads or the writes of a table. It may use the loop for one quantum in each turn, and
// repays an excess in the following turns (deficit round robin).
type Flow struct {
	*Account
	// Waiting is the length of the flow's queue for the loop, which its user maintains.
	Waiting int
	// Estimate is its user's prediction for a request whose cost is known only later.
	Estimate time.Duration

	offLoop uint16 // a bit for each of the latest requests: it needed a lane
	credit  time.Duration
	turn    int64 // for which credit was computed
}

// maxDebt exceeds the longest step on a loop. Any more time has passed while the thread was
// preempted, which is not the table's fault.
const maxDebt = 8 * time.Millisecond

// Credit returns the time that the flow has left in this turn. It may start a step if that is
// positive.
func (f *Flow) Credit() time.Duration {
	if l := f.ledger; f.turn != l.turn {
		turns := min(l.turn-f.turn, int64(maxDebt/ShortQuantum)+2)
		f.credit, f.turn = min(f.credit+time.Duration(turns)*l.quantum, l.quantum), l.turn
	}
	return f.credit + f.ledger.ExtraTime
}

// Charge counts time on the loop against the credit.
func (f *Flow) Charge(d time.Duration) {
	f.credit = max(f.Credit()-f.ledger.ExtraTime-d, -maxDebt)
	f.Count(d)
}

// Began records whether a request that has begun on the loop needs a lane.
func (f *Flow) Began(needsLane bool) {
	f.offLoop <<= 1
	if needsLane {
		f.offLoop |= 1
	}
}

// MostlyOffLoop reports whether three quarters of the latest requests needed a lane.
func (f *Flow) MostlyOffLoop() bool { return bits.OnesCount16(f.offLoop) >= 12 }

// TransferTime estimates the time that a loop needs to copy and send data.
func TransferTime(bytes int) time.Duration { return time.Duration(bytes) * time.Microsecond >> 9 }
