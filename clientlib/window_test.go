package clientlib

import (
	"testing"
	"time"
)

// simulateOverload offers a server five requests for each that it serves, one per millisecond, and
// returns the share of its last ten seconds of work that was answered in time.
func simulateOverload(w *sendWindow, adapts bool) float64 {
	const timeout, slots, ticks = 1000, 2048, 20_000
	type request struct{ sent, reachedThen int32 }
	requests := []request{{}}
	var served, oldest, timely int32 = 0, 1, 0
	for now := range int32(ticks) {
		for ; int(oldest) < len(requests) && now-requests[oldest].sent > timeout; oldest++ {
			if adapts {
				w.expired(oldest, requests[oldest].reachedThen)
			}
		}
		for range 5 {
			if last := int32(len(requests) - 1); last-oldest < slots && w.admits(last, int(last-oldest+1)) {
				requests = append(requests, request{now, w.reached})
			}
		}
		served++
		w.replied(served, int32(len(requests)-1))
		if served < oldest {
			continue
		}
		oldest++
		if w.size > 0 {
			w.answered(time.Duration(now-requests[served].sent), timeout, slots)
		}
		if now >= ticks/2 {
			timely++
		}
	}
	return float64(timely) / (ticks / 2)
}

func TestSendWindowKeepsGoodput(t *testing.T) {
	if share := simulateOverload(new(sendWindow), false); share > 0.1 {
		t.Errorf("the model does not collapse without the window: %.2f", share)
	}
	var w sendWindow
	if share := simulateOverload(&w, true); share < 0.95 {
		t.Errorf("%.2f of the work was answered in time", share)
	}
	for range 2048 {
		if w.size > 0 {
			w.answered(time.Millisecond, time.Second, 2048)
		}
	}
	if w.size != 0 {
		t.Errorf("the window is still %d after prompt replies", w.size)
	}
}

func TestSendWindowIgnoresOtherTimeouts(t *testing.T) {
	w := sendWindow{reached: 100}
	for range 100 {
		w.expired(w.reached+50, w.reached)    // the server is silent
		w.expired(w.reached-50, w.reached-90) // it has read the request
		w.expired(w.reached+1, w.reached-90)  // the last request of a burst is slow
		w.replied(w.reached+100, w.reached+100)
	}
	if w.size != 0 {
		t.Errorf("the window is %d", w.size)
	}
}
