// Package sentinel lets a replica server answer as a Redis Sentinel. Every server serves every key,
// so the "master" is merely the server to which clients are sent. It is pure: the server passes in
// observations and the time, and it knows neither connections nor tables.
//
// The master is the server that has been available for longest. Each server reports the start of
// its availability to the meta leader, which passes it on, so all servers agree without an
// election, and a server that returns does not get the clients back. Servers may disagree for a
// while without harm, so each also acts on its own leases, which need no meta leader.
//
// The same reports carry the addresses that the servers announce to all Redis clients (Directory).
package sentinel

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/readiness"
)

const (
	// distrust is how long a server is the second choice after it was missing, unless it reports
	// the interruption itself. It bounds the switches that a flapping link causes.
	distrust = time.Minute
	// maxListed bounds the other servers in a reply, because clients connect to all of them.
	maxListed = 8
)

// Server is a replica server with its announced Redis address.
type Server struct {
	Node proto.NodeID
	Host string
	Port int
	// Listener is the announced address of its Sentinel listener, if it has one.
	Listener proto.RedisAddress
}

// View is the result of an observation. It is never modified.
type View struct {
	Self proto.NodeID
	// Servers are the master and then its successors. It is empty if no master can be named.
	Servers []Server
	// Dedicated says that the view is that of the Sentinel listener, and not of the Redis port.
	Dedicated bool
}

// Master returns the server to which clients are sent. It lacks the Listener, so that a changed
// value means a switch. v may be nil.
func (v *View) Master() (Server, bool) {
	if v == nil || len(v.Servers) == 0 {
		return Server{}, false
	}
	master := v.Servers[0]
	master.Listener = proto.RedisAddress{}
	return master, true
}

// Contact is the state of the lease with another server.
type Contact uint8

// The states of a lease.
const (
	Unknown   Contact = iota // the server is not watched
	Answering                // it grants a lease
	Overdue                  // it grants no lease, but is not Silent yet
	Silent                   // it has not answered for a grace period, or its process is gone
)

// Observation is a server's knowledge at one moment.
type Observation struct {
	Now     int64 // monotonic, in nanoseconds
	Time    int64 // the cluster time in microseconds
	State   readiness.State
	Contact func(proto.NodeID) Contact
}

// candidate is a server that offers a Redis port.
type candidate struct {
	proto.PeerNode
	distrustedUntil int64
}

// tally counts the other servers by contact. Servers that the meta leader has reported dead count
// only if they answer.
type tally struct{ answering, overdue, silent int }

// outnumbered reports whether servers are missing and this server is not with a majority.
func (t tally) outnumbered() bool { return t.overdue+t.silent > t.answering }

// cutOff reports whether the silent servers may be enough to replace this one.
func (t tally) cutOff() bool { return t.silent > max(t.answering, 1) }

// Chooser chooses the master for one server. It is not safe for concurrent use.
type Chooser struct {
	// OldReleases says that the cluster may have servers of releases that make no offer.
	OldReleases bool

	grace, beacon time.Duration
	self          *candidate
	all           map[proto.NodeID]*candidate // including self
	ranked        []*candidate                // by seniority; nil after a change
	observed      int64
	contacts      tally // of the previous observation
	// witnessFrom is the time from which this server may blame the servers that are silent.
	witnessFrom int64
	view        *View
	scratch     []Server
}

// NewChooser returns the chooser of a server with an advertised native address. grace and beacon
// are those of the leases.
func NewChooser(self proto.NodeID, address proto.HostPort, offer proto.RedisOffer, grace, beacon time.Duration) *Chooser {
	own := &candidate{PeerNode: proto.PeerNode{Node: self, Address: address, Alive: true, Redis: &offer}}
	return &Chooser{grace: grace, beacon: beacon, self: own, all: map[proto.NodeID]*candidate{self: own}, view: &View{Self: self}}
}

// Offer returns the server's report to the meta leader.
func (c *Chooser) Offer() proto.RedisOffer { return *c.self.Redis }

