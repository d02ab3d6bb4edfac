package routes

import (
	"maps"
	"slices"
	"time"

	"pegasus/netcore/proto"
)

// maxAdvertised bounds the names that are kept, because the addresses of servers may keep changing.
const maxAdvertised = 10_000

// recordNames notes the advertised address of each primary.
func (r *Routes) recordNames(resp *proto.QueryCfgResponse) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.advertised) > maxAdvertised {
		clear(r.advertised)
	}
	for i := range resp.Partitions {
		if p := &resp.Partitions[i]; p.Primary.IsValid() && p.HPPrimary.IsValid() {
			r.advertised[p.Primary.String()] = p.HPPrimary.String()
		}
	}
}

// Advertised returns the address by which other servers know the server of a route. They differ if
// the server advertises a host name.
func (r *Routes) Advertised(address string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if name, ok := r.advertised[address]; ok {
		return name
	}
	return address
}

// NameOf returns the name of the table with an ID, or "" if it is not cached.
func (r *Routes) NameOf(app int32) string {
	for _, t := range r.all() {
		if m := t.seen.Load().Map; m != nil && m.App == app {
			return t.Name
		}
	}
	return ""
}

func (r *Routes) all() []*Table {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.tables))
}

// SuspectServer refreshes the tables that have a primary on a server, which may be named by either
// address. It goes on for a time, or until their primaries have moved.
func (r *Routes) SuspectServer(address string, watch time.Duration) {
	addresses := []string{address}
	r.mu.Lock()
	for routed, name := range r.advertised {
		if name == address && routed != address {
			addresses = append(addresses, routed)
		}
	}
	r.mu.Unlock()
	until := r.driver.Now() + watch
	for _, t := range r.all() {
		found := false
		t.mu.Lock()
		for _, a := range addresses {
			if t.suspectPrimary(a) {
				found, t.silent[a] = true, max(t.silent[a], until)
			}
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
