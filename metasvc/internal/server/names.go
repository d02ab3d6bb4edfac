package server

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"pegasus/metasvc/core"
	"pegasus/netcore/proto"
)

// Meta servers may be configured by host name, but clients of Apache Pegasus expect the IPv4
// address of the leader and of the server that answers. So names are resolved repeatedly while the
// server runs: a name may not exist until its host is up (in Kubernetes none does before the first
// start), may never exist, and may move to another address. The journal resolves names itself
// whenever it connects.

const (
	lookUpPeriod  = 10 * time.Second
	lookUpAgain   = time.Second // while a needed address is missing
	lookUpTimeout = 5 * time.Second
	// lookUpWorkers bounds the concurrent lookups: an unknown name takes long and must not delay
	// the others.
	lookUpWorkers = 8
	lookUpQueue   = 2 * MaxMembers
)

func systemResolve(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// addressOf returns the last known address of a meta server, or 0.
func (s *Server) addressOf(name proto.HostPort) proto.RPCAddress {
	if ip, err := netip.ParseAddr(name.Host); err == nil {
		return proto.NewRPCAddress(netip.AddrPortFrom(ip.Unmap(), name.Port))
	}
	return s.addresses[name]
}

// unresolved reports whether name is a host name for which no lookup has succeeded.
func (s *Server) unresolved(name proto.HostPort) bool {
	_, notIP := netip.ParseAddr(name.Host)
	_, resolved := s.addresses[name]
	return name.IsValid() && notIP != nil && !resolved
}

// lookUpNames starts a lookup of the names of all meta servers and schedules the next one. It runs
// on the loop.
func (s *Server) lookUpNames() {
	if s.Members == nil { // not known yet
		for _, p := range s.Options.Peers {
			s.lookUp(p.Address)
		}
	}
	for _, m := range s.Members {
		s.lookUp(m.ID)
	}
	period := s.Options.ResolveEvery
	if own, _ := proto.ParseAddress(s.Options.Advertise); s.unresolved(own) || s.unresolved(s.Leader.Address) {
		period = min(period, lookUpAgain)
	}
	s.Loop.After(period, s.lookUpNames)
}

// lookUp starts a lookup, unless name is an IP address or is being looked up.
func (s *Server) lookUp(name string) {
	host, ok := proto.ParseAddress(name)
	if _, err := netip.ParseAddr(host.Host); !ok || err == nil || s.lookingUp[host] {
		return
	}
	if s.resolver.Submit(func() { s.lookUpName(host) }) == nil {
		s.lookingUp[host] = true
	}
}

// lookUpName runs in the resolver's lane.
func (s *Server) lookUpName(name proto.HostPort) {
	ctx, cancel := context.WithTimeout(s.Running, lookUpTimeout)
	defer cancel()
	found, err := s.Options.Resolve(ctx, name.Host)
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("no address")
	}
	answer := func() {
		delete(s.lookingUp, name)
		if err != nil {
			if !s.unknown[name] && s.Running.Err() == nil {
				s.Log.Warn("cannot resolve the host name of a meta server; will retry", zap.Stringer("name", name), zap.Error(err))
			}
			s.unknown[name] = true
			return // the last known address may still be right
		}
		delete(s.unknown, name)
		s.setAddress(name, proto.FirstIPv4(found, name.Port))
	}
	if s.Loop.PostMust(answer) != nil {
		return // the loop has stopped
	}
}

// setAddress records the address of a name, which is 0 for a host with IPv6 only.
func (s *Server) setAddress(name proto.HostPort, address proto.RPCAddress) {
	if known, ok := s.addresses[name]; ok && known == address {
		return
	}
	s.addresses[name] = address
	if name.String() == s.Options.Advertise {
		s.self = address
	}
	if name == s.Leader.Address {
		s.Leader.IP = address
		if s.Leader.Role == core.Following { // a leader redirects no client, and must not restart its leadership
			s.Step(s.Leader)
		}
	}
}
