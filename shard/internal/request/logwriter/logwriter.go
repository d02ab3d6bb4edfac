// Package logwriter schedules the writes of the shard log: when they happen, and whether the event
// loop or a lane performs them.
//
// One write runs at a time; records appended meanwhile go with the next (group commit). A write can
// take arbitrarily long, so by default a lane performs it while the loop keeps serving. But the
// hand-over costs two wake-ups per write and member, more than the write itself: the loop wakes the
// lane's thread, which wakes the loop again. So the loop writes inline while it has nothing else to
// do: new writes wait for the log anyway, and there are no reads (readQuiet). It writes after the
// turn's output has been sent. Between two writes it polls its sockets twice: once for the input
// that arrived during the write, and once for the responses to its answers, since it does not wait
// for long then.
//
// Acknowledgements also wait for the loop. So the lane writes if writes usually take longer than
// the wake-ups are worth (QuickWrite), and for a while (LaneTime) after a very slow write
// (SlowWrite) and after the start. "Usually" is the median: on a shared disk a few writes in a
// thousand take 10 to 25 ms, and the lane gains nothing then, because acknowledgements need this
// log anyway.
//
// The cost: an unexpectedly slow write blocks the loop, once. A write that never returns blocks
// everything that the loop serves, so the server neither sends nor answers beacons (Stuck): its
// leases lapse and the other members continue without it, as if the process had died. Package
// watchdog detects a write that hangs in the lane (Began).
//
// Measured with the official Go client and 1, 16 and 64 callers, in four alternating rounds,
// everything on two processors: CPU time of all servers per put was 399, 85 and 41 us with the
// lane, and 321, 73 and 28 inline; median latency was 494, 1,254 and 2,496 us, against 459, 1,226
// and 1,848.
//
// Either way a write's completion reaches the loop as a message, so input that arrived meanwhile is
// part of the same turn.
//
// Rejected: the mean instead of the median, and the lane for a second after 10 ms (on a shared disk
// 2 to 10 % more CPU time per put with 8 partitions, 9 to 17 % with 1,024); inline writes beside
// reads (gets and puts 1:1, 16 in flight: the median get rose from 136 to 305 us, for 0 to 15 %
// less CPU time); no second poll of the sockets (24 % more log writes per put at 64 in flight, 18 %
// more CPU time); the lane's thread running the loop's next turn (18 % more at 16, 12 % at 64);
// io_uring, see package lane.
package logwriter

import (
	"cmp"
	"errors"
	"sync/atomic"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/invariant"
	"pegasus/netcore/lane"
)

const (
	readQuiet    = int64(100 * time.Millisecond) // since the last request that was not a write
	maxLoopBytes = 256 << 10                     // of a write by the loop

	// QuickWrite is twice the write latency of a busy shared disk.
	QuickWrite = int64(time.Millisecond)
	SlowWrite  = 100 * time.Millisecond
	LaneTime   = int64(2 * time.Second)
	// After a write that was long enough to cost the loop its leases, the disk is distrusted for
	// longer.
	stalledWrite    = time.Second
	stalledLaneTime = int64(time.Minute)
	// maxHold is the usual write duration up to which client writes are held back; see ShouldHold.
	maxHold = int64(time.Millisecond)
)

// Writer is the log of one shard and its writes. Times are the server's monotonic clock in
// nanoseconds. Everything belongs to the loop, except Stuck and Began.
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

	// Callbacks that wait for durability: of the write in flight, and of the next write.
	waiting, later []func(error)

	lastRead  int64 // start of the last turn with a read
	laneUntil int64
	due       bool         // the loop writes when its output has left
	looked    bool         // false from the end of a write by the loop until the second poll of the sockets
	since     atomic.Int64 // when the write began that the loop waits for; 0: none
	began     atomic.Int64 // likewise for the write under way, on the loop or in the lane
}

// Config of a writer. The functions are set before the first write.
type Config struct {
	Name string
	// LaneOnly: the loop never writes.
	LaneOnly bool
	Clock    func() int64
	// Done schedules Finish on the loop. It is called by the goroutine that performed the write.
	Done func()
	// Again asks the loop for another turn soon.
	Again func()
	// Submit runs a write off the loop; nil: in a lane of its own.
	Submit func(job func()) error
}

