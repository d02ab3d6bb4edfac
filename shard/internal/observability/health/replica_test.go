package health

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
)

func TestCommitWatch(t *testing.T) {
	var w commitWatch
	for i, step := range []struct {
		prepared, committed proto.Decree
		want                time.Duration
	}{{5, 5, 0}, {5, 5, 0}, {6, 5, 0}, {7, 5, 1}, {7, 5, 2}, {9, 6, 0}, {9, 6, 1}, {9, 9, 0}} {
		if got := w.stalledFor(int64(i), step.prepared, step.committed); got != step.want {
			t.Errorf("step %d: stalled for %d, want %d", i, got, step.want)
		}
	}
}
