package readlane

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
)

// bench is a loop that the test drives by hand: what comes back from a lane waits in back.
type bench struct {
	*Reads
	back  chan *Read
	short uint64 // short requests so far
	ended []string
	held  int // jobs that keep their stores open
}

func newBench(t *testing.T, change ...func(*Config)) *bench {
	b := &bench{back: make(chan *Read, 100)}
	start := time.Now()
	c := Config{
		Name: "0", Workers: 2, Queue: 100, Share: 10, MaxWait: time.Hour, Ledger: fairshare.NewLedger(new(fairshare.Activity)),
		Clock: func() int64 { return int64(time.Hour + time.Since(start)) },
		Back:  func(r *Read) { b.back <- r }, After: func(time.Duration, func()) { t.Error("a pause") },
		Requests: func() uint64 { return b.short + b.replies },
	}
	for _, fn := range change {
		fn(&c)
	}
	b.Reads = New(c)
	t.Cleanup(b.Close)
	return b
}

// job is a read of so many slices.
type job struct {
	*bench
	name    string
	left    int
	limits  []time.Duration
	dropped bool
}

func (j *job) Hold()    { j.held++ }
func (j *job) Release() { j.held-- }
func (j *job) Drop()    { j.dropped = true }

func (j *job) Run(limit time.Duration) bool {
	j.limits = append(j.limits, limit)
	j.left--
	return j.left == 0
}

func (j *job) Finish() int { j.ended = append(j.ended, j.name); return 0 }

func (j *job) Refuse(code proto.ErrCode) { j.ended = append(j.ended, j.name+" "+code.String()) }

// Long reads take turns: a short one is not kept waiting by a very long one that came first. Beside
// short requests one slice runs at a time.
func TestLongReadsTakeTurns(t *testing.T) {
	b := newBench(t, func(c *Config) {
		after := func(_ time.Duration, fn func()) { fn() } // timers fire at once
		c.After = after
	})
	b.Alone()
	jobs := []*job{{bench: b, name: "longest", left: 5}, {bench: b, name: "long", left: 3}, {bench: b, name: "short", left: 1}}
	b.short++
	for _, j := range jobs {
		b.SubmitLong(j)
	}
	for slice := range 5 + 3 + 1 {
		r := <-b.back
		if b.long.running != 1 {
			t.Errorf("slice %d: %d run", slice, b.long.running)
		}
		b.short++
		r.Back()
	}
	if want := []string{"short", "long", "longest"}; !slices.Equal(b.ended, want) {
		t.Errorf("ended in the order %q, want %q", b.ended, want)
	}
	if b.held != 0 || b.long.running != 0 || b.longQueue.waiting != 0 {
		t.Errorf("%d uses of stores, %d running, %d waiting", b.held, b.long.running, b.longQueue.waiting)
	}
	for _, limit := range jobs[0].limits {
		if limit != sharedSlice {
			t.Errorf("a slice of up to %v beside short requests", limit)
		}
	}
}

// Without short requests all workers run long reads.
func TestLongReadsUseAllWorkers(t *testing.T) {
	b := newBench(t)
	for range b.Workers + 2 {
		b.SubmitLong(&job{bench: b, name: "x", left: 1})
	}
	if b.long.running != b.Workers || b.longQueue.waiting != 2 {
		t.Errorf("%d run, %d wait", b.long.running, b.longQueue.waiting)
	}
	for range b.Workers + 2 {
		(<-b.back).Back()
	}
	if len(b.ended) != b.Workers+2 {
		t.Errorf("%d ended", len(b.ended))
	}
}

// A read that one slice does not finish is a long one from then on.
func TestShortReadsMayTurnOutLong(t *testing.T) {
	b := newBench(t)
	short, long := &job{bench: b, name: "short", left: 1}, &job{bench: b, name: "long", left: 2}
	for _, j := range []*job{short, long} {
		b.Submit(j)
		(<-b.back).Back()
	}
	if !slices.Equal(b.ended, []string{"short"}) || b.long.running != 1 || b.held != 1 {
		t.Errorf("%q ended, %d run, %d uses of stores", b.ended, b.long.running, b.held)
	}
	(<-b.back).Back()
	if !slices.Equal(b.ended, []string{"short", "long"}) || b.replies != 1 || b.held != 0 {
		t.Errorf("%q ended, %d replies of long reads, %d uses of stores", b.ended, b.replies, b.held)
	}
}

func TestLongReadsAreBounded(t *testing.T) {
	b := newBench(t, func(c *Config) { c.Queue, c.After = 2, func(time.Duration, func()) {} })
	b.paused = true
	var jobs []*job
	for _, name := range []string{"a", "b", "c"} {
		jobs = append(jobs, &job{bench: b, name: name, left: 1})
		b.SubmitLong(&clientJob{job: jobs[len(jobs)-1], account: b.background.Account})
	}
	if want := []string{"c ERR_BUSY"}; !slices.Equal(b.ended, want) {
		t.Errorf("%q, want %q", b.ended, want)
	}
	if b.held != 2 {
		t.Errorf("%d uses of stores", b.held)
	}
	b.Close()
	if !jobs[0].dropped || !jobs[1].dropped || jobs[2].dropped {
		t.Error("what waits when the loop ends is not let go")
	}
}
