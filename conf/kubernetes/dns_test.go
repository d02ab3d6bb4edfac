//go:build system

package kubernetes

import (
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
)

// nameServer stands in for the DNS server of Kubernetes: it resolves the registered names, and
// answers NXDOMAIN for all others.
type nameServer struct {
	conn net.PacketConn

	mu    sync.Mutex
	known map[string]netip.Addr
}

func startNameServer(t *testing.T, address string) *nameServer {
	t.Helper()
	conn, err := net.ListenPacket("udp4", address)
	if err != nil {
		t.Fatal(err)
	}
	s := &nameServer{conn: conn, known: map[string]netip.Addr{}}
	t.Cleanup(func() { conn.Close() })
	go s.serve()
	return s
}

func (s *nameServer) set(name, address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known[name] = netip.MustParseAddr(address)
}

func (s *nameServer) remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.known, name)
}

func (s *nameServer) serve() {
	question := make([]byte, 512)
	for {
		n, from, err := s.conn.ReadFrom(question)
		if err != nil {
			return // closed
		}
		if reply := s.answer(question[:n]); reply != nil {
			_, _ = s.conn.WriteTo(reply, from) // a client without a reply retries
		}
	}
}

const (
	dnsHeader   = 12
	typeA       = 1
	noSuchName  = 3
	isReply     = 0x8180 // with recursion, which resolvers want
	answerBytes = 16
)

// answer makes the reply to a question: its header, the question again, and an address if there is
// one.
func (s *nameServer) answer(question []byte) []byte {
	var labels []string
	at := dnsHeader
	for at < len(question) && question[at] != 0 {
		next := at + 1 + int(question[at])
		if next > len(question) {
			return nil
		}
		labels = append(labels, string(question[at+1:next]))
		at = next
	}
	end := at + 1 + 4 // the type and class follow
	if end > len(question) {
		return nil
	}
	s.mu.Lock()
	address, ok := s.known[strings.ToLower(strings.Join(labels, "."))]
	s.mu.Unlock()
	reply := make([]byte, end, end+answerBytes)
	copy(reply, question)
	flags, answers := uint16(isReply), uint16(0)
	switch {
	case !ok:
		flags |= noSuchName
	case binary.BigEndian.Uint16(question[at+1:]) == typeA:
		answers = 1
	}
	binary.BigEndian.PutUint16(reply[2:], flags)
	binary.BigEndian.PutUint16(reply[4:], 1)
	binary.BigEndian.PutUint16(reply[6:], answers)
	clear(reply[8:dnsHeader]) // no other sections, whatever the query had
	if answers == 1 {
		ip := address.As4()
		// The name of the question, type A, class IN, for 5 seconds, 4 bytes.
		reply = append(reply, 0xc0, dnsHeader, 0, typeA, 0, 1, 0, 0, 0, 5, 0, 4)
		reply = append(reply, ip[:]...)
	}
	return reply
}

// resolver returns a resolver that queries this server, for a client in this process.
func (s *nameServer) resolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "udp4", s.conn.LocalAddr().String())
	}}
}
