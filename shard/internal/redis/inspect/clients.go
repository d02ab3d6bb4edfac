package inspect

import (
	"maps"
	"slices"
	"time"
)

// Client is a connection to the Redis port. Its methods are called on its loop.
type Client interface {
	State() ClientState
	// Describe returns its line of CLIENT LIST.
	Describe() string
	Kill()
	// Unblock ends its blocking command, and reports whether it has one.
	Unblock(withError bool) bool
}

// ClientState has the properties by which clients are selected and counted.
type ClientState struct {
	Address, LocalAddress         string
	User                          string // "" without a login
	Opened                        time.Time
	Subscribed, Blocked, Tracking bool
}

// ClientFilter selects the clients that meet all of its conditions. The zero value selects all.
type ClientFilter struct {
	IDs          []int64 `thrift:"1,opt"`
	Address      *string `thrift:"2,opt"`
	LocalAddress *string `thrift:"3,opt"`
	User         *string `thrift:"4,opt"`
	// Type is "", "normal", "pubsub", or a type that no client has.
	Type          string `thrift:"5"`
	MinAgeSeconds int64  `thrift:"6"`
	Blocked       bool   `thrift:"7"` // only those in a blocking command
}

// Unblock is a CLIENT UNBLOCK.
type Unblock struct {
	ID        int64 `thrift:"1"`
	WithError bool  `thrift:"2"`
}

func (f *ClientFilter) matches(s *ClientState) bool {
	is := func(wanted *string, value string) bool { return wanted == nil || *wanted == value }
	kind := "normal"
	if s.Subscribed {
		kind = "pubsub"
	}
	return is(f.Address, s.Address) && is(f.LocalAddress, s.LocalAddress) && is(f.User, s.User) && (s.Blocked || !f.Blocked) &&
		(f.Type == "" || f.Type == kind) && (f.MinAgeSeconds == 0 || time.Since(s.Opened).Seconds() >= float64(f.MinAgeSeconds))
}

// ListedClient is a client that matches a filter.
type ListedClient struct {
	ID      int64  `thrift:"1"`
	Address string `thrift:"2"`
	User    string `thrift:"3"`
	Line    string `thrift:"4"`
}

// Open adds a client.
func (l *Loop) Open(id int64, c Client) {
	l.clients[id] = c
	l.connections++
}

// Close removes a client.
func (l *Loop) Close(id int64) { delete(l.clients, id) }

func (l *Loop) list(f *ClientFilter) (found []ListedClient) {
	ids := slices.Values(f.IDs)
	if len(f.IDs) == 0 {
		ids = maps.Keys(l.clients)
	}
	for id := range ids {
		if c := l.clients[id]; c != nil {
			if s := c.State(); f.matches(&s) {
				found = append(found, ListedClient{ID: id, Address: s.Address, User: s.User, Line: c.Describe()})
			}
		}
	}
	return found
}

func (l *Loop) kill(ids []int64) (killed int64) {
	for _, id := range ids {
		if c := l.clients[id]; c != nil {
			l.Close(id) // it may take a moment to disconnect
			c.Kill()
			killed++
		}
	}
	return killed
}
