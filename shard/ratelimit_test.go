package shard

import (
	"time"

	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/tableenv"
)

// A throttle counts per wall-clock second. Rejected units are not counted, and no request waits
// longer than half of its timeout.
func TestRateLimits(t *testing.T) {
	const ms = time.Millisecond
	rule := tableenv.Throttle{HasDelay: true, Delay: 8, DelayBy: 10 * ms, HasReject: true, Reject: 16, RejectBy: 400 * ms}
	th := newRateCounter(rule, 4) // 3 units pass, 5 at most
	served, delayed, refused := throttleVerdict{}, throttleVerdict{After: 10 * ms}, throttleVerdict{Err: proto.ErrBusy, After: 400 * ms}
	for i, step := range []struct {
		second, units int64
		timeout       int32
		want          throttleVerdict
	}{
		{1, 1, 0, served}, {1, 2, 0, served}, {1, 1, 1000, delayed},
		{1, 2, 1000, refused}, // six; not counted
		{1, 1, 0, delayed}, {1, 1, 0, refused},
		{1, 1, 100, throttleVerdict{Err: proto.ErrBusy, After: 50 * ms}},
		{2, 3, 0, served}, {2, 1, 4, throttleVerdict{After: 2 * ms}},
		{3, 4, 0, delayed}, {9, 6, 0, refused}, {9, 1, 0, served},
	} {
		if got := th.take(step.second, step.units, step.timeout); got != step.want {
			t.Errorf("step %d: %+v, want %+v", i, got, step.want)
		}
	}
	unset := newRateCounter(tableenv.Throttle{}, 4)
	for range 100 {
		if got := unset.take(1, 1<<40, 0); got != served {
			t.Fatalf("no throttle says %+v", got)
		}
	}
}

// A bucket holds a second's worth; what a read costs beyond it is paid back first.
func TestBucket(t *testing.T) {
	l := newRateLimits(&tableenv.Settings{ReadBytes: 1000}, 1)
	now := int64(time.Second)
	for i, step := range []struct {
		after time.Duration
		empty bool
		spend int64
	}{
		{0, false, 999}, {0, false, 1501}, {0, true, 0}, {time.Second, true, 0}, {500 * time.Millisecond, true, 0},
		{2 * time.Millisecond, false, 0}, {time.Hour, false, 1000}, {0, true, 0},
	} {
		now += int64(step.after)
		if got := l.Read(now, 0, &proto.Request{}, false).Err == proto.ErrBusy; got != step.empty {
			t.Errorf("step %d: empty is %v with %d tokens", i, got, *l.Budget())
		}
		*l.Budget() -= step.spend
	}
}

// delayedRequests requests are bounded by number and by size.
func TestDelayed(t *testing.T) {
	var d delayedRequests
	const bytes, requests = maxDelayedBytes / 4 * 3, maxDelayed / 4 * 3 // of one table
	if !d.Take(1, bytes) || d.Take(1, 1) || !d.Take(1, 0) {
		t.Error("the bound of bytes")
	}
	d.Leave(1, bytes)
	for d.Take(1, 1) {
	}
	if d.requests.Used() != requests || !d.Take(2, 1) {
		t.Errorf("%d requests", d.requests.Used())
	}
}
