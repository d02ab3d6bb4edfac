package tracking

import (
	"maps"
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/routes"
)

const (
	// linger is how long a subscription outlives its last member, so that short connections share it.
	linger = 2 * time.Second
	// flushInterval is the time between the flushes of a cache while a session is missing.
	flushInterval = time.Second
	// routesPause replaces Interval while a new subscription waits for the routes of its table.
	routesPause = 5 * time.Millisecond
	// maxPrefixBytes bounds the prefixes of a subscription. With more it asks for all keys.
	maxPrefixBytes = 256 << 10
	// maxMatches bounds the work for an answer, as keys times broadcasting members. Beyond it their
	// caches are flushed.
	maxMatches = 1 << 20
	// unconfirmed is subscription.confirmed while a session is missing.
	unconfirmed = -1
)

// subscription keeps the sessions of a loop at the primaries of a table.
type subscription struct {
	hub   *Hub
	table *routes.Table
	id    int64

	members      map[int64]*member
	broadcasting map[*member]struct{}
	usedAt       int64 // when it was created or a member left
	exposed      bool  // a member may be
	flushedAt    int64 // when the exposed members were last flushed

	wanted   map[string]int // the number of members with each prefix
	prefixes prefixes       // as of the latest look
	version  int64          // of wanted
	sent     int64          // the version of prefixes

	routes *route.Map
	known  bool    // the table has routes, or does not exist
	links  []*link // by partition; nil for the unfinished half of a split
	// confirmed is the version of the prefixes that all sessions have, or unconfirmed.
	confirmed int64
	soon      bool // an extra look is scheduled
	barriers  barriers
}

// link is the subscription's side of a session. It is replaced, not reused, so that late answers
// are recognized.
type link struct {
	g          proto.GPID
	address    string
	partitions int32

	session  int64 // 0 until it is open
	received int64
	askedAt  int64 // when the unanswered Open or Poll was sent
	version  int64 // of the prefixes that the primary has confirmed
	updating bool
	failed   bool
}

func newSubscription(h *Hub, table *routes.Table, id int64) *subscription {
	s := &subscription{
		hub: h, table: table, id: id, confirmed: unconfirmed, usedAt: h.Loop.Now(), flushedAt: h.Loop.Now(),
		members: map[int64]*member{}, broadcasting: map[*member]struct{}{}, wanted: map[string]int{},
	}
	h.Loop.After(0, s.tick)
	return s
}

func (s *subscription) add(m *member) {
	s.members[m.ID] = m
	s.addPrefixes(m)
}

func (s *subscription) remove(m *member) {
	delete(s.members, m.ID)
	s.removePrefixes(m)
	s.usedAt = s.hub.Loop.Now()
}

func (s *subscription) addPrefixes(m *member) {
	m.since = s.hub.Loop.Now()
	if !m.broadcasts() {
		return
	}
	s.broadcasting[m] = struct{}{}
	for _, prefix := range m.prefixes {
		if s.wanted[prefix]++; s.wanted[prefix] == 1 {
			s.version++
		}
	}
	m.version = s.version
	if s.version != s.sent && !s.soon {
		s.soon = true
		s.hub.Loop.After(0, s.look)
	}
}

func (s *subscription) removePrefixes(m *member) {
	delete(s.broadcasting, m)
	for _, prefix := range m.prefixes {
		if s.wanted[prefix]--; s.wanted[prefix] == 0 {
			delete(s.wanted, prefix)
			s.version++
		}
	}
}

func (s *subscription) tick() {
	loop := s.hub.Loop
	idle := loop.Now() - s.usedAt
	if len(s.members) == 0 && idle >= int64(linger) {
		delete(s.hub.subscriptions, s.table.Name)
		s.dropLinks()
		s.interrupt()
		return
	}
	s.look()
	if !s.known && idle < int64(patience) {
		loop.After(routesPause, s.tick)
	} else {
		loop.After(Interval, s.tick)
	}
}

// look adapts the sessions to the routes and the prefixes, and flushes the caches that lack one.
func (s *subscription) look() {
	s.soon = false
	if s.sent != s.version {
		s.sent, s.prefixes = s.version, s.union()
	}
	s.followRoutes()
	now := s.hub.Loop.Now()
	for part, l := range s.links {
		address, partitions := s.primaryOf(part)
		if l != nil && (l.address != address || l.partitions != partitions || now-l.askedAt >= int64(Silence)) {
			s.fail(l)
		}
		switch {
		case partitions == 0:
			s.links[part] = nil
		case l == nil || l.failed:
			s.open(part, address, partitions)
		default:
			s.update(l)
		}
	}
	s.confirm()
	if s.exposed && now-s.flushedAt >= int64(flushInterval) {
		s.flushExposed(false)
	}
}

func (s *subscription) union() prefixes {
	set, bytes := newPrefixes(slices.Collect(maps.Keys(s.wanted))), 0
	for _, prefix := range set {
		bytes += 16 + len(prefix)
	}
	if bytes > maxPrefixBytes {
		return prefixes{""}
	}
	return set
}

// followRoutes starts over if the name belongs to another table now, or to other partitions.
func (s *subscription) followRoutes() {
	view, before := s.table.View(), s.routes
	s.routes, s.known = view.Map, view.Map != nil
	if view.Gone != proto.ErrOK {
		s.routes, s.known = nil, true
	}
	if m := s.routes; m == before || m != nil && before != nil && m.App == before.App && len(m.Entries) == len(before.Entries) {
		return
	}
	s.dropLinks()
	s.interrupt()
	if s.routes != nil {
		s.links = make([]*link, len(s.routes.Entries))
	}
}

