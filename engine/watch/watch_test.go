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
	add(Capacity)
	if !intact(s, 7, serial) {
		t.Error("the entry was evicted early")
	}
	add(Capacity)
	if len(table.recent)+len(table.older) > 2*Capacity {
		t.Error("too many entries")
	}
	s.Add(7, 0)
	if intact(s, 7, serial) {
		t.Error("an evicted watch is valid again")
	}
}

func TestWritesEndOnlyTheirOwnWatches(t *testing.T) {
	var table Table
	s, other := table.NewSet(1, noneInFlight), table.NewSet(2, noneInFlight)
	first, second, foreign := s.Add(1, 0), s.Add(2, 0), other.Add(1, 0)
	s.Touch(1)
	if intact(s, 1, first) || !intact(s, 2, second) || !intact(other, 1, foreign) {
		t.Error("Touch must end the watch of its key and partition")
	}
	s.TouchAll()
	if intact(s, 2, second) || !intact(s, 2, s.Add(2, 0)) || !intact(other, 1, foreign) {
		t.Error("TouchAll must end the earlier watches of its partition")
	}
	s.Touch(2)
	if s.Active() {
		t.Error("writes are still looked up, although no key is watched")
	}
}

func intact(s *Set, k Key, serial uint64) bool {
	_, ok := s.Intact(k, serial, 0)
	return ok
}
