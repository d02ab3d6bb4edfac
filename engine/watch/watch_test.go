package watch

import "testing"

func noneInFlight(Key) bool { return false }

func TestEntriesOutliveCapacityAndMemoryIsBounded(t *testing.T) {
	var table Table
	s, busy := table.NewSet(1, noneInFlight), table.NewSet(2, noneInFlight)
	next := Key(0)
	add := func(n int) {
		for range n {
			next++
			busy.Add(next, 0)
		}
	}
	add(Capacity - 1) // the worst case: the entry is the last of its generation
	serial := s.Add(7, 0)
	if add(Capacity); !s.Intact(7, serial, 0) {
		t.Error("the entry was evicted early")
	}
	if add(Capacity); len(table.recent)+len(table.older) > 2*Capacity {
		t.Error("too many entries")
	}
	if s.Add(7, 0); s.Intact(7, serial, 0) {
		t.Error("an evicted watch is valid again")
	}
}

func TestWritesEndOnlyTheirOwnWatches(t *testing.T) {
	var table Table
	s, other := table.NewSet(1, noneInFlight), table.NewSet(2, noneInFlight)
	first, second, foreign := s.Add(1, 0), s.Add(2, 0), other.Add(1, 0)
	if s.Touch(1); s.Intact(1, first, 0) || !s.Intact(2, second, 0) || !other.Intact(1, foreign, 0) {
		t.Error("Touch must end the watch of its key and partition")
	}
	if s.TouchAll(); s.Intact(2, second, 0) || !s.Intact(2, s.Add(2, 0), 0) || !other.Intact(1, foreign, 0) {
		t.Error("TouchAll must end the earlier watches of its partition")
	}
	if s.Touch(2); s.Active() {
		t.Error("writes are still looked up, although no key is watched")
	}
}
