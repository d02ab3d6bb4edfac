package keycache

import (
	"fmt"
	"strings"
	"testing"
)

func anyMember(rest []byte) ([]byte, bool) { return rest, true }

// load gives a key a complete list of n names of a size.
func load(c Cache, key string, n, size int) *Members {
	names := make([]string, n)
	for i := range names {
		names[i] = strings.Repeat("0", size-5) + fmt.Sprintf("%05d", i)
	}
	m := c.Draw([]byte(key), []byte(key))
	m.Load(names, nil)
	return m
}

func TestLeastRecentlyDrawnListsAreEvicted(t *testing.T) {
	c := New()
	for _, key := range []string{"a", "b", "c"} {
		load(c, key, 1000, 20<<10)
	}
	c.Draw([]byte("a"), []byte("a"))
	load(c, "d", 1000, 20<<10)
	var kept []string
	for _, key := range []string{"a", "b", "c", "d"} {
		if c.Members([]byte(key)) != nil {
			kept = append(kept, key)
		}
	}
	if strings.Join(kept, "") != "acd" || sets.bytes > maxSetsBytes || New().Members([]byte("a")) != nil {
		t.Errorf("kept %v in %d bytes", kept, sets.bytes)
	}
}

func TestOversizedSetIsNotLoadedAgain(t *testing.T) {
	c := New()
	m := load(c, "large", 40, 1<<20-100)
	for range drawsBeforeLoading + 1 {
		c.Draw([]byte("large"), []byte("large"))
	}
	n, complete := m.Len()
	if _, again := m.Missing(40); n > 0 || complete || again {
		t.Errorf("%d names, complete: %v, loaded again: %v", n, complete, again)
	}
}

func TestListShrinksWithItsSet(t *testing.T) {
	m := load(New(), "k", 10_000, 5)
	for i := 1; i < 10_000; i++ {
		m.Written(fmt.Appendf(nil, "k%05d", i), true, anyMember)
	}
	m.Written([]byte("other00000"), true, anyMember)
	if n, _ := m.Len(); n != 1 || string(m.At(0)) != "00000" || cap(m.names) > 1000 {
		t.Errorf("%d names with room for %d, the first is %q", n, cap(m.names), m.At(0))
	}
}

func TestLongListIsDroppedInsteadOfCopied(t *testing.T) {
	const size = 8 * maxShrunk
	m := load(New(), "k", size, 5)
	for i := range size - maxShrunk {
		m.Written(fmt.Appendf(nil, "k%05d", i), true, anyMember)
	}
	if n, complete := m.Len(); n > 0 || complete {
		t.Errorf("%d names, complete: %v", n, complete)
	}
}
