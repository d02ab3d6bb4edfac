// Package logwriter schedules the writes of the shard log.
//
// One write runs at a time; records appended meanwhile go with the next (group commit). A lane
// performs it while the loop keeps serving, and its completion reaches the loop as a message.
// Package watchdog detects a write that hangs (Began). While CPUs are scarce, the log pauses between
// writes; see pace.go.
//
// Rejected: writes by the loop while it sees no reads. They save two wake-ups per write and member,
// but a read, a ping or a beacon can arrive at any loop at any time, and would wait for the disk.
// Also rejected: the lane's thread running the loop's next turn (18 % more CPU time with 16
// callers, 12 % with 64), and io_uring; see package lane. The lane's thread could send a
// secondary's acknowledgement itself, but that saves only 2 % with one caller. A write with
// RWF_DSYNC saves nothing on a disk without FUA, where the kernel still flushes separately.
package logwriter

import (
	"errors"
	"sync/atomic"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/invariant"
	"pegasus/netcore/lane"
)

// maxHold is the usual write duration up to which client writes are held back; see ShouldHold.
const maxHold = int64(time.Millisecond)

// Writer is the log of one shard and its writes. Times are the server's monotonic clock in
// nanoseconds. Everything belongs to the loop, except Began.
type Writer struct {
	*mutlog.Log
	Config

	lane *lane.Lane // with one worker; nil when Config has another place for writes
	run  func()     // do, bound once
	beat func()     // restarts the clock of Began

	write   *mutlog.Write // in flight, or waiting for space
	noSpace bool          // write met a full disk
	took    time.Duration // of the write
	usual   int64         // about the median of the last writes' nanoseconds, see noteUsual

	submitted int64 // when the write went to the lane
	pace      pacer
	paused    bool

	// Callbacks that wait for durability: of the write in flight, and of the next write.
	waiting, later []func(error)
	// finished has the callbacks for Notify, before or during which the next write may start.
	finished []func(error)

	began atomic.Int64 // see Began
}

// Config of a writer. The functions are set before the first write.
type Config struct {
	Name  string
	Clock func() int64
	// Recent returns the loop's latest reading of Clock.
	Recent func() int64
	// Done schedules Finish on the loop. It is called by the goroutine that performed the write.
	Done func()
	// Submit runs a write off the loop; nil: in a lane of its own.
	Submit func(job func()) error

	Simulated bool // see lane.Simulated
}

// New makes a writer, which gets its log before the loop runs.
func New(c Config) *Writer {
	w := &Writer{Config: c}
	w.run, w.beat = w.do, func() { w.began.Store(w.Clock()) }
	if c.Submit == nil {
		w.lane = lane.New(c.Name, 1, 1, lane.Threads(), lane.Simulated(c.Simulated))
		w.Config.Submit = w.lane.Submit
	}
	return w
}

// Lane is the lane that writes, for metrics.
func (w *Writer) Lane() *lane.Lane { return w.lane }

// Start schedules a write of the appended records, unless a write is in flight. It is called at the
// end of every turn outside a pause, and when there is space again.
func (w *Writer) Start() {
	if !w.next() {
		return
	}
	w.submitted = w.Recent()
	if err := w.Submit(w.run); err != nil {
		invariant.Assertf(false, "%s: the lane refused its only job: %v", w.Name, err)
	}
}

// Began returns when the write under way began or last made progress, or 0. Any goroutine may call it.
func (w *Writer) Began() int64 { return w.began.Load() }

// next turns the appended records into the write in flight. It returns false if there is nothing to
// write, no space, or a write in flight already.
func (w *Writer) next() bool {
	if w.noSpace {
		return false
	}
	write := w.NextWrite()
	if write == nil {
		return false
	}
	if w.write == nil { // otherwise it is the one that met a full disk
		w.write = write
		w.waiting, w.later = w.later, w.waiting[:0]
	}
	return true
}

// do carries the write out. It blocks.
func (w *Writer) do() {
	began := time.Now()
	w.beat()
	w.write.Progress = w.beat
	// Complete returns the error, together with the partitions that it concerns.
	_ = w.write.Do()
	w.began.Store(0)
	w.took = time.Since(began)
	w.Done()
}

// Result is the outcome of a write.
type Result struct {
	Took           time.Duration
	Records, Bytes int
	// Moved are the partitions whose durable decree has moved; with an error, those that lost
	// records. It is valid until the next call of Finish.
	Moved []mutlog.Durable
	// Err is the log's error. With mutlog.ErrNoSpace the write waits, and nothing else has changed.
	Err error
}

// Finish completes the write in flight. Notify must follow, unless the disk is full.
func (w *Writer) Finish() (r Result) {
	r.Took = w.took
	r.Records, r.Bytes = w.write.Size()
	r.Moved, r.Err = w.Complete(w.write)
	if errors.Is(r.Err, mutlog.ErrNoSpace) {
		w.noSpace = true
		return r
	}
	w.write, w.finished, w.waiting = nil, w.waiting, nil
	if r.Err != nil { // the log has dropped the later records of the same partitions too
		w.finished, w.later = append(w.finished, w.later...), nil
	}
	w.noteUsual()
	w.pace.observe(w.submitted, w.Recent()-w.submitted-int64(w.took), w.usual, r.Records)
	return r
}

// Notify passes the outcome of the finished write to the callbacks that waited for it.
func (w *Writer) Notify(err error) {
	for _, fn := range w.finished {
		fn(err)
	}
	w.finished = nil
}

// noteUsual moves usual by a sixteenth towards the write's duration, regardless of the distance, so
// that it converges on the median.
func (w *Writer) noteUsual() {
	switch took := int64(w.took); {
	case w.usual == 0:
		w.usual = took
	case took > w.usual:
		w.usual += w.usual/16 + 1
	default:
		w.usual -= w.usual / 16
	}
}

// WhenDurable calls fn when everything appended so far is durable, which it may be already, or with
// the error that lost it.
func (w *Writer) WhenDurable(fn func(error)) {
	switch {
	case w.PendingBytes() > 0:
		w.later = append(w.later, fn)
		w.Start()
	case w.write != nil:
		w.waiting = append(w.waiting, fn)
	default:
		fn(nil)
	}
}

// ShouldHold reports whether the mutations of this turn should wait for the write in flight, and so
// batch more client writes. The log would not take them sooner, and more writes then share a
// mutation, a prepare per member and a store write. The other members' logs could be ahead by at
// most one write, so this applies only if writes are short and CPU is the bottleneck: it saves 7
// and 9 % of CPU time at 16 and 64 callers, at the same latency. They also wait during a pause.
func (w *Writer) ShouldHold() bool { return w.paused || w.Busy() && w.usual < maxHold }

// Busy reports whether a write is in flight, and NoSpace whether one waits for space on the disk.
func (w *Writer) Busy() bool    { return w.write != nil && !w.noSpace }
func (w *Writer) NoSpace() bool { return w.noSpace }

// Retry assumes that the disk has space again, and restarts the write.
func (w *Writer) Retry() {
	w.noSpace = false
	w.Start()
}

// Stop ends the lane after its pending write. Nothing may be appended afterwards.
func (w *Writer) Stop() {
	if w.lane != nil {
		w.lane.Close()
	}
}
