// Package pubsub delivers Redis Pub/Sub messages and keyspace notifications across the cluster.
//
// A subscription exists only in the Hub of its connection's event loop, so it needs no agreement
// and outlives any fail-over. Messages come from the primary that executed the PUBLISH or the
// write, which has checked the publisher's permission. It sends them to every server (Cluster), on
// connections that keep their order, and never repeats them. A subscriber gets a message only if it
// may read the table that the message comes from.
package pubsub

import (
	"maps"
	"slices"
	"strconv"
	"sync/atomic"

	"pegasus/engine/redis"
	"pegasus/netcore/access"
)

// Kind is the kind of a subscription.
type Kind int32

// The kinds of subscriptions.
const (
	Channel Kind = iota
	Pattern
	ShardChannel
	kinds
)

// Request is the argument of REDIS_PUBSUB: events to deliver, or a query.
type Request struct {
	// Table is the table of the events. A query counts only the subscriptions made in this table,
	// or all if it is empty.
	Table string `thrift:"1"`
	// Allowed is the table's access.Table.Allowed.
	Allowed []string      `thrift:"2,opt"`
	Events  []redis.Event `thrift:"3,opt"`
	Query   *Query        `thrift:"4,opt"`
}

// Query asks for the number of subscribers of each of Names, or with List for the subscribed names
// that match Pattern.
type Query struct {
	Kind    Kind     `thrift:"1"`
	Names   []string `thrift:"2,opt"`
	List    bool     `thrift:"3"`
	Pattern string   `thrift:"4"`
}

// Result answers a Request.
type Result struct {
	// Counts has the number of receivers of each event, or of subscribers of each name. Missing
	// entries are 0.
	Counts []int64 `thrift:"1,opt"`
	// Names may contain duplicates.
	Names []string `thrift:"2,opt"`
	// Incomplete reports that a query exceeded maxSteps.
	Incomplete bool `thrift:"3,opt"`
}

// Add merges the result of another hub or server.
func (r *Result) Add(other *Result) {
	for i, n := range other.Counts {
		if i == len(r.Counts) {
			r.Counts = append(r.Counts, 0)
		}
		r.Counts[i] += n
	}
	r.Names = append(r.Names, other.Names...)
	r.Incomplete = r.Incomplete || other.Incomplete
}

// Count returns entry i of Counts.
func (r *Result) Count(i int) int64 {
	if i < len(r.Counts) {
		return r.Counts[i]
	}
	return 0
}

// Client is the connection of a subscriber. Its methods must not call the Hub.
type Client interface {
	MayRead(access.Table) bool
	// Deliver sends a message and reports whether the client took it. name is the subscription.
	Deliver(kind Kind, name string, channel, payload []byte) bool
	// Revoked is called when the client may no longer read the table in which it subscribed.
	Revoked()
	// OverBudget is called when its patterns took too long to match. Its subscriptions have ended.
	OverBudget()
}

// Subscriber holds the subscriptions of a connection.
type Subscriber struct {
	Client Client

	names [kinds]map[string]struct{}
	bytes int
}

// Limits of a connection's subscriptions.
const (
	// MaxBytes bounds their memory; each counts as its name and entryBytes.
	MaxBytes   = 64 << 20
	entryBytes = 256
	// MaxPatterns and MaxPatternBytes bound the time to match a message.
	MaxPatterns     = 10_000
	MaxPatternBytes = 1 << 10
)

// Count returns the number of subscriptions of a kind.
func (s *Subscriber) Count(kind Kind) int { return len(s.names[kind]) }

// Names returns the subscriptions of a kind, sorted.
func (s *Subscriber) Names(kind Kind) []string { return slices.Sorted(maps.Keys(s.names[kind])) }

// Fits reports whether the limits allow subscribing to all names.
func (s *Subscriber) Fits(kind Kind, names []string) bool {
	bytes, count := s.bytes, s.Count(kind)
	for _, name := range names {
		if kind == Pattern && len(name) > MaxPatternBytes {
			return false
		}
		if _, has := s.names[kind][name]; !has {
			bytes, count = bytes+entryBytes+len(name), count+1
		}
	}
	return bytes <= MaxBytes && (kind != Pattern || count <= MaxPatterns)
}

