package stall

import (
	"testing"
	"time"
)

const never = time.Duration(-1)

// disk returns how long the operation that is pending at a time has been waiting; 0 for none.
type disk func(at time.Duration) time.Duration

func quick(time.Duration) time.Duration { return 0 }

func frozen(from, to time.Duration) disk {
	return func(at time.Duration) time.Duration {
		if at < from || at >= to {
			return 0
		}
		return at - from
	}
}

// taking is a disk that is always busy with operations of one duration.
func taking(each, offset time.Duration) disk {
	return func(at time.Duration) time.Duration { return min(at, (at+offset)%each) }
}

// outcome says when a server first withdrew, last returned and first raised the alarm.
type outcome struct{ withdrew, returned, alarm time.Duration }

// run plays two minutes. A nil disk is a server that dies at once, and a withdrawn one is silent.
func run(q Quorum, disks ...disk) []outcome {
	detectors, out := make([]*Detector[int], len(disks)), make([]outcome, len(disks))
	was := make([]bool, len(disks))
	for i := range disks {
		detectors[i], out[i] = NewDetector[int](q), outcome{never, never, never}
	}
	for at := time.Duration(0); at < 2*time.Minute; at += Period {
		now := int64(time.Hour + at)
		for i, disk := range disks {
			if disk == nil && at > 0 {
				continue
			}
			since := int64(0)
			if disk != nil && disk(at) > 0 {
				since = now - int64(disk(at))
			}
			v, o := detectors[i].Observe(now, since), &out[i]
			if v.Withdrawn && o.withdrew == never {
				o.withdrew = at
			}
			if was[i] && !v.Withdrawn {
				o.returned = at
			}
			if v.Alarm && o.alarm == never {
				o.alarm = at
			}
			was[i] = v.Withdrawn
			for k, peer := range detectors {
				if k != i && !v.Withdrawn {
					peer.Heard(i, v.Delay, now)
				}
			}
		}
	}
	return out
}

func TestWithdrawal(t *testing.T) {
	const s = time.Second
	hung := frozen(10*s, 40*s)
	withdraws, stays, calm := outcome{15 * s, 45*s - Period, 15 * s}, outcome{never, never, 20 * s}, outcome{never, never, never}
	for _, c := range []struct {
		name   string
		quorum Quorum
		disks  []disk
		want   outcome // of the first server; no other withdraws
	}{
		{"one of three hangs", Half, []disk{hung, quick, quick}, withdraws},
		{"one of three metas hangs", Majority, []disk{hung, quick, quick}, withdraws},
		{"one of two hangs", Half, []disk{hung, quick}, withdraws},
		{"one of two metas hangs", Majority, []disk{hung, quick}, stays},
		{"the only server hangs", Half, []disk{hung}, stays},
		{"a hiccup", Half, []disk{frozen(10*s, 14*s), quick, quick}, calm},
		{"all hang", Half, []disk{hung, hung, hung}, stays},
		{"all hang, noticed at different times", Half, []disk{hung, frozen(12*s, 39*s), frozen(13*s, 37*s)}, stays},
		{"two of three hang", Half, []disk{hung, hung, quick}, stays},
		{"one hangs and one is dead", Half, []disk{hung, quick, nil}, stays},
		{"all are slow", Half, []disk{taking(8*s, 0), taking(6*s, s), taking(3*s, 2*s)}, outcome{never, never, 10 * s}},
		{"every write takes seconds", Half, []disk{taking(3*s, 0), quick, quick}, outcome{5 * s, never, 5 * s}},
		{"every write takes a second", Half, []disk{taking(s, 0), quick, quick}, calm},
		{"one hangs among slow ones", Half, []disk{hung, taking(1900*time.Millisecond, 0), taking(1900*time.Millisecond, s)}, outcome{19 * s, 45*s - Period, 19 * s}},
		{"the others hang later", Half, []disk{hung, frozen(20*s, 40*s), frozen(20*s, 40*s)}, outcome{15 * s, 22*s + 7*Period, 15 * s}},
	} {
		got := run(c.quorum, c.disks...)
		if got[0] != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got[0], c.want)
		}
		for i, o := range got[1:] {
			if o.withdrew != never {
				t.Errorf("%s: server %d withdrew at %v", c.name, i+1, o.withdrew)
			}
		}
	}
}

func TestPausedProcessIsNoStall(t *testing.T) {
	d := NewDetector[int](Half)
	began := int64(time.Hour)
	d.Observe(began, began)
	now := began + int64(time.Minute)
	d.Heard(1, 0, now)
	if v := d.Observe(now, began); v != (Verdict{}) {
		t.Errorf("after a pause: %+v", v)
	}
}

func TestSlowPeerStartsProbes(t *testing.T) {
	d := NewDetector[int](Half)
	now := int64(time.Hour)
	d.Heard(1, Slow, now)
	if !d.Observe(now, 0).Probe || d.Observe(now+int64(fresh), 0).Probe {
		t.Error("probes must run while a peer is slow, and only then")
	}
}
