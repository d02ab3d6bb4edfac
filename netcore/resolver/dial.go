package resolver

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// DialFunc makes a TCP connection to host:port.
type DialFunc func(ctx context.Context, address string) (net.Conn, error)

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// headStart is the time after which Dial also tries the next address, as in RFC 8305.
const headStart = 150 * time.Millisecond

type attempt struct {
	ip   netip.Addr
	conn net.Conn
	err  error
}

// Dial connects to the first address of a host that answers, which later dials then try first. It
// also tries the addresses that a slow lookup finds meanwhile. The error is that of the best
// address: a refusal at another one does not show that the server's process is gone.
func (r *Resolver) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return r.dial(ctx, address)
	}
	addresses, err := r.Lookup(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	ctx, cancel := context.WithCancel(ctx)
	results, pending, best := make(chan attempt), 0, addresses[0]
	defer func() {
		for cancel(); pending > 0; pending-- {
			if late := <-results; late.err == nil {
				_ = late.conn.Close() // it was never used
			}
		}
	}()
	for tried := map[netip.Addr]bool{}; ; addresses = r.prefer(host) {
		if i := slices.IndexFunc(addresses, func(a netip.Addr) bool { return !tried[a] }); i >= 0 {
			tried[addresses[i]], pending = true, pending+1
			go func(ip netip.Addr) {
				conn, err := r.dial(ctx, net.JoinHostPort(ip.String(), port))
				results <- attempt{ip, conn, err}
			}(addresses[i])
		} else if pending == 0 {
			return nil, err
		}
		select {
		case a := <-results:
			pending--
			if a.err == nil {
				r.prefer(host, a.ip)
				return a.conn, nil
			}
			if a.ip == best {
				err = a.err
			}
		case <-time.After(headStart):
		}
	}
}

// DialContext is Dial with the signature of net.Dialer.
func (r *Resolver) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if network != "tcp" {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return r.Dial(ctx, address)
}

// prefer moves some addresses of a host to the front, and returns them all.
func (r *Resolver) prefer(host string, first ...netip.Addr) []netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.names[host]
	if e == nil {
		return nil
	}
	e.addresses = ordered(e.addresses, first)
	return e.addresses
}

// Own chooses this machine's address among those of its name: IPv4 if there is one, and preferably
// that of an interface. The name may also have an outdated address, or that of a gateway.
func Own(addresses []netip.Addr) netip.Addr {
	if slices.ContainsFunc(addresses, netip.Addr.Is4) {
		addresses = slices.DeleteFunc(slices.Clone(addresses), netip.Addr.Is6)
	}
	if len(addresses) > 1 {
		local, _ := net.InterfaceAddrs() // none after an error
		addresses = slices.Concat(slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool {
			return !slices.ContainsFunc(local, func(l net.Addr) bool { return l.(*net.IPNet).IP.Equal(a.AsSlice()) })
		}), addresses)
	}
	return cmp.Or(addresses...)
}

// ListenAddress replaces the name in host:port by the address that Own chooses.
func (r *Resolver) ListenAddress(address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return address, nil // the listener reports a malformed address
	}
	addresses, err := r.Lookup(context.Background(), host)
	return net.JoinHostPort(Own(addresses).String(), port), err
}
