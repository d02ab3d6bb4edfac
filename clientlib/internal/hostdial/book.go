package hostdial

import (
	"net"
	"net/netip"
	"strconv"
	"sync"

	"pegasus/netcore/proto"
)

// maxEntries bounds each map of a book, because the addresses of servers may keep changing.
const maxEntries = 10_000

// book holds the two forms of the addresses of named servers.
type book struct {
	// Prefetch, if set, is called with the name of each new server. It must not block.
	Prefetch func(host string)

	mu    sync.Mutex
	ips   map[proto.HostPort]proto.RPCAddress // by advertised address
	hosts map[string]proto.HostPort           // an advertised address of each host, for its other ports
	metas map[string]string                   // the client's names of meta servers, by "ip:port" and by "ip"
	// owners has the latest claim to each IP address, and responses counts the calls of Learn.
	owners    map[proto.RPCAddress]claim
	responses int
	// verified holds the resolutions of names that have led to the right server.
	verified map[string]bool
}

// claim is a server's report of an IP address. The address of a stopped server may be reused. It is
// shared if one response has it for two servers: Debian maps each machine's own name to 127.0.1.1.
type claim struct {
	name     proto.HostPort
	response int
	shared   bool
}

// server is the result of a search in a book.
type server struct {
	advertised string     // the address to dial
	ip         string     // the fallback, or ""
	own        netip.Addr // the host of ip
	identities []string   // hosts that its certificate may name, the most likely first
}

// NoteMeta records that the client's name of a meta server has resolved to an IP address.
func (b *book) NoteMeta(host, ip, port string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.metas == nil || len(b.metas) > maxEntries {
		b.metas = map[string]string{}
	}
	b.metas[net.JoinHostPort(ip, port)], b.metas[ip] = host, host
}

// Learn records the servers in a response of a meta server. It ignores other types. moved says
// that the result of OwnAddress has changed for a known server.
func (b *book) Learn(response any) (moved bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.responses++
	add := func(ip proto.RPCAddress, name proto.HostPort) { moved = b.add(ip, name) || moved }
	switch r := response.(type) {
	case *proto.QueryCfgResponse:
		if r.Short != nil {
			for _, s := range r.Short.Servers {
				add(s.Server, s.HPServer)
			}
		}
		for i := range r.Partitions {
			p := &r.Partitions[i]
			add(p.Primary, p.HPPrimary)
			for a, h := range p.EachSecondary {
				add(a, h)
			}
		}
	case *proto.ListNodesResponse:
		for _, n := range r.Infos {
			add(n.Node, n.HPNode)
		}
	}
	return moved
}

func (b *book) add(ip proto.RPCAddress, name proto.HostPort) (moved bool) {
	if !name.IsValid() || !ip.IsValid() {
		return false
	}
	if b.ips == nil || len(b.ips) > maxEntries {
		b.ips, b.hosts, b.owners = map[proto.HostPort]proto.RPCAddress{}, map[string]proto.HostPort{}, map[proto.RPCAddress]claim{}
	}
	if old := b.ips[name]; old != ip {
		if c := b.owners[old]; c.name == name || c.shared {
			delete(b.owners, old)
		}
		b.ips[name], b.hosts[name.Host], moved = ip, name, old.IsValid()
		if b.Prefetch != nil {
			b.Prefetch(name.Host)
		}
	}
	c := b.owners[ip]
	b.owners[ip] = claim{name, b.responses, c.shared || c.response == b.responses && c.name != name}
	return moved
}

// OwnAddress returns the IP address that the server at an advertised address has reported, if
// any. A connection from before a change must be closed: it may lead to the address's next owner.
func (b *book) OwnAddress(address string) netip.Addr {
	b.mu.Lock()
	defer b.mu.Unlock()
	name, _ := proto.ParseAddress(address)
	return b.ips[b.mainAddress(name)].AddrPort().Addr()
}

// mainAddress returns the advertised address of a server, given that or the one of an event loop.
func (b *book) mainAddress(name proto.HostPort) proto.HostPort {
	if _, known := b.ips[name]; known {
		return name
	}
	return b.hosts[name.Host]
}

func (b *book) isVerified(fact string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.verified[fact]
}

func (b *book) noteVerified(fact string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.verified == nil || len(b.verified) > maxEntries {
		b.verified = map[string]bool{}
	}
	b.verified[fact] = true
}

// find looks up an address in either form.
func (b *book) find(address string) server {
	b.mu.Lock()
	defer b.mu.Unlock()
	name, ok := proto.ParseAddress(address)
	if !ok {
		return server{advertised: address, identities: []string{address}}
	}
	if literal, err := netip.ParseAddrPort(address); err == nil {
		named := b.nameOf(proto.NewRPCAddress(literal))
		if given := b.metas[address]; given != "" { // the client has just resolved the name
			return server{advertised: address, identities: []string{given, named.Host, name.Host}}
		}
		if !named.IsValid() || named == name {
			return server{advertised: address, identities: []string{name.Host, b.metas[name.Host]}}
		}
		name = named
	}
	s := server{advertised: name.String(), identities: []string{name.Host}}
	main := b.mainAddress(name)
	if ip := b.ips[main]; ip.IsValid() && b.nameOf(ip) == main {
		s.own = ip.AddrPort().Addr()
		s.ip = net.JoinHostPort(s.own.String(), strconv.Itoa(int(name.Port)))
		s.identities = append(s.identities, s.own.String(), b.metas[s.own.String()])
	}
	return s
}

// nameOf returns the advertised address of the only server with an IP address, if there is one.
func (b *book) nameOf(ip proto.RPCAddress) proto.HostPort {
	if c := b.owners[ip]; !c.shared {
		return c.name
	}
	return proto.HostPort{}
}
