package pubsub

import (
	"maps"
	"slices"

	"pegasus/engine/redis"
	"pegasus/netcore/access"
)

// Limits of pattern matching, in the steps of redis.MatchCounting. One pattern against one channel
// cannot be interrupted, and costs at most about a million.
const (
	// maxSteps bounds a query.
	maxSteps = 16 << 20
	// freeSteps are spent on a message before it matters whose patterns they are.
	freeSteps = 1 << 20
	// visitSteps is the cost of a pattern that fails at its first byte.
	visitSteps = 8
)

// match reports whether a name matches a pattern, and the cost.
func match(pattern string, name []byte) (matches bool, cost int) {
	matches, cost = redis.MatchCounting([]byte(pattern), name)
	return matches, visitSteps + cost
}

// matcher finds the patterns that match one message.
type matcher struct {
	patterns []string // those that have yet to be tried
	used     int
}

// next tries the next pattern.
func (m *matcher) next(h *Hub, table access.Table, channel []byte, steps *int) (pattern string, matches bool) {
	pattern, m.patterns = m.patterns[0], m.patterns[1:]
	if m.used > freeSteps {
		subscribers := h.subscribers[Pattern][pattern].list()
		*steps -= visitSteps * (1 + len(subscribers))
		// Patterns of other tenants must not slow a table down.
		if !slices.ContainsFunc(subscribers, func(s *Subscriber) bool { return s.Client.MayRead(table) }) {
			return pattern, false
		}
	}
	matches, cost := match(pattern, channel)
	m.used, *steps = m.used+cost, *steps-cost
	return pattern, matches
}

// search answers a query.
type search struct {
	query *Query
	table string

	begun bool
	names []string // those that have yet to be looked at
	used  int
}

func (s *search) advance(h *Hub, result *Result, steps *int) progress {
	q := s.query
	if q.Kind < 0 || q.Kind >= kinds {
		return finished
	}
	if !s.begun && *steps > 0 {
		s.begun, s.names = true, q.Names
		if q.List {
			s.names = slices.Collect(maps.Keys(h.subscribers[q.Kind]))
			*steps -= visitSteps * len(s.names)
		}
	}
	for ; len(s.names) > 0 && *steps > 0; s.names = s.names[1:] {
		name := s.names[0]
		count := s.count(h, name, steps)
		if !q.List {
			result.Counts = append(result.Counts, count)
		} else if count > 0 {
			matches, cost := match(q.Pattern, []byte(name))
			if s.used, *steps = s.used+cost-visitSteps, *steps-cost; s.used > maxSteps {
				*result = Result{Incomplete: true}
				return finished
			}
			if matches || q.Pattern == "*" { // the name may be empty
				result.Names = append(result.Names, name)
			}
		}
	}
	if !s.begun || len(s.names) > 0 {
		return unfinished
	}
	return finished
}

// count returns the number of subscribers of a name that the query may see.
func (s *search) count(h *Hub, name string, steps *int) (n int64) {
	subscribers := h.subscribers[s.query.Kind][name].list()
	*steps -= visitSteps*(1+len(subscribers)) + len(name)/bytesPerStep
	for _, subscriber := range subscribers {
		if s.table == "" || subscriber.names[s.query.Kind][name] == s.table {
			n++
		}
	}
	return n
}
