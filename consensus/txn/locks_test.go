package txn

import (
	"slices"
	"testing"
)

func TestLocksAreGrantedInOrder(t *testing.T) {
	table := newLockTable()
	var granted []string
	add := func(name string, locks ...Lock) *claim {
		c := &claim{onGranted: func() { granted = append(granted, name) }}
		admitted := table.admits(locks)
		table.enqueue(c, locks)
		if admitted != (c.blockedEntries == 0) {
			t.Errorf("%s: admitted %v, but %d locks are blocked", name, admitted, c.blockedEntries)
		}
		return c
	}
	release := func(c *claim, want ...string) {
		t.Helper()
		granted = nil
		table.release(c)
		if !slices.Equal(granted, want) {
			t.Errorf("granted %v, want %v", granted, want)
		}
	}
	shared, exclusive := Lock{Hash: 1}, Lock{Hash: 1, Write: true}
	first := add("first", shared)
	impatient := add("impatient", exclusive)
	second := add("second", shared) // does not overtake the writer
	writer := add("writer", exclusive, Lock{Hash: 2, Write: true})
	other := add("other", Lock{Hash: 2}) // waits for a claim that is itself waiting
	third := add("third", shared)
	fourth := add("fourth", shared)

	release(impatient, "second")
	release(first)
	release(second, "writer")
	release(writer, "third", "fourth", "other")
	for _, c := range []*claim{other, third, fourth} {
		release(c)
	}
	if len(table.byHash) > 0 {
		t.Errorf("%d queues are left", len(table.byHash))
	}
}

func TestOlderClaimsOvertakeYoungerOnes(t *testing.T) {
	table := newLockTable()
	var order []int64
	add := func(since int64, locks ...Lock) *claim {
		c := &claim{clientBeganAt: since}
		c.onGranted = func() {
			order = append(order, since)
			table.release(c)
		}
		table.enqueue(c, locks)
		c.overtakeYounger()
		return c
	}
	a, b := Lock{Hash: 1, Write: true}, Lock{Hash: 2, Write: true}
	holder := add(9, a, b)
	add(5, a)
	add(7, a)
	add(6, a)
	add(1, a)
	add(0, a, b) // waits in two queues
	table.release(holder)
	if !slices.Equal(order, []int64{1, 5, 6, 7, 0}) {
		t.Errorf("granted in the order %v", order)
	}

	shared := Lock{Hash: 1}
	add(9, shared)
	add(8, a)
	if add(2, shared).blockedEntries != 0 {
		t.Error("an older reader has not joined the readers")
	}
}
