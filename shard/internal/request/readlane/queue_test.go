package readlane

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
)

// clientJob is a read of a table.
type clientJob struct {
	*job
	account     *fairshare.Account
	heavy, gone bool
	continues   bool
	until       int64
}

const clientJobBytes = 1 << 20

func (j *clientJob) Flow() *fairshare.Flow          { return &j.account.Reads }
func (j *clientJob) Continues() bool                { return j.continues }
func (j *clientJob) Heavy() bool                    { return j.heavy }
func (j *clientJob) Bytes() int                     { return clientJobBytes }
func (j *clientJob) CountShed(why fairshare.Reason) { j.account.Shed(why) }

func (j *clientJob) Obsolete(now int64) (fairshare.Reason, bool) {
	if j.gone {
		return fairshare.Abandoned, true
	}
	return fairshare.Expired, j.until != 0 && now > j.until
}

// tables is a bench with two tables, a clock that stands still, and timers that the test fires.
type tables struct {
	*bench
	noisy, quiet *fairshare.Account
	now          atomic.Int64
	timers       []func()
}

// maxWait is the documented limit.
const maxWait = 4 * time.Second

func newTables(t *testing.T, change ...func(*Config)) *tables {
	b := &tables{}
	b.now.Store(int64(time.Hour))
	b.bench = newBench(t, append(change, func(c *Config) {
		c.MaxWait = timelimit.Default().Queue
		c.Clock, c.After = b.now.Load, func(_ time.Duration, fn func()) { b.timers = append(b.timers, fn) }
	})...)
	b.noisy, b.quiet = b.Ledger.Account(1), b.Ledger.Account(2)
	return b
}

func (b *tables) submit(a *fairshare.Account, name string, heavy bool) *clientJob {
	j := &clientJob{job: &job{bench: b.bench, name: name, left: 1}, account: a, heavy: heavy}
	b.Submit(j)
	return j
}

func (b *tables) pass(d time.Duration) {
	b.now.Add(int64(d))
	timers := b.timers
	b.timers = nil
	for _, fn := range timers {
		fn()
	}
}

func (b *tables) finish() {
	for b.held > 0 {
		(<-b.back).Back()
	}
}

func TestFirstJobOfATableNeverWaits(t *testing.T) {
	for _, heavy := range []bool{false, true} {
		b := newTables(t)
		for range 20 {
			b.submit(b.noisy, "noisy", heavy)
		}
		b.submit(b.quiet, "quiet", heavy)
		if quiet, noisy := b.quiet.Stats(0).Queued, b.noisy.Stats(0).Queued; quiet != 0 || noisy < 20-b.Workers {
			t.Errorf("heavy=%v: %d quiet and %d noisy jobs wait", heavy, quiet, noisy)
		}
		if !b.Congested(&b.noisy.Reads) || b.Congested(&b.quiet.Reads) {
			t.Errorf("heavy=%v: only the noisy table must be congested", heavy)
		}
		b.finish()
		if len(b.ended) != 21 || b.noisy.Stats(0).Queued != 0 {
			t.Errorf("heavy=%v: %d jobs ended, %+v", heavy, len(b.ended), b.noisy.Stats(0))
		}
	}
}

// A table whose slices take nine times as long gets a ninth as many.
func TestLongLaneIsSharedByTime(t *testing.T) {
	b := newTables(t, func(c *Config) { c.Workers, c.Share = 1, 100 })
	for _, a := range append(slices.Repeat([]*fairshare.Account{b.noisy}, 10), b.quiet) {
		b.SubmitLong(&clientJob{job: &job{bench: b.bench, left: 1000}, account: a})
	}
	slicesOf := map[*fairshare.Account]int{}
	for range 100 {
		read := <-b.back
		read.took = time.Millisecond
		if read.flow.Account == b.noisy {
			read.took *= 9
		}
		slicesOf[read.flow.Account]++
		read.Back()
	}
	if n := slicesOf[b.noisy]; n < 9 || n > 12 {
		t.Errorf("the noisy table had %d of 100 slices", n)
	}
}

