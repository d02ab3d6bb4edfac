package txn

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// grantingHost answers every request with OK, once the test runs its queue.
type grantingHost struct {
	Host
	queue                      []func()
	locks, inFlight, mostLocks int
}

func (*grantingHost) Now() int64                  { return 0 }
func (*grantingHost) After(time.Duration, func()) {}
func (*grantingHost) Leased() bool                { return true }
func (*grantingHost) EndsReadLeasesBy(int64) bool { return true }
func (*grantingHost) Timestamp() int64            { return 0 }
func (*grantingHost) Reserve(int) bool            { return true }

func (h *grantingHost) Send(r *Request, done func(*Response)) {
	if r.Kind != KindLock {
		return
	}
	h.locks++
	h.inFlight++
	h.mostLocks = max(h.mostLocks, h.inFlight)
	h.queue = append(h.queue, func() {
		h.inFlight--
		done(&Response{Status: OK, Token: 1})
	})
}

// wideTransaction has a key in every partition, and stops at its evaluation.
type wideTransaction struct {
	Transaction
	count     int32
	evaluated bool
	failure   proto.ErrCode
}

func (x *wideTransaction) Divide(l Layout, done func([]Part)) {
	var parts []Part
	for hash := range uint64(x.count) {
		parts = append(parts, Part{Range: l.RangeOf(hash), Locks: []Lock{{Hash: hash, Write: true}}})
	}
	done(parts)
}

func (x *wideTransaction) Evaluate([]Part, func(...Part)) { x.evaluated = true }
func (x *wideTransaction) Fail(code proto.ErrCode)        { x.failure = code }

func TestWideTransactionLocksInRounds(t *testing.T) {
	const count = 8 * MaxLockRound
	for _, home := range []int32{0, 5, count - 1} {
		h, x := &grantingHost{}, &wideTransaction{count: count}
		OpenEmpty(h, new(Stats), Range{home, count}, 1).Begin(x, Options{Deadline: int64(time.Second)})
		for i := 0; i < len(h.queue); i++ {
			h.queue[i]()
		}
		if !x.evaluated || h.locks != count-1 || h.mostLocks != MaxLockRound {
			t.Errorf("home %d: %+v after %d requests, %d of them at once", home, x, h.locks, h.mostLocks)
		}
	}
}
