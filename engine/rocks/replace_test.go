package rocks_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

// hotRows is a store whose few rows, all of one hash key, are written together again and again.
type hotRows struct {
	t *testing.T
	*rocks.Store
}

const hotRowCount = 50

func newHotRows(t *testing.T) hotRows {
	s, err := rocks.Open(filepath.Join(t.TempDir(), "store"), keyed(t, 1, false))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return hotRows{t, s}
}

func hotRow(i int) []byte { return engine.AppendKey(nil, []byte("hot"), fmt.Appendf(nil, "%03d", i)) }

// write gives all rows a value, and returns the bytes of that.
func (h hotRows) write(value string) int {
	var b engine.BatchBuilder
	for i := range hotRowCount {
		b.Put(hotRow(i), 0, 0, []byte(value))
	}
	if err := h.Apply(h.AppliedDecree()+1, b.Bytes()); err != nil {
		h.t.Fatal(err)
	}
	return b.Len()
}

func TestVersionsThatNobodySeesDoNotStay(t *testing.T) {
	h, written := newHotRows(t), 0
	for i := range 2000 {
		written += h.write(fmt.Sprintf("%0100d", i))
	}
	if size := int(h.Stats().MemtableBytes); size > written/3 || size < written/5 {
		t.Errorf("%d bytes were written, and count as %d; want a quarter", written, size)
	}
	want := content(t, h)
	if _, err := h.Flush(); err != nil {
		t.Fatal(err)
	}
	if got := content(t, h); !maps.Equal(got, want) || len(got) != hotRowCount || got[string(hotRow(7))] != fmt.Sprintf("%0100d", 1999) {
		t.Errorf("after a flush: %q", got)
	}
}

func TestAnIteratorKeepsItsVersions(t *testing.T) {
	h := newHotRows(t)
	h.write("first")
	it, err := h.NewIterator(engine.IterOptions{Tier: engine.TierAll})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	h.write("later")
	var rows engine.Rows
	if _, _, err := it.Next(&rows, engine.SliceLimit{MaxRows: 2 * hotRowCount}); err != nil || rows.Len() != hotRowCount {
		t.Fatal(rows.Len(), err)
	}
	for c := rows.Cursor(); c.Next(); {
		if got := string(c.Value[engine.ValueHeaderLen:]); got != "first" {
			t.Fatalf("%q is %q", c.Key, got)
		}
	}
}

// Readers on other threads, who come and go, see whole values and whole mutations.
func TestReadersBesideReplacements(t *testing.T) {
	h, rng := newHotRows(t), rand.New(rand.NewPCG(1, 2))
	h.write("a")
	var reading sync.WaitGroup
	var reads atomic.Int64
	var stop atomic.Bool
	whole := func(values ...string) {
		for _, v := range values {
			if v != values[0] || strings.Trim(v, v[:1]) != "" {
				t.Errorf("%q beside %q", v, values[0])
				stop.Store(true)
			}
		}
		reads.Add(1)
	}
	reading.Go(func() {
		for !stop.Load() {
			var values []string
			for _, v := range content(t, h) {
				values = append(values, v)
			}
			whole(values...)
		}
	})
	reading.Go(func() {
		var gets engine.GetBatch
		for i := 0; !stop.Load(); i++ {
			gets.Reset()
			gets.Add(hotRow(i % hotRowCount))
			h.MultiGet(&gets, engine.Tier(i%2))
			if gets.Outcome(0) != engine.Found {
				t.Errorf("row %d: outcome %d", i%hotRowCount, gets.Outcome(0))
				return
			}
			whole(string(gets.Value(0)[engine.ValueHeaderLen:]))
		}
	})
	for i := 0; (i < 3000 || reads.Load() < 3000) && !stop.Load(); i++ {
		h.write(strings.Repeat(string(rune('a'+i%26)), 190+rng.IntN(10)))
	}
	stop.Store(true)
	reading.Wait()
}
