package route

import (
	"net/netip"
	"slices"

	"pegasus/netcore/proto"
)

// Listed is a meta server from the client's options.
type Listed struct {
	Given   string // as the options have it
	Address string // one of the addresses that Given stands for
}

// Group follows the membership of the meta group, so that a client outlives the servers in its
// options.
type Group struct {
	Listed []Listed
	// Hints are the members according to a replica server, which may be behind.
	Hints []string

	members []proto.MetaServer
	// removed are the listed addresses that have left the group. They are not asked again, because
	// they may belong to another cluster by now.
	removed []string
}

func (l Listed) is(m proto.MetaServer) bool {
	name := m.Name.String()
	return l.Given == name || l.Address == name || l.Address == m.IP.String()
}

func (l Listed) named() bool {
	_, err := netip.ParseAddrPort(l.Given)
	return err != nil
}

// Follows reports whether the members are known.
func (g *Group) Follows() bool { return len(g.members) > 0 }

// Learn takes the members from the leader, which has answered at an address, and reports whether
// Addresses may have changed. The members are ignored if that address is none of theirs: the client
// is then behind a tunnel or a proxy, where their names lead nowhere, or to another cluster.
func (g *Group) Learn(from string, members []proto.MetaServer) (changed bool) {
	if len(g.Hints) == 0 && slices.Equal(members, g.members) {
		return false
	}
	leader := Listed{Address: from}
	if i := slices.IndexFunc(g.Listed, func(l Listed) bool { return l.Address == from }); i >= 0 {
		leader = g.Listed[i]
	}
	if !slices.ContainsFunc(members, leader.is) {
		return false
	}
	var removed []string
	for _, l := range g.Listed {
		if (g.wasRemoved(l) || slices.ContainsFunc(g.members, l.is)) && !slices.ContainsFunc(members, l.is) {
			// A name that stands for several servers stays.
			if slices.ContainsFunc(g.members, Listed{Given: l.Given}.is) || slices.Contains(g.removed, l.Given) {
				removed = append(removed, l.Given)
			}
			removed = append(removed, l.Address)
		}
	}
	g.members, g.removed, g.Hints = members, removed, nil
	return true
}

func (g *Group) wasRemoved(l Listed) bool {
	return slices.Contains(g.removed, l.Given) || slices.Contains(g.removed, l.Address)
}

// Addresses returns one address of each server that may be a member.
func (g *Group) Addresses() (list []string) {
	add := func(address string) {
		if !slices.Contains(list, address) {
			list = append(list, address)
		}
	}
	known := slices.DeleteFunc(slices.Clone(g.Listed), g.wasRemoved)
	byName := slices.ContainsFunc(g.Listed, Listed.named) // a client without names may not know any
	for _, m := range g.members {
		l := Listed{m.Name.String(), m.Name.String()}
		if !byName && m.IP.IsValid() {
			l.Address = m.IP.String()
		}
		if !slices.ContainsFunc(known, func(k Listed) bool { return k.is(m) }) {
			known = append(known, l)
		}
	}
	for _, hint := range g.Hints {
		if l := (Listed{hint, hint}); !g.wasRemoved(l) && !slices.ContainsFunc(known, func(k Listed) bool { return k.Given == hint }) {
			add(hint) // first, because the known servers have failed
		}
	}
	for _, l := range known {
		add(l.Address)
	}
	return list
}
