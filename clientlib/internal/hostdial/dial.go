// Package hostdial connects a client to a server by the server's advertised name.
//
// The meta servers give two forms of each address: the advertised name, and the IPv4 address to
// which the server itself has resolved it. The name is dialed and verified, because only the name
// survives NAT and is in the certificate. The IP address is the fallback for a client whose
// resolver does not know the name, or knows another host by it.
package hostdial

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/tlsconn"
)

// Dialer is safe for concurrent use.
type Dialer struct {
	Dial    func(ctx context.Context, address string) (net.Conn, error)
	Resolve func(ctx context.Context, host string) ([]string, error)
	// Handshake starts TLS and verifies that the certificate is valid for host. It closes conn on
	// an error. nil means no TLS.
	Handshake func(ctx context.Context, conn net.Conn, host string) (net.Conn, error)

	book
}

// Connect connects to a server, which address may name by either form.
func (d *Dialer) Connect(ctx context.Context, address string) (net.Conn, error) {
	s := d.find(address)
	if s.ip == "" {
		return d.open(ctx, s.advertised, s.identities)
	}
	host, _, _ := net.SplitHostPort(s.advertised)
	lookUp, cancel := shareOf(ctx, 4)
	found, err := d.Resolve(lookUp, host)
	cancel()
	// A loopback address of a server that is elsewhere would lead to a server on this machine.
	if slices.Contains(found, s.own.String()) || err == nil && s.own.IsLoopback() {
		return d.open(ctx, s.advertised, s.identities)
	}
	first, second := s.advertised, s.ip
	if err != nil { // the name may still work with more time, or for a custom Dial
		first, second = second, first
	}
	attempt, cancel := shareOf(ctx, 2)
	defer cancel()
	conn, firstErr := d.openVerified(attempt, s, first, found)
	if firstErr == nil {
		return conn, nil
	}
	if conn, err = d.openVerified(ctx, s, second, found); err != nil {
		return nil, fmt.Errorf("%w (and at %s: %v)", firstErr, second, err)
	}
	return conn, nil
}

// openVerified connects to an address of a server whose name resolves differently here than there.
// NAT is one cause. Another is a second cluster with the same names, such as another installation
// of the Helm chart, which must never get this cluster's requests.
func (d *Dialer) openVerified(ctx context.Context, s server, address string, found []string) (net.Conn, error) {
	fact := fmt.Sprint(address, s.own, slices.Sorted(slices.Values(found)))
	if address == s.advertised && (found == nil || !d.isVerified(fact)) {
		// The first bytes fix a connection's protocol, so the query needs its own.
		conn, err := d.open(ctx, address, s.identities)
		if err != nil {
			return nil, err
		}
		reached, err := addressOf(ctx, conn)
		if err != nil {
			return nil, fmt.Errorf("ask %s for its address: %w", address, err)
		}
		if ip := reached.AddrPort().Addr(); ip != s.own {
			return nil, fmt.Errorf("%s leads to another server, whose own address is %v instead of %v", address, ip, s.own)
		}
		d.noteVerified(fact)
	}
	return d.open(ctx, address, s.identities)
}

// addressOf asks a server for its own IP address, and closes the connection.
func addressOf(ctx context.Context, conn net.Conn) (proto.RPCAddress, error) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts the exchange
	reply := make([]byte, proto.NativeHeaderLen)
	_, err := conn.Write(proto.AddressQuery())
	if err == nil {
		_, err = io.ReadFull(conn, reply)
	}
	if err != nil {
		return 0, cmp.Or(ctx.Err(), err)
	}
	return proto.RepliedBy(reply), nil
}

// open connects to an address. With TLS, the certificate must be valid for one of the identities.
func (d *Dialer) open(ctx context.Context, address string, identities []string) (net.Conn, error) {
	ctx = tlsconn.WithHosts(ctx, identities) // the Dial of a server starts TLS by itself
	if d.Handshake == nil {
		return d.Dial(ctx, address)
	}
	return tlsconn.AsAnyOf(identities, func(host string) (net.Conn, error) {
		conn, err := d.Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return d.Handshake(ctx, conn, host)
	})
}

// shareOf gives a step one nth of the remaining time, to leave time for the next.
func shareOf(ctx context.Context, n time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(end)/n)
	}
	return ctx, func() {}
}
