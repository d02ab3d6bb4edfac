package hostcheck

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/netcore/resolver"
)

const (
	lookUpTimeout = 3 * time.Second
	dialTimeout   = 2 * time.Second
)

// network checks that the configured addresses resolve and belong to this machine, and that the
// ports are free.
func (r *report) network(ctx context.Context, s Server) { r.addresses(ctx, s, r.metas(ctx, s)) }

// addresses checks the server's own addresses. remote says that other machines must reach them.
func (r *report) addresses(ctx context.Context, s Server, remote bool) {
	own, err := ownAddresses()
	if err != nil {
		r.say(warning, "addresses", "cannot list this machine's addresses: %v", err)
	}
	isOwn := func(ip netip.Addr) bool { return ip.IsLoopback() || ip.IsUnspecified() || slices.Contains(own, ip) }

	told := false // the advertised address was reported as invalid
	everywhere := false
	for _, p := range s.Ports {
		ip, err := lookUp(ctx, p.Address)
		everywhere = everywhere || p.Key == "node.listen" && ip.IsUnspecified()
		told = told || p.Address == s.Advertise.Address && (err != nil || !isOwn(ip))
		switch {
		case err != nil:
			r.say(problem, "address", "%s %s: %v", p.Key, p.Address, err)
		case !isOwn(ip):
			r.say(problem, "address", "%s %s: %v is not an address of this machine, which has %s", p.Key, p.Address, ip, list(own))
		default:
			r.port(p)
		}
	}
	if told {
		return
	}
	ip, err := lookUp(ctx, s.Advertise.Address)
	switch {
	case err != nil:
		r.say(problem, "address", "%s %s: %v", s.Advertise.Key, s.Advertise.Address, err)
	case ip.IsLoopback() && remote && everywhere && hosts(s.Advertise.Address) != "":
		r.say(warning, "address", "%s %s: that is %v here, so clients of Apache Pegasus cannot connect: use other clients%s",
			s.Advertise.Key, s.Advertise.Address, ip, hosts(s.Advertise.Address))
	case ip.IsLoopback() && remote:
		r.say(problem, "address", "%s %s: that is %v here, to which other machines cannot connect: configure an address of this machine (%s)%s",
			s.Advertise.Key, s.Advertise.Address, ip, list(own), hosts(s.Advertise.Address))
	case !isOwn(ip):
		r.say(warning, "address", "%s %s: %v is not an address of this machine; make sure that others reach the server at it", s.Advertise.Key, s.Advertise.Address, ip)
	default:
		r.say(fine, "address", "others connect to %s", s.Advertise.Address)
	}
}

// hosts returns a hint for a host name that resolves to loopback, as Debian's installer configures
// it.
func hosts(address string) string {
	host, _, _ := net.SplitHostPort(address)
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	return ", or correct the line with " + host + " in /etc/hosts"
}

// port tries to listen on a port. This also fails if the server is already running.
func (r *report) port(p Port) {
	address, _ := resolver.Process.ListenAddress(p.Address) // the caller has looked the name up
	l, err := net.Listen("tcp", address)
	switch {
	case errors.Is(err, unix.EADDRINUSE):
		_, port, _ := net.SplitHostPort(p.Address)
		r.say(problem, "port", "%s %s is in use, by this server if it is running already: ss -ltnp sport = :%s shows the program", p.Key, p.Address, port)
	case err != nil:
		r.say(problem, "port", "%s %s: %v", p.Key, p.Address, err)
	default:
		l.Close()
		r.say(fine, "port", "%s %s is free", p.Key, p.Address)
	}
}

// metas tries to connect to the other meta servers. It returns whether one is on another machine.
func (r *report) metas(ctx context.Context, s Server) (remote bool) {
	type answer struct {
		ip   netip.Addr
		err  error
		self bool
	}
	answers := make(chan answer, len(s.Metas))
	for _, address := range s.Metas {
		go func() {
			a := answer{self: address == s.Advertise.Address}
			a.ip, a.err = lookUp(ctx, address)
			if a.err == nil && !a.self {
				ctx, cancel := context.WithTimeout(ctx, dialTimeout)
				defer cancel()
				var conn net.Conn
				if conn, a.err = resolver.Process.Dial(ctx, address); a.err == nil {
					conn.Close()
				}
			}
			answers <- a
		}()
	}
	others, silent := 0, []string{}
	for range s.Metas {
		a := <-answers
		remote = remote || a.ip.IsValid() && !a.ip.IsLoopback()
		if a.self {
			continue
		}
		others++
		if a.err != nil {
			silent = append(silent, a.err.Error())
		}
	}
	slices.Sort(silent)
	switch {
	case len(silent) > 0:
		r.say(warning, "metas", "%d of %d do not answer (%s): start them, or if they run, let this machine through their firewall", len(silent), others, strings.Join(silent, "; "))
	case others > 0:
		r.say(fine, "metas", "%d of %d answer", others, others)
	}
	return remote
}

// lookUp returns the address that a listener on host:port binds: an IPv4 address if there is one.
func lookUp(ctx context.Context, address string) (netip.Addr, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return netip.Addr{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	ips, err := resolver.Process.Lookup(ctx, host)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%s has no address here: correct the name, or add it to DNS or /etc/hosts", host)
	}
	return resolver.Own(ips), nil
}

func ownAddresses() (own []netip.Addr, err error) {
	all, err := net.InterfaceAddrs()
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && !p.Addr().IsLoopback() {
			own = append(own, p.Addr())
		}
	}
	return own, err
}

func list(ips []netip.Addr) string {
	if len(ips) == 0 {
		return "none but 127.0.0.1"
	}
	var b []string
	for _, ip := range ips {
		b = append(b, ip.String())
	}
	return strings.Join(b, ", ")
}
