package duplicate

import (
	"testing"
	"time"
)

// handOver delivers the message of a primary to another replica, whose clock differs.
func handOver(t *testing.T, from *Position, sent int64, to *Position, received int64) {
	t.Helper()
	m, ok := from.Publish(sent)
	if !ok {
		t.Fatal("the primary has nothing to publish")
	}
	to.Hear(m.Decree, received)
	if err := to.Inherit(m.Batch, received); err != nil {
		t.Fatal(err)
	}
}

func TestReadersSurviveChangesOfThePrimary(t *testing.T) {
	const minute, offset = int64(time.Minute), int64(time.Hour)
	var first, second, third Position
	first.Reads(1, 0, 0) // the partition is empty
	handOver(t, &first, 2*minute, &second, offset+2*minute)
	second.Reads(2, 50, offset+5*minute)
	handOver(t, &second, offset+5*minute, &third, 5*minute)
	if m, _ := third.Publish(9 * minute); m.Decree != 0 || !third.Wanted(9*minute) {
		t.Errorf("the log is released up to %d while the first reader may come back", m.Decree)
	}
	if m, _ := third.Publish(11 * minute); m.Decree != 50 {
		t.Errorf("the log is released up to %d after the first reader expired, want 50", m.Decree)
	}
	if _, ok := third.Publish(16 * minute); ok || third.Wanted(16*minute) {
		t.Error("expired readers still count")
	}
}

func TestLateHandoverKeepsNewerPosition(t *testing.T) {
	var former, current Position
	former.Reads(1, 10, 100)
	current.Reads(1, 20, 200)
	handOver(t, &former, 300, &current, 300)
	if got := current.Announced(); got != 20 {
		t.Errorf("the reader is at %d, want 20", got)
	}
}
