package blocking

import (
	"slices"
	"testing"
)

// The tests of package redisserver run the queues together with their clients.

// recorder notes the waiters that were told to try.
type recorder struct {
	Queues[int64]
	t     *testing.T
	ready []int64
}

func newRecorder(t *testing.T) *recorder {
	r := &recorder{t: t}
	r.Answer = func(waiter int64, response Response) {
		if response.Ready {
			r.ready = append(r.ready, waiter)
		}
	}
	return r
}

var key = []byte("k")

func (r *recorder) wait(waiter int64, queue string, tried bool) {
	r.Wait(&Request{Waiter: waiter, Key: key, Queue: queue, Tried: tried}, waiter, 0)
}

func (r *recorder) woken(want ...int64) {
	r.t.Helper()
	slices.Sort(r.ready)
	if !slices.Equal(r.ready, want) {
		r.t.Fatalf("woken: %v, want %v", r.ready, want)
	}
	r.ready = nil
}

func TestOneConsumerOfEachQueueAndAllReadersAreWoken(t *testing.T) {
	r := newRecorder(t)
	for i, queue := range []string{"a", "a", "b", "b", "", ""} {
		r.wait(int64(i+1), queue, false)
		r.wait(int64(i+1), queue, true)
	}
	r.woken(1, 3, 5, 6) // the key may have changed before their queues existed
	r.Proposed(key, 0)
	r.woken(1, 3)
	r.Committed(key, 0)
	r.woken(5, 6)
	r.Served(key, 1, 0)
	r.Proposed(key, 0)
	r.woken(2)
	r.Wait(&Request{Waiter: 3, Key: key, Queue: "b", Leave: true}, 0, 0)
	r.woken(4)
}

func TestNoWakeUpIsLost(t *testing.T) {
	r := newRecorder(t)
	r.wait(1, "a", false)
	r.woken(1)
	r.wait(1, "a", false) // the answer was lost
	r.woken(1)
	r.Proposed(key, 0) // between its attempt and its next request
	r.wait(1, "a", true)
	r.woken(1)
	r.wait(1, "a", true)
	r.woken()
	r.Sweep(int64(Hold))
	r.Proposed(key, 0) // while it renews its request
	r.wait(1, "a", false)
	r.woken(1)
}

func TestMemoryIsBounded(t *testing.T) {
	r := newRecorder(t)
	long, accepted := make([]byte, 60_000), int64(0)
	for r.Wait(&Request{Waiter: accepted + 1, Key: long}, 0, 0) {
		if accepted++; accepted > 2000 {
			t.Fatal("no waiter is refused")
		}
	}
	r.Sweep(int64(Grace))
	if !r.Empty() || r.bytes != 0 {
		t.Errorf("%d bytes are left of silent waiters", r.bytes)
	}
}
