package geoindex

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// actor is a writer or a searcher whose requests are served one at a time, when the test says so.
type actor struct {
	*tables
	next   func() ([]Request, bool)
	stop   func()
	yield  func([]Request) bool
	open   []*Request
	writer bool
	weight int // how often it gets its turn
}

var errDead = errors.New("the process is gone")

func (a *actor) Do(requests []Request) {
	if !a.yield(requests) {
		for i := range requests {
			requests[i].Err = errDead
		}
	}
}

// race has actors work on one record.
type race struct {
	*tables
	r      *rand.Rand
	actors []*actor
	late   []Request // timed-out writes that may still arrive
	faults bool
	seen   []map[string]bool // for each search: the values that the record has had since it began
}

var (
	raceKey = Key{[]byte("taxi"), []byte("7")}
	// The first three are in the area, two of them at one position.
	raceValues = []string{"||||116.40|39.90|a", "||||116.40|39.90|b", "||||116.43|39.92", "||||10|10", "nowhere"}
	raceQuery  = Query{Area: Area{Center: Point{39.91, 116.41}, Radius: 2500}}
)

func (c *race) start(writer bool, work func(*Tables)) {
	a := &actor{tables: c.tables, writer: writer, weight: 1 << (2 * c.r.IntN(3))}
	a.next, a.stop = iter.Pull(func(yield func([]Request) bool) {
		a.yield = yield
		work(&Tables{Default, a})
	})
	c.actors = append(c.actors, a)
}

func (c *race) value() string { return string(c.data[string(raceKey.raw())].Value) }

func (c *race) write(t *Tables) {
	for range 3 {
		var err error
		if i := []int{0, 0, 1, 2, 2, 2, 3, 4, 5}[c.r.IntN(9)]; i < len(raceValues) {
			err = t.Put(raceKey, []byte(raceValues[i]), time.Duration(c.r.IntN(3))*100*time.Hour)
		} else {
			err = t.Delete(raceKey)
		}
		if err != nil && !c.faults {
			c.t.Error(err)
		}
	}
}

// search expects an answer that was true at some moment of the search.
func (c *race) search(t *Tables) {
	for range 2 {
		seen := map[string]bool{c.value(): true}
		c.seen = append(c.seen, seen)
		results, err := t.Search(raceQuery)
		outside := seen[""] || seen[raceValues[3]] || seen[raceValues[4]]
		switch {
		case err != nil || len(results) > 1:
			c.t.Errorf("a search has found %v, %v", results, err)
		case len(results) == 0 && !outside:
			c.t.Errorf("a search has missed a point that was always in its area: %v", seen)
		case len(results) == 1 && (!seen[string(results[0].Value)] || !slices.Contains(raceValues[:3], string(results[0].Value))):
			c.t.Errorf("a search has found %q while the record was %v", results[0].Value, seen)
		}
	}
}

// step serves a request or injects a fault.
func (c *race) step() {
	i := c.r.IntN(len(c.actors))
	a := c.actors[i]
	switch fault := c.faults && a.writer && c.r.IntN(30) == 0; {
	case len(c.late) > 0 && c.r.IntN(40) == 0:
		c.serve(&c.late[0])
		c.late = c.late[1:]
	case c.r.IntN(16) >= a.weight:
	case len(a.open) == 0:
		requests, more := a.next()
		for j := range requests {
			a.open = append(a.open, &requests[j])
		}
		if !more {
			c.actors = slices.Delete(c.actors, i, i+1)
		}
	case fault && c.r.IntN(2) == 0:
		a.stop()
		c.actors = slices.Delete(c.actors, i, i+1)
	default:
		j := c.r.IntN(len(a.open))
		if fault {
			c.late = append(c.late, *a.open[j])
			a.open[j].Err = errLost
		} else {
			c.serve(a.open[j])
		}
		a.open = slices.Delete(a.open, j, j+1)
	}
}

// indexed is rule 1: the record has an entry, which lives at least as long.
func (c *race) indexed() {
	record := c.data[string(raceKey.raw())]
	if p, ok := Default.Position(record.Value); ok {
		entry, exist := c.index[string(Default.Entry(raceKey, p).raw())]
		if !exist || entry.Expire != 0 && (record.Expire == 0 || entry.Expire < record.Expire) {
			c.t.Errorf("the record %q until %d has the entry %q until %d", record.Value, record.Expire, entry.Value, entry.Expire)
		}
	}
}

// tidy expects the index that the library of Apache Pegasus would have written.
func (c *race) tidy() {
	var got, want []string
	for raw, kv := range c.index {
		got = append(got, fmt.Sprintf("%q %q %d", raw, kv.Value, kv.Expire))
	}
	record := c.data[string(raceKey.raw())]
	if p, ok := Default.Position(record.Value); ok {
		want = append(want, fmt.Sprintf("%q %q %d", Default.Entry(raceKey, p).raw(), record.Value, record.Expire))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("the index has %v, want %v", got, want)
	}
}

// TestWritersAndSearches has three writers move and delete one point while two others search, with
// their requests in any order. In every other run writers die, and their writes arrive late.
func TestWritersAndSearches(t *testing.T) {
	for seed := range uint64(600) {
		c := &race{tables: newTables(t), r: rand.New(rand.NewPCG(seed, 1)), faults: seed%2 == 1}
		still := Tables{Default, c.tables}
		c.must(still.Put(raceKey, []byte(raceValues[0]), 0))
		for range 3 {
			c.start(true, c.write)
		}
		c.start(false, c.search)
		c.start(false, c.search)
		for len(c.actors) > 0 {
			served := c.requests
			c.step()
			if c.requests == served && !t.Failed() {
				continue
			}
			c.indexed()
			for _, seen := range c.seen {
				seen[c.value()] = true
			}
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
		c.pass(releasedMarkTTL)
		if c.faults {
			c.pass(HoldTTL)
			c.indexed()
			for _, value := range raceValues[:4] {
				p, _ := Default.Position([]byte(value))
				c.must(still.RepairEntry(raceKey, Default.Entry(raceKey, p)))
			}
			c.pass(releasedMarkTTL)
		}
		c.tidy()
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// hunted is a store in which a point moves to and fro between the requests of a search.
type hunted struct {
	*tables
	ends   [2]Point
	before map[int]bool // the requests
	asked  int
	moves  int
}

func (h *hunted) move() {
	h.must((&Tables{Default, h.tables}).Put(raceKey, Default.Value(h.ends[h.moves%2]), 0))
	h.moves++
}

func (h *hunted) Do(requests []Request) {
	for i := range requests {
		if h.asked++; h.before[h.asked] {
			h.move()
		}
		h.serve(&requests[i])
	}
}

// TestNoPointSlipsAway is rule 3, with one and two moves at any moments of a search: in areas that
// are covered by parts of hash keys, and by ranges of them.
func TestNoPointSlipsAway(t *testing.T) {
	for _, degrees := range []float64{0.003, 1} {
		q := Query{Area: Area{Radius: degrees * 170_000}} // four cells meet at its center
		ends := [2]Point{{-degrees, -degrees}, {degrees, degrees}}
		requests := 1
		for first := 0; first <= requests; first++ {
			for second := first; second <= requests; second++ {
				for start := range 2 {
					h := &hunted{tables: newTables(t), ends: ends, before: map[int]bool{first: true, second: true}, moves: start}
					h.move()
					if results, err := (&Tables{Default, h}).Search(q); len(results) != 1 || err != nil {
						t.Fatalf("%v m, with moves before the requests %d and %d: %v, %v", q.Radius, first, second, results, err)
					}
					requests = h.asked
				}
			}
		}
	}
}
