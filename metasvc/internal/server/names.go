package server

import (
	"net/netip"
	"time"

	"pegasus/metasvc/core"
	"pegasus/netcore/health/namehealth"
	"pegasus/netcore/proto"
	"pegasus/netcore/resolver"
)

// Meta servers may be configured by host name, but clients of Apache Pegasus expect the IPv4
// address of the leader and of the server that answers. So names are resolved repeatedly while the
// server runs: a name may not exist until its host is up (in Kubernetes none does before the first
// start), may never exist, and may move to another address.

// firstLookUpPause doubles up to namehealth.Period, so that the first answers are used promptly.
const firstLookUpPause = 10 * time.Millisecond

// addressOf returns the last known address of a meta server, or 0, and starts a lookup.
func (s *Server) addressOf(name proto.HostPort) proto.RPCAddress {
	if !name.IsValid() {
		return 0
	}
	return proto.NewRPCAddress(netip.AddrPortFrom(resolver.Own(s.Options.Resolver.Poll(name.Host)), name.Port))
}

// watchNames keeps the addresses of the other servers at hand, reports failing lookups, and renews
// the addresses that clients get. It repeats itself on the loop.
func (s *Server) watchNames(pause time.Duration) {
	own, _ := proto.ParseAddress(s.Options.Advertise)
	needed := []string{own.Host}
	for _, m := range s.Members {
		member, _ := proto.ParseAddress(m.ID)
		needed = append(needed, member.Host)
	}
	for _, n := range s.Core.State().Nodes() {
		if _, heard := s.reach.heard[n.ID]; heard {
			needed = append(needed, n.Address.Host)
		} else if n.Address.IsValid() {
			_ = s.Options.Resolver.Track(n.Address.Host) // the name of a dead server may be gone
		}
	}
	s.lookups.Report(s.Options.Resolver.Track(needed...), &s.Problems, s.Log)
	s.self = s.addressOf(own)
	if ip := s.addressOf(s.Leader.Address); ip != s.Leader.IP {
		s.Leader.IP = ip
		if s.Leader.Role == core.Following { // a leader redirects no client, and must not restart its leadership
			s.Step(s.Leader)
		}
	}
	s.Loop.After(pause, func() { s.watchNames(min(2*pause, namehealth.Period)) })
}
