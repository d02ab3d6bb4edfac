package routes

import (
	"maps"
	"slices"
	"time"

	"pegasus/netcore/proto"
)

// NameOf returns the name of the table with an ID, or "" if it is not cached.
func (r *Routes) NameOf(app int32) string {
	for _, t := range r.all() {
		if m := t.seen.Load().Map; m != nil && m.App == app {
			return t.Name
		}
	}
	return ""
}

// ExpectLocalReads refreshes a cached table unless its map shows that the server at an address is a
// secondary with local reads. No request is rejected for that omission, so it would last until the
// periodic refresh.
func (r *Routes) ExpectLocalReads(name string, g proto.GPID, address string) {
	r.mu.Lock()
	t := r.tables[name]
	r.mu.Unlock()
	if t == nil {
		return
	}
	m := t.seen.Load().Map
	if m == nil || m.App != g.App || int(g.Part) >= len(m.Entries) {
		return
	}
	if !m.LocalReads || !slices.Contains(m.Entries[g.Part].Secondaries, address) {
		t.look()
	}
}

func (r *Routes) all() []*Table {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.tables))
}

// SuspectServer refreshes the tables that have a primary on a server. It goes on for a time, or
// until their primaries have moved.
func (r *Routes) SuspectServer(address string, watch time.Duration) {
	until := r.driver.Now() + watch
	for _, t := range r.all() {
		t.mu.Lock()
		found := t.suspectPrimary(address)
		if found {
			t.silent[address] = max(t.silent[address], until)
		}
		t.mu.Unlock()
		if found {
			t.kick()
		}
	}
}

// suspectPrimary marks the partitions of a primary for a query, and reports whether there are any.
// The caller holds mu.
func (t *Table) suspectPrimary(address string) (found bool) {
	m := t.route.Map()
	if m == nil || t.route.Gone() != proto.ErrOK {
		return false
	}
	for part := range m.Entries {
		if m.Entries[part].Primary == address {
			t.route.Suspect(int32(part), m.Version)
			found = true
		}
	}
	return found
}

// suspectSilent asks for another query while a watched server leads partitions. The caller holds
// mu.
func (t *Table) suspectSilent() {
	now := t.routes.driver.Now()
	maps.DeleteFunc(t.silent, func(address string, until time.Duration) bool { return now >= until || !t.suspectPrimary(address) })
}