func TestObsoleteJobsAreShedWhileAllWorkersAreBusy(t *testing.T) {
	b := newTables(t)
	b.submit(b.noisy, "running", true)
	b.submit(b.noisy, "gone", true).gone = true
	b.submit(b.noisy, "late", true).until = b.now.Load() + int64(time.Second)
	b.submit(b.noisy, "patient", true)
	for i, wait := range []time.Duration{sweepInterval, time.Second, maxWait} {
		b.pass(wait)
		if want := []string{"gone ERR_BUSY", "late ERR_BUSY", "patient ERR_BUSY"}[:i+1]; !slices.Equal(b.ended, want) {
			t.Fatalf("%q, want %q", b.ended, want)
		}
	}
	b.finish()
	s := b.noisy.Stats(b.now.Load())
	if s.Shed[fairshare.Abandoned] != 1 || s.Shed[fairshare.Expired] != 2 || s.Queued != 0 || s.LongestWait < maxWait {
		t.Errorf("%+v", s)
	}
	if len(b.timers) > 0 || len(b.heavyQueue.flows) > 0 {
		t.Errorf("an idle lane has %d timers and %d flows", len(b.timers), len(b.heavyQueue.flows))
	}
}

func TestRestrictedTableGetsOneWorkerOfLowPriority(t *testing.T) {
	b := newTables(t, func(c *Config) { c.Workers = 4 })
	b.quiet.Request()
	b.noisy.Request()
	b.noisy.Count(time.Hour)
	b.Ledger.EndTurn(b.now.Load())
	for range 3 {
		b.submit(b.noisy, "noisy", true)
		b.submit(b.quiet, "quiet", true)
	}
	if b.restricted.running != 1 || b.heavy.running != 2 {
		t.Errorf("%d restricted and %d ordinary jobs run", b.restricted.running, b.heavy.running)
	}
	b.finish()
}

func TestWaitingJobsReserveMemory(t *testing.T) {
	budget := membudget.New(membudget.Limits{Total: 8 * clientJobBytes})
	b := newTables(t, func(c *Config) { c.Memory = budget })
	for range 10 {
		b.submit(b.noisy, "noisy", true)
	}
	if s := b.noisy.Stats(0); s.Queued != 3 || s.Shed[fairshare.NoMemory] != 6 {
		t.Errorf("%+v", s)
	}
	b.finish()
	if budget.Usage(membudget.Requests).Held != 0 {
		t.Errorf("%+v after the last job", budget.Usage(membudget.Requests))
	}
}

func TestContinuedWorkOutlastsTheLimitsOfAQueue(t *testing.T) {
	b := newTables(t, func(c *Config) { c.Queue = 1 })
	b.submit(b.noisy, "running", true)
	b.submit(b.noisy, "waiting", true)
	b.Submit(&clientJob{job: &job{bench: b.bench, name: "scan", left: 1}, account: b.noisy, heavy: true, continues: true})
	b.pass(2 * maxWait)
	b.finish()
	if !slices.Equal(b.ended, []string{"waiting ERR_BUSY", "running", "scan"}) {
		t.Errorf("%q", b.ended)
	}
}

func TestJobThatTurnsOutHeavyLeavesTheSlicedLanes(t *testing.T) {
	b := newTables(t)
	j := &clientJob{job: &job{bench: b.bench, left: 2}, account: b.noisy}
	b.SubmitLong(j)
	read := <-b.back
	j.heavy = true
	read.Back()
	if b.heavy.running != 1 || b.long.running != 0 || len(b.longQueue.flows) != 0 {
		t.Errorf("%d heavy and %d long jobs run", b.heavy.running, b.long.running)
	}
	b.finish()
}

func TestOnlyAQueueThatLosesRequestsIsOverloaded(t *testing.T) {
	b := newTables(t)
	var jobs []*clientJob
	for range 100 {
		jobs = append(jobs, b.submit(b.noisy, "noisy", true))
	}
	read := <-b.back
	read.took = time.Second
	read.Back()
	if b.Overloaded(&b.noisy.Reads, b.now.Load()) {
		t.Error("a long queue counts as overloaded")
	}
	for _, j := range jobs[:20] {
		j.gone = true
	}
	b.pass(sweepInterval)
	if !b.Overloaded(&b.noisy.Reads, b.now.Load()) || b.Overloaded(&b.quiet.Reads, b.now.Load()) {
		t.Error("only the noisy table must be overloaded")
	}
	b.finish()
}
