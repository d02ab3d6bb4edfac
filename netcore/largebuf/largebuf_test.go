package largebuf

import (
	"bytes"
	"testing"
)

func TestKeepSharesOnlyLargeSlices(t *testing.T) {
	for size, shared := range map[int]bool{1: false, Above: false, Above + 1: true} {
		b := make([]byte, size, size+1)
		kept := Keep(b)
		if (&kept[0] == &b[0]) != shared || len(kept) != size {
			t.Errorf("%d bytes: shared is not %v", size, shared)
		}
		_ = append(kept, 1)
		if b[:size+1][size] != 0 {
			t.Errorf("%d bytes: an append has changed the caller's buffer", size)
		}
	}
}

func TestMakeHasTheExactCapacity(t *testing.T) {
	for _, n := range []int{0, Above, Above + 1, 5*Above + 3} {
		if b := Make(n); len(b) != 0 || cap(b) != n {
			t.Errorf("Make(%d) has the length %d and the capacity %d", n, len(b), cap(b))
		}
	}
}

func TestCopyTakesSteps(t *testing.T) {
	from := bytes.Repeat([]byte("abc"), Step+1)
	to := make([]byte, len(from))
	c, steps := NewCopy(to, from), 1
	for c.Advance() {
		steps++
	}
	if steps != 4 || c.Pending() || !bytes.Equal(to, from) {
		t.Errorf("%d steps; equal: %v", steps, bytes.Equal(to, from))
	}
}
