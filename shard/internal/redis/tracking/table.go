package tracking

import (
	"cmp"
	"hash/maphash"
	"math/rand/v2"
	"slices"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
)

const (
	// maxSweptKeys bounds the keys that one Sweep expires, and those that it evicts.
	maxSweptKeys = 10_000
	// maxEvictions is how many keys are evicted to make room for another.
	maxEvictions = 8
)

// Table holds the tracked keys and the sessions of a primary. Times are nanoseconds of a monotonic
// clock, and deadlines Unix milliseconds. No callback may call the Table.
type Table struct {
	acl    *access.Table
	unused membudget.Account // the model for the accounts of sessions

	keys         keySet
	sessions     map[int64]*session // by subscription
	broadcasting []*session         // those with prefixes
	ready        []*session         // those that Deliver must look at

	// changes counts the changes of keys. changedAt has its value at the latest change of any key
	// with a hash, which shows whether a read off the loop has missed one.
	changes   uint64
	changedAt [1024]uint64
}

// NewTable returns the state of a primary of a table. memory is an empty account of that table.
func NewTable(acl *access.Table, memory membudget.Account) *Table {
	t := &Table{acl: acl, unused: memory, sessions: map[int64]*session{}}
	t.keys.memory = memory
	return t
}

// Empty reports whether the table has no session.
func (t *Table) Empty() bool { return len(t.sessions) == 0 }

// Broadcasts reports whether any session has prefixes.
func (t *Table) Broadcasts() bool { return len(t.broadcasting) > 0 }

// Serve takes a request, and calls reply once.
func (t *Table) Serve(r *Request, now int64, reply func(*Response)) {
	s := t.sessions[r.Subscription]
	switch {
	case r.Operation == Open:
		if s != nil {
			t.end(s)
		}
		s = &session{subscription: r.Subscription, id: rand.Int64() | 1, polledAt: now, version: -1, memory: t.unused}
		t.sessions[r.Subscription] = s
		t.setPrefixes(s, r)
		reply(&Response{Session: s.id})
	case s == nil || s.id != r.Session:
		reply(&Response{})
	case r.Operation == Update && r.Barrier:
		t.AfterDelivery(r.Subscription, func() {
			if t.sessions[r.Subscription] != s {
				reply(&Response{})
				return
			}
			reply(&Response{Session: s.id})
		})
	case r.Operation == Update:
		t.setPrefixes(s, r)
		reply(&Response{Session: s.id})
	case r.Operation == Poll && r.Received == s.answered && s.poll == nil:
		s.poll, s.polledAt = reply, now
		s.acknowledged()
		if s.hasNews() {
			s.answer(t.acl)
		}
	default:
		t.end(s)
		reply(&Response{})
	}
}

func (t *Table) setPrefixes(s *session, r *Request) {
	if r.Version <= s.version {
		return
	}
	t.stopBroadcasting(s)
	if s.prefixes, s.version = r.Prefixes, r.Version; len(s.prefixes) > 0 {
		t.broadcasting = append(t.broadcasting, s)
	}
}

func (t *Table) stopBroadcasting(s *session) {
	t.broadcasting = slices.DeleteFunc(t.broadcasting, func(other *session) bool { return other == s })
}

// end removes a session. Its readers stay until their keys are invalidated.
func (t *Table) end(s *session) {
	delete(t.sessions, s.subscription)
	t.stopBroadcasting(s)
	s.end()
}

// Close ends all sessions and releases the memory.
func (t *Table) Close() {
	for _, s := range t.sessions {
		t.end(s)
	}
	t.keys.clear()
}

var hashSeed = maphash.MakeSeed()

func (t *Table) latestChange(name []byte) *uint64 {
	return &t.changedAt[maphash.Bytes(hashSeed, name)%uint64(len(t.changedAt))]
}

// Changes returns the argument of Read for a read that begins now.
func (t *Table) Changes() uint64 { return t.changes }

// Read records that a key was read, by a connection that may not track its reads. since is the
// result of Changes when the read began.
func (t *Table) Read(by proto.Tracker, name []byte, deadline int64, since uint64) {
	var r reader
	if by.Reads && t.sessions[by.Subscription] != nil {
		r = readerOf(by)
	} else if deadline == 0 || !t.broadcasts(name) {
		return
	}
	if r != (reader{}) && *t.latestChange(name) > since {
		t.report(string(name), []reader{r}, reader{}, false)
		return
	}
	for evicted := 0; !t.keys.add(name, r, deadline); evicted++ {
		victim := cmp.Or(t.keys.byName[string(name)], t.keys.oldest())
		if victim == nil || evicted == maxEvictions {
			t.report(string(name), []reader{r}, reader{}, deadline != 0)
			return
		}
		t.evict(victim)
	}
}

