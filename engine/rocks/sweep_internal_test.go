package rocks

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"pegasus/engine"
)

func TestJoinPlaces(t *testing.T) {
	for _, c := range []struct{ lower, upper, want string }{
		{"c", "f", "c-f"},
		{"c", "d", "c-e"},
		{"e", "g", "c-g"}, // right behind
		{"e", "", "c-"},
		{"a", "c", "a-e"}, // right before
		{"", "c", "-e"},
		{"d", "f", "c-f"},
		{"a", "g", "a-g"},
		{"f", "g", ""},
		{"a", "b", ""},
	} {
		p := sweepRange{lower: []byte("c"), upper: []byte("e")}
		got := ""
		if p.join([]byte(c.lower), []byte(c.upper)) {
			got = string(p.lower) + "-" + string(p.upper)
		}
		if got != c.want {
			t.Errorf("c-e with %s-%s is %q, want %q", c.lower, c.upper, got, c.want)
		}
	}
}

// Deletions in key order are reported as adjoining ranges, which exclude other hash keys.
func TestDeletionsSayWhere(t *testing.T) {
	var d deletions
	key := func(i int) []byte { return engine.AppendKey(nil, []byte("queue"), fmt.Appendf(nil, "%08d", i)) }
	var p *sweepRange
	for i := range 3 * sweepDead {
		lower, upper, many := d.add(key(i), []byte("queue"))
		if many != (i%sweepDead == sweepDead-1) {
			t.Fatalf("deletion %d: reported %v", i, many)
		}
		if !many {
			continue
		}
		if first := max(0, i-sweepDead); !bytes.Equal(lower, key(first)) || bytes.Compare(upper, key(i)) <= 0 || bytes.Compare(upper, key(i+1)) >= 0 {
			t.Fatalf("deletion %d: between %q and %q", i, lower, upper)
		}
		if p == nil {
			p = &sweepRange{lower: lower, upper: upper}
		} else if !p.join(lower, upper) {
			t.Fatalf("%q to %q does not touch %q to %q", lower, upper, p.lower, p.upper)
		}
	}
	if !bytes.Equal(p.lower, key(0)) {
		t.Errorf("the first piece is lost: %q", p.lower)
	}
}

// A store may sweep for a while at once, and a fifth of the time in the long run.
func TestSweptStoreRests(t *testing.T) {
	st := newSweptStore()
	now := time.Unix(1_800_000_000, 0)
	for i, c := range []struct {
		pause, took, rest time.Duration
	}{
		{0, 15 * time.Second, 0},
		{0, 15 * time.Second, sweepRest * (30*time.Second - sweepBurst)},
		{200 * time.Second, sweepBurst, 0}, // all is paid back
		{4 * time.Second, 2 * time.Second, sweepRest * time.Second},
	} {
		now = now.Add(c.pause + c.took)
		st.pace.Worked(now, c.took)
		if rest := max(0, st.pace.RestsUntil().Sub(now)); rest != c.rest {
			t.Errorf("after sweep %d it rests for %v, want %v", i, rest, c.rest)
		}
	}
}

func TestSlotsOfTransactionsAreNotCountedForASweep(t *testing.T) {
	var s Store
	s.noteDeletion(engine.TransactionKey(1))
	if s.deleted != nil {
		t.Error("the deletion is counted")
	}
}
