package writepath

import "time"

// pace limits the bytes that a partition has in flight to those that it commits in paceTime. A
// primary proposes writes much faster than its group applies them. Without the limit an overload
// would pile up in the replication links, where nothing can be shed, where it delays other tables,
// and where it makes sound secondaries look slow. Further writes wait in the Queue instead.
type pace struct {
	inFlight int // bytes of the proposed mutations
	landed   int // since sampledAt
	rate     int // bytes per paceTime before that

	sampledAt int64
}

const (
	// paceTime exceeds the round trip of any link within a cluster, so that the limit can grow.
	paceTime = 200 * time.Millisecond
	// minInFlight is always allowed.
	minInFlight = 256 << 10
	// pacedFactor enlarges the queue for plain writes, so that it takes the longest pipeline of a
	// connection.
	pacedFactor = 4
)

// exceeded reports whether so many bytes in flight are above the limit.
func (p *pace) exceeded(bytes int, now int64) bool {
	if passed := now - p.sampledAt; passed >= int64(paceTime) {
		p.rate = int(float64(p.landed) * float64(paceTime) / float64(passed))
		p.landed, p.sampledAt = 0, now
	}
	return bytes > max(p.rate, p.landed)
}

// Pause makes new writes wait in the queue, or ends that. Writes whose evaluation has begun
// continue. A full queue ends the pause, so that no write is refused because of it.
func (w *Writer) Pause(pause bool) {
	w.Queue.paused = pause
	if !pause && w.Queue.Len() > 0 {
		w.Replica.Pending()
	}
}

// Paused reports whether a pause lasts.
func (w *Writer) Paused() bool { return w.Queue.paused }

// saturated reports whether the next write must wait for a commit, or for the end of a pause.
func (w *Writer) saturated() bool {
	if w.Queue.paused {
		return true
	}
	bytes := w.pace.inFlight
	if bytes == 0 {
		return false // no commit would end the wait
	}
	if w.Shard.MaxWindow > 0 && bytes > w.Shard.MaxWindow {
		return true // consensus takes nothing after a mutation of this size
	}
	if w.Current != nil {
		bytes += w.Current.Size()
	}
	// The backlog of a stalled store has a limit of its own.
	return bytes > minInFlight && !w.Replica.Stalled() && w.pace.exceeded(bytes, w.Shard.Now())
}
