package geoindex

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func names(results []Result) (all []string) {
	for _, r := range results {
		all = append(all, string(r.Hash))
	}
	return all
}

// TestSearch compares searches of all sizes with a brute-force scan: at the poles, the date line
// and a cube corner, with other levels, and with an outdated partition count after a split.
func TestSearch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	length := func() float64 { return math.Pow(10, 7.5*r.Float64()) }
	somewhere := func() Point {
		p, off := []Point{{40, 116}, {90, 0}, {-90, 0}, {10, 180}, {35.26, 45}, {0, 0}}[r.IntN(6)], length()/1e5
		return Point{max(-90, min(90, p.Lat+off*r.NormFloat64())), math.Remainder(p.Lng+off*r.NormFloat64(), 360)}
	}
	found := 0
	for _, layout := range []Layout{Default, {1, 0, 1}, {29, 3, 0}} {
		m := newTables(t)
		m.partitions = []int{4, 16, 8}[layout.Level%3]
		tables := Tables{layout, m}
		var all []Result
		for i := range 300 {
			k, value := Key{Hash: fmt.Appendf(nil, "p%d", i)}, layout.Value(somewhere())
			m.must(tables.Put(k, value, 0))
			p, _ := layout.Position(value)
			all = append(all, Result{Key: k, Point: p})
		}
		for range 300 {
			q := Query{Area{somewhere(), length(), r.IntN(2) == 0, length(), length()}, Order(r.IntN(3)), r.IntN(2) * r.IntN(9)}
			var want []Result
			for _, p := range all {
				var inside bool
				if p.Distance, inside = Earth.Inside(&q.Area, p.Point); inside {
					want = append(want, p)
				}
			}
			q.Order.Sort(want)
			m.requests = 0
			got, err := tables.Search(q)
			m.must(err)
			n := len(want)
			if q.Count > 0 {
				n = min(n, q.Count)
			}
			ok := slices.Equal(names(got), names(want[:n]))
			if q.Order == Unordered {
				some := slices.Compact(slices.Sorted(slices.Values(names(got))))
				ok = len(got) == n && len(some) == n && !slices.ContainsFunc(some, func(s string) bool { return !slices.Contains(names(want), s) })
			}
			if !ok {
				t.Fatalf("%v, %+v:\n got %v\nwant %v", layout, q, names(got), names(want))
			}
			found += n
			if m.requests > 1000 {
				t.Errorf("%v, %+v takes %d requests", layout, q, m.requests)
			}
		}
	}
	if found < 10_000 {
		t.Errorf("all searches together have found %d points only", found)
	}
}

// slow is a store whose clock runs fast.
type slow struct{ *tables }

func (s slow) Do(requests []Request) {
	s.pass(SearchTimeout)
	s.tables.Do(requests)
}

func TestLimitsOfASearch(t *testing.T) {
	m := newTables(t)
	tables := Tables{Default, m}
	here := Query{Area: Area{Center: Point{2, 1}, Radius: 10}}
	for _, q := range []Query{{Area: Area{Center: Point{Lat: 91}}}, {Area: Area{Radius: -1}}, {Area: Area{Width: math.NaN()}}, {Count: -1}} {
		if _, err := tables.Search(q); err == nil {
			t.Errorf("%+v is taken", q)
		}
	}
	if _, err := (&Tables{Default, slow{m}}).Search(here); !errors.Is(err, ErrSlow) {
		t.Errorf("a slow search: %v", err)
	}
	value := []byte("||||1|2|" + strings.Repeat("x", 1<<20))
	for i := range MaxBytes>>20 + 1 {
		m.must(tables.Put(Key{Hash: []byte{byte(i)}}, value, 0))
	}
	if _, err := tables.Search(here); !errors.Is(err, ErrTooMany) {
		t.Errorf("too many bytes: %v", err)
	}
	here.Count = 3
	if got, err := tables.Search(here); err != nil || len(got) != 3 {
		t.Errorf("some of them: %d, %v", len(got), err)
	}
}
