package clockhealth

import (
	"testing"
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

const noon = 1_800_014_400_000_000 // 2027-01-15 12:00:00 UTC

func TestSkewIsListedAboveASecond(t *testing.T) {
	var problems problem.Registry
	for _, c := range []struct {
		micros int64
		detail string
	}{
		{1_500_000, "the wall clock is 1.5s ahead of the cluster time"},
		{-900_000, ""},
		{-3600e6, "the wall clock is 1h0m0s behind the cluster time"},
		{1000 * 365 * 86400e6, "the wall clock is 365000 days ahead of the cluster time"},
		{0, ""},
	} {
		update(&problems, &proto.ClockReport{Wall: noon + c.micros, Time: noon, Status: proto.ClockConfirmed})
		got := ""
		for _, p := range problems.List() {
			got += p.Detail
		}
		if got != c.detail {
			t.Errorf("offset %d: %q, want %q", c.micros, got, c.detail)
		}
	}
}

func TestJumpIsListedUntilDeletionResumes(t *testing.T) {
	r := &proto.ClockReport{Time: noon + 59*60e6, Since: noon, Jump: 3 * 86400e6}
	const want = "most clocks moved 3 days forward to 2027-01-15 12:00:00 UTC; deletion waits until 2027-01-15 13:00:00 UTC"
	if list := Jumped(r, time.Hour); len(list) != 1 || list[0].Detail != want {
		t.Errorf("during the wait: %+v", list)
	}
	if list := Jumped(r, 59*time.Minute); list != nil {
		t.Errorf("after the wait: %+v", list)
	}
	r.Jump = 0
	if Jumped(r, time.Hour) != nil {
		t.Error("a cold start is listed as a jump")
	}
}