// SetNodes applies the meta leader's list of servers. With complete, unlisted servers are removed.
func (c *Chooser) SetNodes(nodes []proto.PeerNode, complete bool) {
	if len(nodes) == 0 {
		return
	}
	before := c.all
	c.ranked = nil
	if complete {
		c.all = map[proto.NodeID]*candidate{c.self.Node: c.self}
	}
	for _, n := range nodes {
		old := before[n.Node]
		if old == c.self {
			if n.Draining && !old.Draining {
				old.Redis.Since = 0 // so that a drain that is called off moves no client again
			}
			old.Draining = n.Draining
			continue
		}
		next := &candidate{PeerNode: n}
		if old != nil && old.Incarnation == n.Incarnation {
			next.Redis = mergeOffers(n.Redis, old.Redis)
			if next.Redis.Since == old.Redis.Since {
				next.distrustedUntil = old.distrustedUntil
			}
		}
		if next.Redis == nil && c.OldReleases {
			next.Redis = c.assumedOffer(n.Address)
		}
		c.all[n.Node] = next
		if next.Redis == nil || !n.Address.IsValid() {
			delete(c.all, n.Node)
		}
	}
}

// Observe chooses the master. It is to be called every readiness.Period and after SetNodes. It
// returns the same pointer for as long as nothing changes.
func (c *Chooser) Observe(o Observation) *View {
	var contacts tally
	for _, s := range c.all {
		switch contact := o.Contact(s.Node); {
		case contact == Answering:
			contacts.answering++
		case contact == Overdue && s.Alive:
			contacts.overdue++
		case contact == Silent && s.Alive:
			contacts.silent++
		}
	}
	if contacts.outnumbered() {
		// The fault may be this server's own, and its links will return one at a time.
		c.witnessFrom = o.Now + int64(c.grace)
	}
	c.updateOffer(o, contacts)
	c.scratch = c.scratch[:0]
	if o.State != readiness.Joining && o.State != readiness.Isolated {
		c.list(o, contacts.answering > 0 && o.Now >= c.witnessFrom)
	}
	if !slices.Equal(c.scratch, c.view.Servers) {
		c.view = &View{Self: c.self.Node, Servers: slices.Clone(c.scratch)}
	}
	return c.view
}

// updateOffer makes this server the most junior after any interruption for which the others may
// have replaced it.
func (c *Chooser) updateOffer(o Observation, contacts tally) {
	// The others count the grace from the last answer, which may precede a pause by a beacon.
	paused := time.Duration(o.Now-c.observed) > max(c.grace-c.beacon, 2*readiness.Period)
	// If the silent servers were reported dead instead, this server was on the surviving side.
	rejoined := c.contacts.cutOff() && contacts.answering > c.contacts.answering
	c.observed, c.contacts = o.Now, contacts
	switch own := c.self.Redis; {
	case o.State != readiness.Ready:
		own.Since = 0
	case own.Since == 0 || paused || rejoined:
		since := o.Time
		for _, s := range c.all {
			since = max(since, s.Redis.Since+1) // whatever the clock says
		}
		own.Since, c.ranked = since, nil
	}
}

// list fills scratch with the most senior servers of the best grade that any server has.
func (c *Chooser) list(o Observation, witnessed bool) {
	if c.ranked == nil {
		c.ranked = slices.SortedFunc(maps.Values(c.all), func(a, b *candidate) int {
			return cmp.Or(cmp.Compare(a.Redis.Since, b.Redis.Since), slices.Compare(a.Node[:], b.Node[:]))
		})
	}
	best := draining
	for _, s := range c.ranked {
		contact := o.Contact(s.Node)
		if s.missing(contact, witnessed) {
			s.distrustedUntil = o.Now + int64(distrust)
		}
		g := s.grade(o.Now, contact, witnessed)
		if g < best {
			best, c.scratch = g, c.scratch[:0]
		}
		if g == best && len(c.scratch) <= maxListed {
			c.scratch = append(c.scratch, s.server())
		}
	}
}

// grade says how well a server is suited as the master; lower is better.
type grade uint8

const (
	available grade = iota
	distrusted
	draining
	unavailable
)

// missing reports whether this server or the meta leader takes a server for dead. A server that
// has lost only the meta leader still serves.
func (s *candidate) missing(contact Contact, witnessed bool) bool {
	return contact == Silent && witnessed || !s.Alive && contact != Answering
}

func (s *candidate) grade(now int64, contact Contact, witnessed bool) grade {
	switch {
	case s.Redis.Since == 0, s.missing(contact, witnessed):
		return unavailable
	case s.Draining:
		return draining
	case now < s.distrustedUntil:
		return distrusted
	}
	return available
}