// ReadTooMany flushes the cache of a connection that has read more keys than were recorded.
func (t *Table) ReadTooMany(by proto.Tracker) {
	if s := t.sessions[by.Subscription]; s != nil && by.Reads {
		t.queue(s, Invalidation{Clients: []int64{by.Client}, All: true})
	}
	for _, s := range t.broadcasting { // they may miss an expiry
		t.queue(s, Invalidation{Broadcast: true, All: true})
	}
}

func (t *Table) broadcasts(name []byte) bool {
	return slices.ContainsFunc(t.broadcasting, func(s *session) bool { return matches(s.prefixes, name) })
}

// Changed invalidates a key that a committed write has changed. deadline is its new expiry, or 0.
// It reports whether the writer's own subscription gets an invalidation.
func (t *Table) Changed(by proto.Tracker, name []byte, deadline int64) (own bool) {
	t.changes++
	*t.latestChange(name) = t.changes
	k, broadcast := t.keys.byName[string(name)], t.broadcasts(name)
	switch {
	case k != nil:
		t.keys.remove(k)
		own = t.report(k.name, k.readers, readerOf(by), broadcast)
	case broadcast:
		own = t.report(string(name), nil, readerOf(by), true)
	}
	if broadcast {
		t.Read(proto.Tracker{}, name, deadline, t.changes)
	}
	return own
}

// ChangedAll flushes all caches, after a change of unknown keys.
func (t *Table) ChangedAll() {
	t.changes++
	for i := range t.changedAt {
		t.changedAt[i] = t.changes
	}
	t.keys.clear()
	for _, s := range t.sessions {
		s.flushAll()
		t.list(s)
	}
}

// evict invalidates a key that has expired, or for which there is no room.
func (t *Table) evict(k *key) {
	t.keys.remove(k)
	t.report(k.name, k.readers, reader{}, k.deadline != 0)
}

// report queues the invalidation of a key for its readers, and with broadcast also for the sessions
// with a matching prefix. It returns whether the subscription of the writer is among them.
func (t *Table) report(name string, readers []reader, writer reader, broadcast bool) (own bool) {
	send := func(s *session, v Invalidation) {
		v.Key = name
		if s.subscription == writer.subscription {
			v.Writer, own = writer.client, true
		}
		t.queue(s, v)
	}
	for len(readers) > 0 {
		var clients []int64
		subscription := readers[0].subscription
		for ; len(readers) > 0 && readers[0].subscription == subscription; readers = readers[1:] {
			clients = append(clients, readers[0].client)
		}
		if s := t.sessions[subscription]; s != nil {
			send(s, Invalidation{Clients: clients})
		}
	}
	for _, s := range t.broadcasting {
		if broadcast && matches(s.prefixes, name) {
			send(s, Invalidation{Broadcast: true})
		}
	}
	return own
}

func (t *Table) queue(s *session, v Invalidation) {
	s.add(v)
	t.list(s)
}

func (t *Table) list(s *session) {
	if !s.listed {
		s.listed = true
		t.ready = append(t.ready, s)
	}
}

// AfterDelivery calls fn once a subscription has acknowledged its invalidations so far, or has lost
// its session.
func (t *Table) AfterDelivery(subscription int64, fn func()) {
	switch s := t.sessions[subscription]; {
	case s != nil && s.hasNews():
		s.afterQueue = append(s.afterQueue, fn)
	case s != nil && s.poll == nil:
		s.afterAnswer = append(s.afterAnswer, fn)
	default:
		fn()
	}
}

// Deliver answers the parked polls that have invalidations. It must follow Read and Changed.
func (t *Table) Deliver() {
	for i, s := range t.ready {
		s.listed, t.ready[i] = false, nil
		if s.poll != nil && s.hasNews() {
			s.answer(t.acl)
		}
	}
	t.ready = t.ready[:0]
}

// Sweep must be called every Interval. It invalidates the expired keys, answers the polls that were
// held long enough, and ends silent sessions. leased says that no other primary can exist; only
// then may an empty answer assure a subscription that nothing has changed.
func (t *Table) Sweep(now, nowMillis int64, leased bool) {
	for n := 0; t.keys.expired(nowMillis) != nil; n++ {
		if n == maxSweptKeys {
			t.ChangedAll()
			break
		}
		t.evict(t.keys.expired(nowMillis))
	}
	// Otherwise a partition with old keys could keep the memory from one with new keys.
	if t.keys.memory.Crowds() {
		for range min((len(t.keys.byName)+63)/64, maxSweptKeys) {
			t.evict(t.keys.oldest())
		}
	}
	t.Deliver()
	for _, s := range t.sessions {
		switch waited := now - s.polledAt; {
		case waited >= int64(lease):
			t.end(s)
		case waited >= int64(Hold) && s.poll != nil && leased:
			s.answer(t.acl)
		}
	}
}
