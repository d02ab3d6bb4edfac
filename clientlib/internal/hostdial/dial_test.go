package hostdial

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pegasus/netcore/proto"
)

// network is the world as a client sees it.
type network struct {
	names   map[string]string // the client's resolver; "hang" never answers
	servers map[string]string // by the IP address at which the client reaches it: its own address
	dialed  []string
}

// reached is a connection to the server with an own address.
type reached struct {
	net.Conn
	own string
}

func packed(address string) proto.RPCAddress {
	return proto.NewRPCAddress(netip.MustParseAddrPort(address))
}

func (n *network) resolve(ctx context.Context, host string) ([]string, error) {
	switch ip := n.names[host]; ip {
	case "":
		return nil, errors.New("no such host")
	case "hang":
		<-ctx.Done()
		return nil, ctx.Err()
	default:
		return []string{ip}, nil
	}
}

// dial reaches a server that answers an address query. Other addresses drop all packets.
func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	n.dialed = append(n.dialed, address)
	host, _, _ := net.SplitHostPort(address)
	if net.ParseIP(host) == nil {
		found, err := n.resolve(ctx, host)
		if err != nil {
			return nil, err
		}
		host = found[0]
	}
	own, ok := n.servers[host]
	if !ok {
		<-ctx.Done()
		return nil, fmt.Errorf("dial %s: %w", address, ctx.Err())
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		var req proto.Request
		frame := make([]byte, len(proto.AddressQuery()))
		if _, err := io.ReadFull(far, frame); err != nil {
			return
		}
		if size, _, _ := proto.ParseRDSN(frame, len(frame), &req); size == len(frame) && !req.Ignore && req.Code == proto.CodeUnknown {
			_, _ = far.Write(proto.AppendErrorReply(nil, &req, proto.ErrHandlerNotFound, packed(own+":1"))) // the client reports a loss
		}
	}()
	return reached{near, own}, nil
}

// dialer knows the servers, which are written as "name=ip", at port 1.
func (n *network) dialer(servers ...string) *Dialer {
	d := &Dialer{Dial: n.dial, Resolve: n.resolve}
	var list proto.ListNodesResponse
	for _, s := range servers {
		name, ip, _ := strings.Cut(s, "=")
		list.Infos = append(list.Infos, proto.NodeInfo{Node: packed(net.JoinHostPort(ip, "1")), HPNode: proto.NewHostPort(name, 1)})
	}
	d.Learn(&list)
	return d
}

func connect(t *testing.T, d *Dialer, address string) (own string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	conn, err := d.Connect(ctx, address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.(reached).own, nil
}

func TestConnectReachesTheAdvertisedServer(t *testing.T) {
	type m = map[string]string
	flat, db1 := m{"10.0.0.1": "10.0.0.1"}, []string{"db1=10.0.0.1"}
	for _, c := range []struct {
		name            string
		known           []string
		names, servers  m
		address, dialed string
		want            string // the server's own address, or a part of the error
	}{
		{"by name", db1, m{"db1": "10.0.0.1"}, flat, "db1:1", "db1:1", "10.0.0.1"},
		{"NAT", db1, m{"db1": "192.0.2.1"}, m{"192.0.2.1": "10.0.0.1"}, "db1:1", "db1:1 db1:1", "10.0.0.1"},
		{"NAT, asked by IP", db1, m{"db1": "192.0.2.1"}, m{"192.0.2.1": "10.0.0.1"}, "10.0.0.1:1", "db1:1 db1:1", "10.0.0.1"},
		{"unknown name", db1, nil, flat, "db1:1", "10.0.0.1:1", "10.0.0.1"},
		{"unknown name, port of an event loop", db1, nil, flat, "db1:7", "10.0.0.1:7", "10.0.0.1"},
		{"silent resolver", db1, m{"db1": "hang"}, flat, "db1:1", "10.0.0.1:1", "10.0.0.1"},
		{"wildcard DNS", db1, m{"db1": "192.0.2.9"}, flat, "db1:1", "db1:1 10.0.0.1:1", "10.0.0.1"},
		{"same name in another cluster", db1, m{"db1": "10.9.0.1"}, m{"10.9.0.1": "10.9.0.1", "10.0.0.1": "10.0.0.1"}, "db1:1", "db1:1 10.0.0.1:1", "10.0.0.1"},
		{"only the other cluster", db1, m{"db1": "10.9.0.1"}, m{"10.9.0.1": "10.9.0.1"}, "db1:1", "db1:1 10.0.0.1:1", "leads to another server"},
		{"server down", db1, m{"db1": "10.0.0.1"}, nil, "db1:1", "db1:1", "dial db1:1"},
		{"shared loopback address", []string{"db1=127.0.1.1", "db2=127.0.1.1"}, nil, m{"127.0.1.1": "127.0.1.1"}, "db2:1", "db2:1", "no such host"},
		{"remote loopback address", []string{"db2=127.0.1.1"}, m{"db2": "10.0.0.2"}, m{"127.0.1.1": "127.0.1.1"}, "db2:1", "db2:1", "dial db2:1"},
		{"name with IPv6 only", []string{"db1=fd00::1"}, m{"db1": "fd00::1"}, m{"fd00::1": "fd00::1"}, "db1:1", "db1:1", "fd00::1"},
		{"IPv6 address", []string{"fd00::1=fd00::1"}, nil, m{"fd00::1": "fd00::1"}, "[fd00::1]:1", "[fd00::1]:1", "fd00::1"},
		{"IPv4 address", []string{"10.0.0.1=10.0.0.1"}, nil, flat, "10.0.0.1:1", "10.0.0.1:1", "10.0.0.1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &network{names: c.names, servers: c.servers}
				own, err := connect(t, n.dialer(c.known...), c.address)
				if err == nil && own != c.want || err != nil && (net.ParseIP(c.want) != nil || !strings.Contains(err.Error(), c.want)) {
					t.Errorf("reached %q, %v; want %s", own, err, c.want)
				}
				if got := strings.Join(n.dialed, " "); got != c.dialed {
					t.Errorf("dialed %s, want %s", got, c.dialed)
				}
			})
		})
	}
}

func TestNameIsVerifiedAgainWhenItMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{names: map[string]string{"db1": "192.0.2.1"}, servers: map[string]string{"192.0.2.1": "10.0.0.1", "10.9.0.1": "10.9.0.1"}}
		d := n.dialer("db1=10.0.0.1")
		for range 2 {
			if _, err := connect(t, d, "db1:1"); err != nil {
				t.Fatal(err)
			}
		}
		if len(n.dialed) != 3 {
			t.Errorf("one query and two connections dialed %v", n.dialed)
		}
		n.names["db1"] = "10.9.0.1"
		if own, err := connect(t, d, "db1:1"); err == nil {
			t.Errorf("reached %s", own)
		}
	})
}

func TestReusedIPAddressBelongsToItsLatestOwner(t *testing.T) {
	n := &network{servers: map[string]string{"10.0.0.1": "10.0.0.1"}}
	d := n.dialer("db1=10.0.0.1")
	d.Learn(&proto.ListNodesResponse{Infos: []proto.NodeInfo{{Node: packed("10.0.0.1:1"), HPNode: proto.NewHostPort("db2", 1)}}})
	if _, err := connect(t, d, "db2:1"); err != nil {
		t.Errorf("the new owner: %v", err)
	}
	if own, err := connect(t, d, "db1:1"); err == nil {
		t.Errorf("the former owner was taken to be at %s", own)
	}
}

func TestCertificateNamesTheServer(t *testing.T) {
	for _, c := range []struct{ address, certified, verified string }{
		{"db1:1", "db1", "db1"},
		{"10.0.0.1:1", "db1", "db1"},
		{"db1:7", "db1", "db1"},
		{"db1:1", "10.0.0.1", "db1 10.0.0.1"},
		{"db1:1", "metas.example", "db1 metas.example"},
		{"10.0.0.1:2", "metas.example", "metas.example"},
		{"db1:1", "db2", "db1"},
		{"db1:1", "10.0.0.2", "db1"},
	} {
		certificate := &x509.Certificate{DNSNames: []string{c.certified}}
		if ip := net.ParseIP(c.certified); ip != nil {
			certificate = &x509.Certificate{IPAddresses: []net.IP{ip}}
		}
		n := &network{names: map[string]string{"db1": "10.0.0.1"}, servers: map[string]string{"10.0.0.1": "10.0.0.1"}}
		d := n.dialer("db1=10.0.0.1", "db2=10.0.0.2")
		d.NoteMeta("metas.example", "10.0.0.1", "2")
		var verified []string
		d.Handshake = func(_ context.Context, conn net.Conn, host string) (net.Conn, error) {
			verified = append(verified, host)
			if err := certificate.VerifyHostname(host); err != nil {
				return nil, errors.Join(err, conn.Close())
			}
			return conn, nil
		}
		_, err := connect(t, d, c.address)
		if strings.Join(verified, " ") != c.verified || (err == nil) != slices.Contains(verified, c.certified) {
			t.Errorf("%+v: verified %v: %v", c, verified, err)
		}
	}
}
