package compaction

import (
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/tableenv"
)

// With many replicas a daily compaction continues after midnight, also for the replicas that had
// not begun by then.
func TestDailyCompactionGoesOnAfterMidnight(t *testing.T) {
	at := func(day, hour, minute int) time.Time { return time.Date(2026, 5, day, hour, minute, 0, 0, time.Local) }
	var h History
	c := tableenv.Compaction{Periodic: []int{23 * 3600}}
	looks := func(what string, now time.Time, want bool) {
		t.Helper()
		if _, got := h.Due(&c, now); got != want {
			t.Errorf("%s (%v): due is %v", what, now, got)
		}
	}
	looks("before the time", at(4, 22, 59), false)
	looks("at the time", at(4, 23, 1), true)
	looks("after midnight, and it has not begun", at(5, 0, 1), true)
	looks("in the morning, still waiting for others", at(5, 9, 0), true)
	h.Ended = at(5, 9, 30).UnixMilli()
	looks("when it is done", at(5, 9, 31), false)
	looks("the next evening", at(5, 23, 1), true)
	c.Periodic = []int{3 * 3600}
	looks("with another time, which comes tomorrow", at(6, 0, 30), false)
	looks("tomorrow", at(6, 3, 1), true)
	c.Periodic = nil
	looks("without a time", at(6, 4, 0), false)

	var fresh History
	if _, due := fresh.Due(&tableenv.Compaction{Periodic: []int{23 * 3600}}, at(5, 14, 0)); due {
		t.Error("who sets 23:00 in the afternoon gets a compaction at once")
	}
}

// A time of the day is that of the clock on the wall, also on the days on which summer time begins
// and ends.
func TestCompactionTimesFollowTheClock(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip("no time zones here:", err)
	}
	for _, day := range []time.Time{time.Date(2026, 3, 29, 0, 0, 0, 0, zone), time.Date(2026, 10, 25, 0, 0, 0, 0, zone)} {
		var h History
		times := []int{4 * 3600}
		at := func(hour, minute int) time.Time {
			return time.Date(day.Year(), day.Month(), day.Day(), hour, minute, 0, 0, zone)
		}
		if h.periodDue(times, at(3, 59)) || !h.periodDue(times, at(4, 1)) {
			t.Errorf("on %v 4:00 is not 4:00", day)
		}
	}
}

func TestDueTimes(t *testing.T) {
	noon := time.Date(2026, 5, 4, 12, 0, 0, 0, time.Local)
	at := func(h, m int) int64 { return time.Date(2026, 5, 4, h, m, 0, 0, time.Local).UnixMilli() }
	for i, tc := range []struct {
		periodic []int
		ended    int64
		due      bool
	}{
		{nil, 0, false},
		{[]int{11 * 3600}, 0, true},
		{[]int{11 * 3600}, at(10, 59), true},
		{[]int{11 * 3600}, at(11, 1), false},
		{[]int{13 * 3600}, 0, false},
		{[]int{13 * 3600, 9 * 3600}, at(8, 0), true},
	} {
		h := History{Ended: tc.ended}
		if _, got := h.Due(&tableenv.Compaction{Periodic: tc.periodic}, noon); got != tc.due {
			t.Errorf("case %d: due is %v", i, got)
		}
	}
}

// A compaction that was asked for once goes through its states, and is asked for again by a later
// time only; one that failed is tried again after a pause.
func TestStates(t *testing.T) {
	start := time.Unix(1_800_000_000, 0)
	c := tableenv.Compaction{Once: start.Unix(), OnceHow: engine.CompactOptions{Level: 3}}
	var h History
	check := func(what string, now time.Time, due bool, want proto.ManualCompactionStatus) {
		t.Helper()
		how, got := h.Due(&c, now)
		if got != due || due && how.Level != 3 {
			t.Errorf("%s: due is %v, to level %d", what, got, how.Level)
		}
		if s := h.Status(&c, now); s != want {
			t.Errorf("%s: %v", what, s)
		}
	}
	check("before its time", start.Add(-time.Second), false, proto.CompactionIdle)
	check("at its time", start, true, proto.CompactionQueuing)
	h.Queue(start)
	check("queued", start, false, proto.CompactionQueuing)
	h.Begin(start.Add(time.Second))
	check("running", start, false, proto.CompactionRunning)
	h.Fail(start.Add(2 * time.Second))
	check("failed", start.Add(3*time.Second), false, proto.CompactionQueuing)
	check("a minute later", start.Add(63*time.Second), true, proto.CompactionQueuing)
	h.Queue(start.Add(63 * time.Second))
	h.Begin(start.Add(64 * time.Second))
	h.Finish(start.Add(70 * time.Second))
	check("done", start.Add(71*time.Second), false, proto.CompactionFinished)
	if h.Took != 6000 || h.Enqueued != 0 || h.Began != 0 {
		t.Errorf("it took %d ms, queued at %d, begun at %d", h.Took, h.Enqueued, h.Began)
	}
	c.Disabled, c.Once = true, start.Unix()+100
	check("disabled", start.Add(200*time.Second), false, proto.CompactionFinished)
	c.Disabled = false
	check("asked for again", start.Add(200*time.Second), true, proto.CompactionQueuing)
}
