package netlab

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"pegasus/netcore/testenv"
)

// NameServers are the only source of host names in an isolated test. They answer from its
// /etc/hosts, which has the names of the machines and which the resolvers no longer read.
type NameServers struct {
	// Silent makes the first or the second server drop all queries.
	Silent [2]atomic.Bool

	moved sync.Map // []netip.Addr by name
}

// StartNameServers starts two name servers on the router. Call it before any name is looked up,
// because a process notices a new resolv.conf only after some seconds.
func StartNameServers(t testing.TB, family Family) *NameServers {
	t.Helper()
	if os.Getenv(envIsolated) == "" {
		t.Fatal("StartNameServers needs Isolate")
	}
	addresses := []string{"10.213.0.53", "10.213.0.54"}
	if family == IPv6 {
		addresses = []string{"fd00:213::53", "fd00:213::54"}
	}
	s, config := new(NameServers), "search lab.test\n" // a search domain multiplies the timeouts
	for i, address := range addresses {
		ipCommands(t, exec.Command, "link set lo up", "address add "+address+" dev lo nodad")
		socket, err := net.ListenPacket("udp", net.JoinHostPort(address, "53"))
		testenv.Must(t, err)
		t.Cleanup(func() { socket.Close() })
		go s.serve(socket, &s.Silent[i])
		config += "nameserver " + address + "\n"
	}
	for name, text := range map[string]string{"resolv.conf": config, "nsswitch.conf": "passwd: files\nhosts: dns\n"} {
		file := filepath.Join(t.TempDir(), name)
		testenv.Must(t, os.WriteFile(file, []byte(text), 0o644))
		testenv.Must(t, syscall.Mount(file, "/etc/"+name, "", syscall.MS_BIND, ""))
	}
	return s
}

// Move gives a name other addresses.
func (s *NameServers) Move(name string, to ...netip.Addr) { s.moved.Store(name, to) }

func (s *NameServers) addresses(name string) (found []netip.Addr) {
	if to, ok := s.moved.Load(name); ok {
		return to.([]netip.Addr)
	}
	hosts, _ := os.ReadFile("/etc/hosts") // no names after an error
	for line := range strings.Lines(string(hosts)) {
		if words := strings.Fields(line); slices.Index(words, name) > 0 {
			if a, err := netip.ParseAddr(words[0]); err == nil {
				found = append(found, a)
			}
		}
	}
	return found
}

func (s *NameServers) serve(socket net.PacketConn, silent *atomic.Bool) {
	for query := make([]byte, 1500); ; {
		n, client, err := socket.ReadFrom(query)
		if err != nil {
			return
		}
		if !silent.Load() {
			_, _ = socket.WriteTo(s.answer(query[:n]), client) // the client repeats its query
		}
	}
}

// answer builds the reply to a well-formed query with one question (RFC 1035).
func (s *NameServers) answer(query []byte) []byte {
	const headerLen, typeA, typeAAAA, noSuchName = 12, 1, 28, 3
	var labels []string
	at := headerLen
	for ; query[at] != 0; at += 1 + int(query[at]) {
		labels = append(labels, string(query[at+1:][:query[at]]))
	}
	typeAndClass := query[at+1:][:4]
	reply := slices.Concat(query[:2], []byte{0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[headerLen:at+5])
	found := s.addresses(strings.Join(labels, "."))
	if len(found) == 0 {
		reply[3] |= noSuchName
	}
	for _, a := range found {
		if kind := binary.BigEndian.Uint16(typeAndClass); kind == typeA && a.Is4() || kind == typeAAAA && a.Is6() {
			reply[7]++ // the number of answers
			reply = slices.Concat(reply, []byte{0xc0, headerLen}, typeAndClass, []byte{0, 0, 0, 0, 0, byte(a.BitLen() / 8)}, a.AsSlice())
		}
	}
	return reply
}