// Hub holds the subscriptions of an event loop. The zero value is ready.
type Hub struct {
	// Databases are the numbered tables, for the channels of keyspace notifications.
	Databases []string

	// subscribers maps each name to its subscribers and the tables in which they subscribed.
	subscribers [kinds]map[string]map[*Subscriber]string
	count       atomic.Int64
	found       []string // reused by the matchers
}

// Idle reports whether the hub has no subscriptions. It may be called from any goroutine.
func (h *Hub) Idle() bool { return h.count.Load() == 0 }

// Subscribe adds a subscription that is made while table is selected.
func (h *Hub) Subscribe(s *Subscriber, kind Kind, name, table string) {
	if _, has := s.names[kind][name]; has {
		return
	}
	if s.names[kind] == nil {
		s.names[kind] = map[string]struct{}{}
	}
	if h.subscribers[kind] == nil {
		h.subscribers[kind] = map[string]map[*Subscriber]string{}
	}
	if h.subscribers[kind][name] == nil {
		h.subscribers[kind][name] = map[*Subscriber]string{}
	}
	s.names[kind][name], h.subscribers[kind][name][s] = struct{}{}, table
	s.bytes += entryBytes + len(name)
	h.count.Add(1)
}

// Unsubscribe removes a subscription, if it exists.
func (h *Hub) Unsubscribe(s *Subscriber, kind Kind, name string) {
	if _, has := s.names[kind][name]; !has {
		return
	}
	delete(s.names[kind], name)
	if delete(h.subscribers[kind][name], s); len(h.subscribers[kind][name]) == 0 {
		delete(h.subscribers[kind], name)
	}
	s.bytes -= entryBytes + len(name)
	h.count.Add(-1)
}

// Remove removes all subscriptions of a subscriber.
func (h *Hub) Remove(s *Subscriber) {
	for kind := range kinds {
		for name := range s.names[kind] {
			h.Unsubscribe(s, kind, name)
		}
	}
}

// Handle delivers the events of a request, or answers its query. It does not modify the request.
func (h *Hub) Handle(r *Request) *Result {
	if r.Query != nil {
		return h.query(r.Query, r.Table)
	}
	table := access.Table{Name: r.Table, Allowed: r.Allowed}
	db := r.Table
	if i := slices.Index(h.Databases, r.Table); i >= 0 {
		db = strconv.Itoa(i)
	}
	result := &Result{Counts: make([]int64, len(r.Events))}
	patterns := matcher{hub: h, table: table, free: freeSteps, found: h.found}
	for i := range r.Events {
		e := &r.Events[i]
		channel, payload := e.Message(db)
		if e.Kind == redis.ShardPublished {
			result.Counts[i] = h.deliver(ShardChannel, string(channel), table, channel, payload)
			continue
		}
		result.Counts[i] = h.deliver(Channel, string(channel), table, channel, payload)
		for _, pattern := range patterns.matching(channel) {
			result.Counts[i] += h.deliver(Pattern, pattern, table, channel, payload)
		}
	}
	h.found = patterns.found
	return result
}

func (h *Hub) deliver(kind Kind, name string, from access.Table, channel, payload []byte) (receivers int64) {
	for s, table := range h.subscribers[kind][name] {
		switch {
		case !s.Client.MayRead(from):
			if table == from.Name {
				s.Client.Revoked()
			}
		case s.Client.Deliver(kind, name, channel, payload):
			receivers++
		}
	}
	return receivers
}

func (h *Hub) query(q *Query, table string) *Result {
	result := new(Result)
	if q.Kind < 0 || q.Kind >= kinds {
		return result
	}
	count := func(name string) (n int64) {
		for _, in := range h.subscribers[q.Kind][name] {
			if table == "" || in == table {
				n++
			}
		}
		return n
	}
	for _, name := range q.Names {
		result.Counts = append(result.Counts, count(name))
	}
	if q.List {
		pattern, steps := []byte(q.Pattern), maxSteps
		for name := range h.subscribers[q.Kind] {
			if count(name) > 0 && (q.Pattern == "*" || redis.MatchWithin(pattern, []byte(name), &steps)) {
				result.Names = append(result.Names, name)
			}
			if steps < 0 {
				return &Result{Incomplete: true}
			}
		}
	}
	return result
}
