package writepath

import "time"

// pacer limits the bytes that a partition has in flight to those that it commits in paceInterval. A
// primary proposes writes much faster than its group applies them. Without the limit an overload
// would pile up in the replication links, where nothing can be shed, where it delays other tables,
// and where it makes sound secondaries look slow. Further writes wait in the Queue instead.
type pacer struct {
	inFlightBytes  int // inFlightBytes is the size of the proposed mutations.
	committedBytes int // committedBytes has been committed since sampledAt.
	commitRate     int // commitRate is the bytes per paceInterval of the previous sample.

	sampledAt int64
}

const (
	// paceInterval exceeds the round trip of any link within a cluster, so that the limit can grow.
	paceInterval = 200 * time.Millisecond
	// minInFlightBytes is always allowed.
	minInFlightBytes = 256 << 10
	// pacedQueueFactor enlarges the queue for plain writes, so that it takes the longest pipeline
	// of a connection.
	pacedQueueFactor = 4
)

// isExceeded reports whether so many bytes in flight are above the limit.
func (p *pacer) isExceeded(bytes int, now int64) bool {
	if passed := now - p.sampledAt; passed >= int64(paceInterval) {
		p.commitRate = int(float64(p.committedBytes) * float64(paceInterval) / float64(passed))
		p.committedBytes, p.sampledAt = 0, now
	}
	return bytes > max(p.commitRate, p.committedBytes)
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

// isSaturated reports whether the next write must wait for a commit, or for the end of a pause.
func (w *Writer) isSaturated() bool {
	if w.Queue.paused {
		return true
	}
	bytes := w.pacer.inFlightBytes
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
	return bytes > minInFlightBytes && !w.Replica.Stalled() && w.pacer.isExceeded(bytes, w.Shard.Now())
}