// primaryOf returns the address of a partition's primary and the partition count that it goes by.
// The count is 0 for a partition that its parent still serves.
func (s *subscription) primaryOf(part int) (address string, partitions int32) {
	entries := s.routes.Entries
	switch half := len(entries) / 2; {
	case entries[part].Ballot < 0:
		return "", 0
	case part < half && entries[part+half].Ballot < 0:
		return entries[part].Primary, int32(half)
	}
	return entries[part].Primary, int32(len(entries))
}

func (s *subscription) open(part int, address string, partitions int32) {
	s.interrupt()
	l := &link{g: proto.GPID{App: s.routes.App, Part: int32(part)}, address: address, partitions: partitions}
	s.links[part], l.askedAt, l.version = l, s.hub.Loop.Now(), s.sent
	if address == "" {
		s.fail(l)
		return
	}
	r := &Request{Operation: Open, Table: s.table.Name, Partitions: partitions, Prefixes: s.prefixes, Version: s.sent}
	s.call(l, r, func(answer *Response) {
		l.session = answer.Session
		s.poll(l)
		s.update(l)
		s.confirm()
	})
}

func (s *subscription) poll(l *link) {
	l.askedAt = s.hub.Loop.Now()
	s.call(l, &Request{Operation: Poll, Received: l.received}, func(answer *Response) {
		l.received++
		s.deliver(answer)
		s.poll(l)
	})
}

// update sends the prefixes to a session that has older ones.
func (s *subscription) update(l *link) {
	if l.session == 0 || l.failed || l.updating || l.version == s.sent {
		return
	}
	r := &Request{Operation: Update, Prefixes: s.prefixes, Version: s.sent}
	l.updating = true
	s.call(l, r, func(*Response) {
		l.updating, l.version = false, r.Version
		s.update(l)
		s.confirm()
	})
}

// call sends a request of a session, and calls then if it succeeds.
func (s *subscription) call(l *link, r *Request, then func(*Response)) {
	r.Subscription, r.Session = s.id, l.session
	s.hub.Loop.Call(l.address, l.g, r, func(answer *Response) {
		switch {
		case l.failed:
		case answer == nil || answer.Session == 0:
			s.fail(l)
		default:
			then(answer)
		}
	})
}

// fail gives up a session. The next look opens another.
func (s *subscription) fail(l *link) {
	if !l.failed {
		s.close(l)
		s.table.Suspect(l.g.Part, s.routes)
		s.interrupt()
	}
}

func (s *subscription) close(l *link) {
	l.failed = true
	if l.session != 0 {
		s.call(l, &Request{Operation: Close}, nil)
	}
}

func (s *subscription) dropLinks() {
	for _, l := range s.links {
		if l != nil && !l.failed {
			s.close(l)
		}
	}
	s.links = nil
}

// interrupt flushes the caches when the sessions cease to be complete.
func (s *subscription) interrupt() {
	if s.confirmed == unconfirmed {
		return
	}
	s.confirmed, s.flushedAt = unconfirmed, s.hub.Loop.Now()
	for _, m := range s.members {
		m.flush()
	}
	s.endBarrier()
}

// confirm updates confirmed, and gives the members that this covers their last flush.
func (s *subscription) confirm() {
	version := s.sent
	for _, l := range s.links {
		if l != nil && (l.failed || l.session == 0) {
			return
		}
		if l != nil {
			version = min(version, l.version)
		}
	}
	if s.known && version > s.confirmed {
		s.confirmed = version
		s.flushExposed(true)
	}
}

// flushExposed flushes the caches that may hold untracked keys, or only those that are covered now.
func (s *subscription) flushExposed(onlyCovered bool) {
	if !s.exposed {
		return
	}
	s.exposed = false
	if !onlyCovered {
		s.flushedAt = s.hub.Loop.Now()
	}
	for _, m := range s.members {
		if m.exposed && (m.covered() || !onlyCovered) {
			m.flush()
		}
		s.exposed = s.exposed || m.exposed && m.relies
	}
}

// deliver passes the invalidations of an answer to the members.
func (s *subscription) deliver(answer *Response) {
	if answer.Flush {
		for _, m := range s.members {
			m.flush()
		}
		return
	}
	acl := access.Table{Name: s.table.Name, Allowed: answer.Allowed, Original: answer.Original}
	var broadcast []*Invalidation
	for i := range answer.Keys {
		v := &answer.Keys[i]
		if v.Broadcast {
			broadcast = append(broadcast, v)
		}
		var keys []string
		for _, id := range v.Clients {
			switch m := s.members[id]; {
			case m == nil, m.broadcasts(), m.NoLoop && v.Writer == id:
			case v.All:
				m.flush()
			default:
				if keys == nil {
					keys = []string{v.Key}
				}
				m.invalidate(acl, keys)
			}
		}
	}
	if len(broadcast) > 0 {
		s.broadcast(acl, broadcast)
	}
}

func (s *subscription) broadcast(acl access.Table, list []*Invalidation) {
	all := len(list)*len(s.broadcasting) > maxMatches || slices.ContainsFunc(list, func(v *Invalidation) bool { return v.All })
	for m := range s.broadcasting {
		if all {
			m.flush()
			continue
		}
		var keys []string
		for _, v := range list {
			if matches(m.prefixes, v.Key) && !(m.NoLoop && v.Writer == m.ID) {
				keys = append(keys, v.Key)
			}
		}
		if len(keys) > 0 {
			m.invalidate(acl, keys)
		}
	}
}
