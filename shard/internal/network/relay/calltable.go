package relay

import (
	"iter"
	"maps"
	"slices"
)

// callTable holds the sent calls of a link by their sequence numbers. These are consecutive and
// mostly short-lived, so a ring finds them at a fraction of the cost of a map.
type callTable struct {
	ring      []*call         // its length is a power of two
	displaced map[int32]*call // calls that have outlived a lap
	len       int
}

const (
	firstRing = 16
	maxRing   = 4096
)

func (t *callTable) slot(seq int32) **call { return &t.ring[int(seq)&(len(t.ring)-1)] }

func (t *callTable) add(c *call) {
	if old := t.ring; 2*t.len >= len(old) && len(old) < maxRing {
		t.ring = make([]*call, max(2*len(old), firstRing))
		for _, c := range old {
			if c != nil {
				*t.slot(c.seq) = c
			}
		}
	}
	slot := t.slot(c.seq)
	if old := *slot; old != nil {
		if t.displaced == nil {
			t.displaced = map[int32]*call{}
		}
		t.displaced[old.seq] = old
	}
	*slot = c
	t.len++
}

// find returns the call with a sequence number, or nil.
func (t *callTable) find(seq int32) *call {
	if t.len == 0 {
		return nil
	}
	if c := *t.slot(seq); c != nil && c.seq == seq {
		return c
	}
	return t.displaced[seq]
}

// remove takes out a call that is in the table.
func (t *callTable) remove(c *call) {
	if slot := t.slot(c.seq); *slot == c {
		*slot = nil
	} else {
		delete(t.displaced, c.seq)
	}
	t.len--
}

// all yields the present calls. The table may change meanwhile; removed calls are skipped.
func (t *callTable) all() iter.Seq[*call] {
	return func(yield func(*call) bool) {
		if t.len == 0 {
			return
		}
		numbers := slices.Collect(maps.Keys(t.displaced))
		for _, c := range t.ring {
			if c != nil {
				numbers = append(numbers, c.seq)
			}
		}
		for _, seq := range numbers {
			if c := t.find(seq); c != nil && !yield(c) {
				return
			}
		}
	}
}
