package txn

import (
	"slices"
	"testing"
)

func TestLocksAreGrantedInOrder(t *testing.T) {
	table := newLockTable()
	var granted []string
	add := func(name string, locks ...Lock) *claim {
		c := &claim{granted: func() { granted = append(granted, name) }}
		admitted := table.admits(locks)
		if table.enqueue(c, locks); admitted != (c.blocked == 0) {
			t.Errorf("%s: admitted %v, but %d locks are blocked", name, admitted, c.blocked)
		}
		return c
	}
	release := func(c *claim, want ...string) {
		t.Helper()
		granted = nil
		if table.release(c); !slices.Equal(granted, want) {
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
	if len(table.hashes) > 0 {
		t.Errorf("%d queues are left", len(table.hashes))
	}
}
