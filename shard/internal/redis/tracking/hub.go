package tracking

import (
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/routes"
)

const (
	// patience is how long a connection waits for the sessions of its table before it reads anyway.
	patience = time.Second
	// maxTables is the number of tables in which a connection is tracked at a time.
	maxTables = 64
)

// Loop is the event loop of a Hub.
type Loop interface {
	Now() int64
	After(d time.Duration, fn func())
	// Call sends a request to a primary. It calls done at most once, with nil after a failure.
	Call(address string, g proto.GPID, r *Request, done func(*Response))
}

// Hub holds the subscriptions of an event loop. The zero value is ready once Loop is set.
type Hub struct {
	Loop          Loop
	subscriptions map[string]*subscription // by table
}

// Cache is the receiver of a connection's invalidations. Its methods are never called during a
// method of Client, and must not call one.
type Cache interface {
	MayRead(access.Table) bool
	// Invalidate may keep the keys, but must not modify them.
	Invalidate(keys []string)
	Flush()
}

// Client is a connection that has tracking on.
type Client struct {
	Hub   *Hub
	Cache Cache
	ID    int64
	// NoLoop suppresses the invalidations that the connection's own writes cause.
	NoLoop bool

	prefixes prefixes
	members  []*member // oldest first
}

// member is a Client in a subscription.
type member struct {
	*Client
	of *subscription
	// version is that of the subscription's prefixes from which on they include the client's.
	version int64
	since   int64 // when it joined or got more prefixes
	// relies says that the cache may hold keys of the table, and exposed that some of them may not be
	// tracked.
	relies, exposed bool
}

// Prefixes returns the prefixes in order. Only a client in broadcasting mode has any.
func (c *Client) Prefixes() []string { return c.prefixes }

func (c *Client) broadcasts() bool { return len(c.prefixes) > 0 }

// AddPrefixes makes the client hear of all keys with these prefixes, in all its tables.
func (c *Client) AddPrefixes(more []string) {
	for _, m := range c.members {
		m.of.removePrefixes(m)
	}
	c.prefixes = newPrefixes(slices.Concat(c.prefixes, more))
	for _, m := range c.members {
		m.of.addPrefixes(m)
	}
}

func (c *Client) memberOf(table *routes.Table) *member {
	for _, m := range c.members {
		if m.of.table.Name == table.Name {
			return m
		}
	}
	return nil
}

// join returns the client's membership for a table, which it begins if necessary.
func (c *Client) join(table *routes.Table) *member {
	if m := c.memberOf(table); m != nil {
		return m
	}
	h := c.Hub
	if len(c.members) == maxTables {
		c.members[0].of.remove(c.members[0])
		c.members = slices.Delete(c.members, 0, 1)
		h.Loop.After(0, c.Cache.Flush)
	}
	s := h.subscriptions[table.Name]
	if s == nil {
		if h.subscriptions == nil {
			h.subscriptions = map[string]*subscription{}
		}
		s = newSubscription(h, table, rand.Int64()|1)
		h.subscriptions[table.Name] = s
	}
	m := &member{Client: c, of: s}
	c.members = append(c.members, m)
	s.add(m)
	return m
}

// Waits subscribes to a table, and reports whether the connection should wait before it relies on
// that. It may do so at once, but its cache is then flushed.
func (c *Client) Waits(table *routes.Table) bool {
	c.join(table)
	now := c.Hub.Loop.Now()
	return slices.ContainsFunc(c.members, func(m *member) bool {
		return now-m.since < int64(patience) && !m.covered()
	})
}

// Rely says that the cache may hold keys of a table from now on.
func (c *Client) Rely(table *routes.Table) { c.join(table).rely() }

// Tracker returns the identity of the connection for a request to a table. reads says that the
// keys which the request reads may be cached.
func (c *Client) Tracker(table *routes.Table, reads bool) proto.Tracker {
	if reads {
		c.Rely(table)
	}
	m := c.memberOf(table)
	if m == nil {
		return proto.Tracker{}
	}
	return proto.Tracker{Subscription: m.of.id, Client: c.ID, Reads: reads && !c.broadcasts()}
}

// Close leaves all subscriptions.
func (c *Client) Close() {
	for _, m := range c.members {
		m.of.remove(m)
	}
	c.members = nil
}

// covered reports whether every primary of the table reports to the member.
func (m *member) covered() bool { return m.of.confirmed >= m.version }

func (m *member) rely() {
	m.relies = true
	if !m.covered() {
		m.exposed, m.of.exposed = true, true
	}
}

// flush empties the cache if it may hold keys of the table. A broadcasting client may fill it again
// through other connections.
func (m *member) flush() {
	if !m.relies {
		return
	}
	m.Cache.Flush()
	m.relies, m.exposed = false, false
	if m.broadcasts() {
		m.rely()
	}
}

// invalidate passes keys on, unless the client may no longer learn their names.
func (m *member) invalidate(acl access.Table, keys []string) {
	if !m.Cache.MayRead(acl) {
		m.flush()
		m.relies = false
		return
	}
	m.Cache.Invalidate(keys)
	if m.broadcasts() {
		m.rely()
	}
}
