package timesource

import (
	"testing"
	"time"
)

func TestLocalClockIsUsedUntilReplaced(t *testing.T) {
	var s Source
	if before := time.Now(); s.Now().Before(before) {
		t.Error("the zero value is behind the local clock")
	}
	if before := time.Now(); (*Source)(nil).Now().Before(before) {
		t.Error("nil is behind the local clock")
	}
	s.Use(func() time.Time { return time.Unix(7, 0) })
	if got := s.Now(); got.Unix() != 7 {
		t.Errorf("the time is %v after Use", got)
	}
}