// New makes a writer, which gets its log before the loop runs.
func New(c Config) *Writer {
	w := &Writer{Config: c, looked: true, laneUntil: c.Clock() + LaneTime}
	w.run, w.beat = w.do, func() { w.began.Store(w.Clock()) }
	if c.Submit == nil {
		w.lane = lane.New(c.Name, 1, 1, lane.Threads())
		w.Config.Submit = w.lane.Submit
	}
	return w
}

// Lane is the lane that writes, for metrics.
func (w *Writer) Lane() *lane.Lane { return w.lane }

// NoteRead records a request other than a write, in the turn that began at now.
func (w *Writer) NoteRead(now int64) { w.lastRead = now }

// LastRead is the beginning of the last turn that brought a read; 0: none has.
func (w *Writer) LastRead() int64 { return w.lastRead }

// byLoop reports whether the loop currently writes inline.
func (w *Writer) byLoop(now int64) bool {
	return !w.LaneOnly && w.usual < QuickWrite && now >= w.laneUntil && now-w.lastRead >= readQuiet
}

// Start schedules a write of the appended records, unless a write is in flight. It is called at the
// end of every turn, which began at now, and when there is space again.
func (w *Writer) Start(now int64) {
	if w.write != nil || w.PendingBytes() == 0 || !w.byLoop(now) {
		w.due = false
		if w.next() {
			w.submit()
		}
		return
	}
	w.due = true
}

// Sent performs a pending inline write, and reports whether there was one. It is called after the
// output of a turn has been sent.
func (w *Writer) Sent() (wrote bool) {
	if !w.due {
		w.looked = true
		return false
	}
	if !w.looked {
		w.looked = true
		w.Again()
		return false
	}
	w.due = false
	if !w.next() {
		return false
	}
	if _, bytes := w.write.Size(); bytes > maxLoopBytes || w.write.Switches() {
		w.submit()
		return false
	}
	w.Block(w.run)
	w.looked = false
	return true
}

// Block runs a function that may block the loop on its disk.
func (w *Writer) Block(do func()) {
	w.since.Store(w.Clock())
	do()
	w.since.Store(0)
}

// Stuck reports whether the loop has waited for its disk for longer than patience. Any goroutine
// may ask.
func (w *Writer) Stuck(now int64, patience time.Duration) bool {
	since := w.since.Load()
	return since != 0 && now-since > int64(patience)
}

// Began returns when the write under way began or last made progress, or 0. Any goroutine may call it.
func (w *Writer) Began() int64 { return cmp.Or(w.since.Load(), w.began.Load()) }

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

func (w *Writer) submit() {
	if err := w.Submit(w.run); err != nil {
		invariant.Assertf(false, "%s: the lane refused its only job: %v", w.Name, err)
	}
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

// Finish completes the write in flight, in the turn that began at now. Notify must follow, unless
// the disk is full.
func (w *Writer) Finish(now int64) (r Result) {
	r.Took = w.took
	r.Records, r.Bytes = w.write.Size()
	r.Moved, r.Err = w.Complete(w.write)
	if errors.Is(r.Err, mutlog.ErrNoSpace) {
		w.noSpace = true
		return r
	}
	w.write = nil
	w.noteUsual()
	if w.took > SlowWrite {
		w.laneUntil = max(w.laneUntil, now+LaneTime)
	}
	if w.took > stalledWrite {
		w.laneUntil = now + int64(w.took) + stalledLaneTime
	}
	return r
}

// Notify passes the outcome of the finished write to the callbacks that waited for it.
func (w *Writer) Notify(err error) {
	for _, fn := range w.waiting {
		fn(err)
	}
	clear(w.waiting)
	w.waiting = w.waiting[:0]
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
// the error that lost it. now is the beginning of the turn.
func (w *Writer) WhenDurable(now int64, fn func(error)) {
	switch {
	case w.PendingBytes() > 0:
		w.later = append(w.later, fn)
		w.Start(now)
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
// and 9 % of CPU time at 16 and 64 callers, at the same latency.
func (w *Writer) ShouldHold() bool { return w.write != nil && !w.noSpace && w.usual < maxHold }

// Busy reports whether a write is in flight, and NoSpace whether one waits for space on the disk.
func (w *Writer) Busy() bool    { return w.write != nil && !w.noSpace }
func (w *Writer) NoSpace() bool { return w.noSpace }

// Retry assumes that the disk has space again, and restarts the write.
func (w *Writer) Retry(now int64) {
	w.noSpace = false
	w.Start(now)
}

// Stop ends the lane after its pending write. Nothing may be appended afterwards.
func (w *Writer) Stop() {
	if w.lane != nil {
		w.lane.Close()
	}
}
