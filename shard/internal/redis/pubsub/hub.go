// Package pubsub delivers Redis Pub/Sub messages and keyspace notifications across the cluster.
//
// A subscription exists only in the Hub of its connection's event loop, so it needs no agreement
// and outlives any fail-over. Messages come from the primary that executed the PUBLISH or the
// write, which has checked the publisher's permission. It sends them to every server (Cluster), on
// connections that keep their order, and never repeats them. A subscriber gets a message only if it
// may read the table that the message comes from. A hub does its work in slices (scheduler.go).
package pubsub

import (
	"maps"
	"slices"
	"sync/atomic"

	"pegasus/engine/redis"
	"pegasus/netcore/access"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/databases"
	"pegasus/shard/internal/redis/inspect"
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

// Request is the argument of REDIS_PUBSUB: events to deliver, a query, or an inquiry.
type Request struct {
	// Table is the table of the events. A query counts only the subscriptions made in this table,
	// or all if it is empty.
	Table string `thrift:"1"`
	// Allowed is the table's access.Table.Allowed.
	Allowed []string      `thrift:"2,opt"`
	Events  []redis.Event `thrift:"3,opt"`
	Query   *Query        `thrift:"4,opt"`
	// App is the ID of the table, which is charged for the time; 0 if it is unknown.
	App int32 `thrift:"5,opt"`
	// Numbered is the table's proto.EnvRedisNumbered.
	Numbered bool `thrift:"20,opt"`
	// Inquiry asks the loops about other matters than subscriptions, so no hub gets it. Its Table
	// is Inquiries.
	Inquiry *inspect.Query `thrift:"21,opt"`
	// Original is the table's access.Table.Original.
	Original string `thrift:"22,opt"`
}

// size estimates the memory of a request.
func (r *Request) size() int {
	const overhead, each = 512, 96
	bytes := overhead
	for i := range r.Events {
		bytes += each + len(r.Events[i].Name) + len(r.Events[i].Text)
	}
	if r.Query != nil {
		for _, name := range r.Query.Names {
			bytes += each + len(name)
		}
	}
	return bytes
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
	// Incomplete reports that a query exceeded maxSteps, or that the request was dropped.
	Incomplete bool `thrift:"3,opt"`
	// Behind reports that many further requests of the table wait; see Cluster.Congested.
	Behind bool `thrift:"4,opt"`
	// Reports answer an inquiry.
	Reports []inspect.Report `thrift:"20,opt"`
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
	r.Reports = append(r.Reports, other.Reports...)
	r.Incomplete = r.Incomplete || other.Incomplete
	r.Behind = r.Behind || other.Behind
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
	// Ready reports whether a message of a size should be sent now, and not after a short wait.
	Ready(size int) bool
	// Deliver sends a message and reports whether the client took it. name is the subscription.
	Deliver(kind Kind, name string, channel, payload []byte) bool
	// Revoked is called when the client may no longer read the table in which it subscribed.
	Revoked()
}

// Subscriber holds the subscriptions of a connection.
type Subscriber struct {
	Client Client
	Memory membudget.Account

	names [kinds]map[string]string // with the table in which each was subscribed to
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

// Has reports whether a subscription exists.
func (s *Subscriber) Has(kind Kind, name string) bool {
	_, has := s.names[kind][name]
	return has
}

// Names returns the subscriptions of a kind, sorted.
func (s *Subscriber) Names(kind Kind) []string { return slices.Sorted(maps.Keys(s.names[kind])) }

// Fits reports whether the limits allow subscribing to all names.
func (s *Subscriber) Fits(kind Kind, names []string) bool {
	if kind == Pattern && slices.ContainsFunc(names, func(name string) bool { return len(name) > MaxPatternBytes }) {
		return false
	}
	bytes, count := s.with(kind, names)
	return bytes <= MaxBytes && (kind != Pattern || count <= MaxPatterns)
}

// with returns the size of all subscriptions, and the number of a kind, after subscribing to names.
func (s *Subscriber) with(kind Kind, names []string) (bytes, count int) {
	bytes, count = s.bytes, s.Count(kind)
	for _, name := range names {
		if _, has := s.names[kind][name]; !has {
			bytes, count = bytes+entryBytes+len(name), count+1
		}
	}
	return bytes, count
}

// Reserve reserves the memory for subscribing to all names, and reports whether it was available.
// Settle must follow.
func (s *Subscriber) Reserve(kind Kind, names []string) bool {
	bytes, _ := s.with(kind, names)
	return s.Memory.Resize(bytes)
}

// Settle releases the memory that the subscriptions do not use.
func (s *Subscriber) Settle() { s.Memory.Resize(s.bytes) }

// subscribers are those of one name.
type subscribers struct {
	set    map[*Subscriber]struct{}
	listed []*Subscriber // nil after a change
}

// list returns the subscribers in a slice that is never modified. s may be nil.
func (s *subscribers) list() []*Subscriber {
	if s == nil {
		return nil
	}
	if s.listed == nil {
		s.listed = slices.Collect(maps.Keys(s.set))
	}
	return s.listed
}

// Hub holds the subscriptions of an event loop. The zero value is ready once Loop is set.
type Hub struct {
	Loop      Loop
	Memory    *membudget.Budget          // nil means no limit
	Databases func() databases.Numbering // the list in force; the first subscriber sets it

	subscribers [kinds]map[string]*subscribers
	patterns    []string // nil after a change
	count       atomic.Int64
	scheduler
}

// Idle reports whether the hub has no subscriptions. It may be called from any goroutine.
func (h *Hub) Idle() bool { return h.count.Load() == 0 }

// patternList returns all patterns in a slice that is never modified.
func (h *Hub) patternList(steps *int) []string {
	if h.patterns == nil && len(h.subscribers[Pattern]) > 0 {
		h.patterns = slices.Collect(maps.Keys(h.subscribers[Pattern]))
		*steps -= visitSteps * len(h.patterns)
	}
	return h.patterns
}

// Subscribe adds a subscription that is made while table is selected.
func (h *Hub) Subscribe(s *Subscriber, kind Kind, name, table string) {
	if _, has := s.names[kind][name]; has {
		return
	}
	if s.names[kind] == nil {
		s.names[kind] = map[string]string{}
	}
	if h.subscribers[kind] == nil {
		h.subscribers[kind] = map[string]*subscribers{}
	}
	of := h.subscribers[kind][name]
	if of == nil {
		of = &subscribers{set: map[*Subscriber]struct{}{}}
		h.subscribers[kind][name] = of
		if kind == Pattern {
			h.patterns = nil
		}
	}
	s.names[kind][name], of.set[s], of.listed = table, struct{}{}, nil
	s.bytes += entryBytes + len(name)
	h.count.Add(1)
}

// Unsubscribe removes a subscription, if it exists.
func (h *Hub) Unsubscribe(s *Subscriber, kind Kind, name string) {
	if _, has := s.names[kind][name]; !has {
		return
	}
	delete(s.names[kind], name)
	of := h.subscribers[kind][name]
	of.listed = nil
	delete(of.set, s)
	if len(of.set) == 0 {
		delete(h.subscribers[kind], name)
		if kind == Pattern {
			h.patterns = nil
		}
	}
	s.bytes -= entryBytes + len(name)
	s.Settle()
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
