package txnsim

import (
	"slices"
	"testing"
)

// historyBuilder builds a history of two keys, whose empty lists are the versions x and y.
type historyBuilder struct{ *history }

const x, y int32 = 0, 1

// start begins an operation that reads some keys and appends to others.
func (s historyBuilder) start(reads []int32, appends ...int32) *op {
	o := op{reads: reads}
	for _, key := range appends {
		o.changes = append(o.changes, change{key: key})
	}
	return s.begin(o)
}

func (s historyBuilder) ack(o *op, seen ...int32) *op {
	s.end(o, reply{outcome: succeeded, seen: seen})
	return o
}

func TestCheckersFindAnomalies(t *testing.T) {
	both := []int32{x, y}
	for _, c := range []struct {
		name  string
		want  []string
		final func(s historyBuilder) []int32
	}{
		{"sound", nil, func(s historyBuilder) []int32 {
			w, r := s.start(nil, x, y), s.start(both)
			s.ack(w)
			s.ack(r, x, y)
			return []int32{s.extend(x, w, 0), s.extend(y, w, 0)}
		}},
		{"stale read", []string{"serial"}, func(s historyBuilder) []int32 {
			w := s.ack(s.start(nil, x))
			s.ack(s.start([]int32{x}), x)
			return []int32{s.extend(x, w, 0), y}
		}},
		{"write skew", []string{"serial"}, func(s historyBuilder) []int32 {
			a, b := s.start(both, x), s.start(both, y)
			return []int32{s.extend(x, s.ack(a, x, y), 0), s.extend(y, s.ack(b, x, y), 0)}
		}},
		{"opposite orders", []string{"serial"}, func(s historyBuilder) []int32 {
			a, b := s.start(nil, x, y), s.start(nil, x, y)
			return []int32{s.extend(s.extend(x, a, 0), b, 0), s.extend(s.extend(y, b, 0), a, 0)}
		}},
		{"aborted read", []string{"serial"}, func(s historyBuilder) []int32 {
			s.ack(s.start([]int32{x}), s.extend(x, s.start(nil, x), 0))
			return both
		}},
		{"torn audit", []string{"bank", "serial"}, func(s historyBuilder) []int32 {
			w := s.start(nil, x, y)
			final := []int32{s.extend(x, w, -1), s.extend(y, w, 1)}
			s.ack(s.start(both), final[x], y)
			return final
		}},
		{"lost append", []string{"once"}, func(s historyBuilder) []int32 {
			s.ack(s.start(nil, x))
			return both
		}},
		{"half of an unknown outcome", []string{"once"}, func(s historyBuilder) []int32 {
			return []int32{s.extend(x, s.start(nil, x, y), 0), y}
		}},
		{"repeated append", []string{"once"}, func(s historyBuilder) []int32 {
			w := s.ack(s.start(nil, x))
			return []int32{s.extend(s.extend(x, w, 0), w, 0), y}
		}},
		{"effect of a failure", []string{"once"}, func(s historyBuilder) []int32 {
			w := s.start(nil, x)
			s.end(w, reply{outcome: refused})
			return []int32{s.extend(x, w, 0), y}
		}},
		{"write after an expiry", []string{"serial"}, func(s historyBuilder) []int32 {
			w, r := s.start(nil, x), s.start([]int32{x})
			s.ack(r, x).epoch, s.ack(w).epoch = 2, 1
			return []int32{s.extend(x, w, 0), y}
		}},
		{"overtaking", []string{"order"}, func(s historyBuilder) []int32 {
			a, b := s.start(nil, y), s.start(nil, x)
			b.predecessor = a
			return []int32{s.extend(x, b, 0), s.extend(y, a, 0)}
		}},
	} {
		var got []string
		s := historyBuilder{newHistory(2)}
		s.check(c.final(s), func(checker, _ string, _ ...any) { got = append(got, checker) })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: found by %v, want %v", c.name, got, c.want)
		}
	}
}
