package metasvc

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
	"pegasus/netcore/resolver"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// hosts are the names that the meta servers of a test can resolve.
type hosts struct {
	mu    sync.Mutex
	known map[string]string
}

func (h *hosts) set(name, ip string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.known[name] = ip
}

func (h *hosts) resolve(_ context.Context, name string) ([]netip.Addr, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if ip, ok := h.known[name]; ok {
		return []netip.Addr{netip.MustParseAddr(ip)}, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// TestNames: three meta servers start a group before any name resolves. The leader's address that
// clients get follows its name, and the other names never resolve.
func TestNames(t *testing.T) {
	t.Parallel()
	h := &hosts{known: map[string]string{}}
	names := resolver.New(h.resolve, nil)
	defer names.Close()
	g := &group{t: t, failed: make(chan error, 3), servers: make([]*Server, 3)}
	var listen []string
	for i := range 3 {
		listen = append(listen, heldport.Address(t))
		_, port, _ := net.SplitHostPort(listen[i])
		g.peers = append(g.peers, server.Peer{Address: fmt.Sprintf("meta-%d.test:%s", i, port), Raft: heldport.Address(t)})
		g.dirs = append(g.dirs, t.TempDir())
	}
	for i := range g.servers {
		g.tweak = []func(*server.Options){func(o *server.Options) {
			o.Listen, o.Resolver = listen[i], names
		}}
		g.start(i)
		defer g.stop(i)
	}
	told := func() (lead int, p proto.PartitionConfiguration) {
		for i := range g.servers {
			var r proto.QueryCfgResponse
			if err := ask(t, listen[i], proto.CodeCMQueryPartitionConfigByIndex, &proto.QueryCfgRequest{AppName: "none", WantShards: new(bool)}, &r); err != proto.ErrOK {
				t.Fatal(err)
			}
			if r.Err == proto.ErrForwardToOthers && len(r.Partitions) == 1 {
				leads := func(p server.Peer) bool { return p.Address == r.Partitions[0].HPPrimary.String() }
				return slices.IndexFunc(g.peers, leads), r.Partitions[0]
			}
		}
		return -1, p
	}
	testenv.Eventually(t, "a leader without an address", func() bool {
		lead, p := told()
		return lead >= 0 && !p.Primary.IsValid()
	})
	for _, ip := range []string{"127.0.0.1", "127.0.0.2"} {
		testenv.Eventually(t, "the leader's name stands for "+ip, func() bool {
			lead, p := told()
			if lead < 0 {
				return false
			}
			host, port, _ := strings.Cut(g.peers[lead].Address, ":")
			h.set(host, ip)
			return p.Primary.String() == ip+":"+port
		})
	}
}
