package pubsub

import (
	"pegasus/engine/redis"
	"pegasus/netcore/access"
)

// Budgets of pattern matching on an event loop, in the steps of redis.MatchWithin.
const (
	// maxSteps bounds a query, and the patterns of one subscriber against the events of one request.
	maxSteps = 16 << 20
	// freeSteps are not charged to subscribers, so that ordinary requests need no accounting.
	freeSteps = 1 << 20
	// visitSteps is the cost of a pattern that fails at its first byte.
	visitSteps = 8
)

// matcher finds the patterns that match the events of one request. That costs the product of their
// numbers and lengths, so it disconnects a subscriber that exceeds maxSteps.
type matcher struct {
	hub   *Hub
	table access.Table
	free  int
	found []string

	// Set when the free steps are used up. Subscribers that the table does not concern are left out,
	// so that a publisher cannot have other tenants disconnected.
	patterns map[string][]*Subscriber
	spent    map[*Subscriber]int
}

// matching returns the patterns that match a channel. The result is valid until the next call.
func (m *matcher) matching(channel []byte) []string {
	if m.patterns == nil {
		if m.matchFree(channel) {
			return m.found
		}
		m.startAccounting()
	}
	m.found = m.found[:0]
	for pattern, subscribers := range m.patterns {
		budget := -1 // the largest that one of its subscribers has left
		for _, s := range subscribers {
			budget = max(budget, maxSteps-m.spent[s])
		}
		if budget < 0 {
			delete(m.patterns, pattern)
			continue
		}
		left := budget
		m.try(pattern, channel, &left)
		for _, s := range subscribers {
			m.charge(s, budget-left)
		}
	}
	return m.found
}

// matchFree tries all patterns, and reports whether the free steps were enough.
func (m *matcher) matchFree(channel []byte) bool {
	m.found = m.found[:0]
	for pattern := range m.hub.subscribers[Pattern] {
		if m.try(pattern, channel, &m.free); m.free < 0 {
			return false
		}
	}
	return true
}

func (m *matcher) try(pattern string, channel []byte, steps *int) {
	if *steps -= visitSteps; redis.MatchWithin([]byte(pattern), channel, steps) {
		m.found = append(m.found, pattern)
	}
}

func (m *matcher) startAccounting() {
	m.patterns, m.spent = map[string][]*Subscriber{}, map[*Subscriber]int{}
	for pattern, subscribers := range m.hub.subscribers[Pattern] {
		for s, table := range subscribers {
			if table == m.table.Name || s.Client.MayRead(m.table) {
				m.patterns[pattern] = append(m.patterns[pattern], s)
			}
		}
	}
}

func (m *matcher) withinBudget(s *Subscriber) bool { return m.spent[s] <= maxSteps }

func (m *matcher) charge(s *Subscriber, steps int) {
	if !m.withinBudget(s) {
		return
	}
	if m.spent[s] += steps; !m.withinBudget(s) {
		m.hub.Remove(s)
		s.Client.OverBudget()
	}
}
