package clientlib

import "time"

// sendWindow limits the requests that wait unread in the sockets of an overloaded server. The
// server cannot see their age, and would execute each of them after its deadline. There is no limit
// until that has happened. The zero value is ready.
type sendWindow struct {
	reached int32 // the highest sequence number with a reply; the server reads in order
	size    int32 // requests that may be sent beyond it; 0: any number

	// unread counts the requests that have expired unread since the server last caught up.
	unread int
}

// minSendWindow is the number of calls that may always be in flight.
const minSendWindow = 16

// admits reports whether a request may follow the request with the sequence number last.
func (w *sendWindow) admits(last int32, inFlight int) bool {
	return w.size == 0 || inFlight < minSendWindow || last-w.reached < w.size
}

// replied records a reply, even if it comes too late for its call. Sequence numbers start over
// at 1.
func (w *sendWindow) replied(seq, last int32) {
	if seq <= last && (seq > w.reached || w.reached > last) {
		w.reached = seq
	}
	if seq == last {
		w.unread = 0
	}
}

// expired records the timeout of a request. reachedThen is the value of reached when it was sent.
func (w *sendWindow) expired(seq, reachedThen int32) {
	// A server that answered little or nothing meanwhile has failed, or has slow requests. A few
	// timeouts may be those of one partition.
	served := w.reached - reachedThen
	if seq <= w.reached || served < minSendWindow {
		return
	}
	if w.unread++; w.unread < minSendWindow {
		return
	}
	if size := max(served/4, minSendWindow); w.size == 0 || size < w.size {
		w.size = size
	}
}

// answered widens the window after a prompt reply, and narrows it after a slow one. The limit is
// lifted when it exceeds most.
func (w *sendWindow) answered(took, timeout time.Duration, most int) {
	switch {
	case took > timeout/2:
		w.size = max(w.size-1, minSendWindow)
	case took < timeout/4:
		if w.size++; int(w.size) > most {
			w.size = 0
		}
	}
}
