package logwriter

import "time"

// While threads wait for a CPU, fewer and larger writes finish sooner: each write costs wake-ups,
// frames to the peers and a sync, whatever its size. So the log then keeps an interval between the
// starts of its writes. With three servers and their client on two cores, that saves 15 % of the
// servers' CPU at 16 callers and 22 % at 64, at the same or a lower p99.
//
// The interval is at most maxInterval, and at most a multiple of each of these:
//   - The time that the hand-overs between the loop and the lane wait for a CPU.
//   - The further records that share a write, so that a few writers do not wait for more.
//   - The usual duration of a write. Without this bound, a log in memory lost a third of its
//     throughput with 8 or 16 callers, who all waited for the end of the pause.
const (
	maxInterval = int64(2 * time.Millisecond)

	idleHandOver      = int64(50 * time.Microsecond) // both wake-ups, on idle CPUs
	maxHandOver       = int64(time.Millisecond)      // of one sample, so that a stall soon fades
	intervalPerDelay  = 12
	intervalPerRecord = int64(300 * time.Microsecond)
	intervalPerWrite  = 6

	// minPause is the shortest pause that is worth a timer.
	minPause = int64(50 * time.Microsecond)
	// fullBatch is the size of a write from which its fixed costs no longer matter.
	fullBatch = 64 << 10
)

// pacer chooses the earliest start of the next write.
type pacer struct {
	byDelay, byRecords int64 // moving averages
	next               int64
}

// observe notes a write that was submitted at start, and whose hand-overs took so long together.
func (p *pacer) observe(start, handOver, usual int64, records int) {
	p.byDelay += (intervalPerDelay*(min(max(handOver, 0), maxHandOver)-idleHandOver) - p.byDelay) / 32
	p.byRecords += (min(intervalPerRecord*int64(records-1), 4*maxInterval) - p.byRecords) / 16
	p.next = start + min(p.byDelay, p.byRecords, intervalPerWrite*usual, maxInterval)
}

// Pause begins a pause if the appended records should wait for more, and returns the time by which
// the loop must call Resume.
func (w *Writer) Pause() (until int64, begun bool) {
	if w.paused || w.write != nil || w.PendingBytes() == 0 || w.due() {
		return 0, false
	}
	w.paused = true
	return w.pace.next, true
}

func (w *Writer) due() bool {
	return w.pace.next-w.Recent() < minPause || w.PendingBytes() >= fullBatch
}

// Paused reports whether a pause has begun, and Resume has not ended it.
func (w *Writer) Paused() bool { return w.paused }

// PauseOver reports whether it is time to call Resume.
func (w *Writer) PauseOver() bool { return w.paused && w.due() }

// Resume ends a pause. The next write does not wait.
func (w *Writer) Resume() { w.paused, w.pace.next = false, 0 }
