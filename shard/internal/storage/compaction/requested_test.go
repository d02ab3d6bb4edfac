package compaction

import (
	"testing"
	"time"

	"pegasus/shard/internal/request/tableenv"
)

func TestRequestedTimesOutlastTheirCompaction(t *testing.T) {
	noon := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	c := tableenv.Compaction{Once: noon.Unix(), Periodic: []int{11 * 3600, 13 * 3600}}
	var h History
	expect := func(now time.Time, once, periodic int64) {
		t.Helper()
		if gotOnce, gotPeriodic := h.Requested(&c, now); gotOnce != once || gotPeriodic != periodic {
			t.Errorf("at %v: %d and %d, want %d and %d", now, gotOnce, gotPeriodic, once, periodic)
		}
	}
	expect(noon.Add(-2*time.Hour), 0, 0)
	expect(noon.Add(-time.Second), 0, noon.Add(-time.Hour).UnixMilli())
	h.Finish(noon.Add(2 * time.Hour))
	expect(noon.Add(3*time.Hour), noon.UnixMilli(), noon.Add(time.Hour).UnixMilli())
	c.Disabled = true
	expect(noon.Add(3*time.Hour), 0, 0)
}
