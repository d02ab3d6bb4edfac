//go:build system

package metasvc

import (
	"net"
	"net/http"
	"sync"
	"testing"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// gate is a listener that blocks all traffic while it is locked.
type gate struct {
	net.Listener
	sync.RWMutex
}

type gated struct {
	net.Conn
	gate *gate
}

func (g *gate) Accept() (net.Conn, error) {
	c, err := g.Listener.Accept()
	return gated{c, g}, err
}

func (c gated) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.gate.RLock()
	defer c.gate.RUnlock()
	return n, err
}

// TestDeposed: a deposed leader that does not know it yet must not deny a table that its successor
// has created. It waits until it learns of the successor, then redirects clients to it.
func TestDeposed(t *testing.T) {
	t.Parallel()
	gates := map[string]*gate{}
	g := startGroup(t, 3, realElections, func(o *server.Options) {
		gates[o.Advertise] = &gate{Listener: o.RaftListen}
		o.RaftListen = gates[o.Advertise]
	})
	startNode(t, 1, g.metas())
	lead := g.leader()
	old := (lead + 1) % 3
	s, gate := g.servers[old], gates[g.peers[old].Address]

	gate.Lock()
	defer gate.Unlock()
	testenv.Eventually(t, "the member hears of no leader", func() (alone bool) {
		s.OnLoop(func() { alone = !s.Leader.Address.IsValid() })
		return alone
	})
	s.OnLoop(func() {
		s.Leader = core.Leadership{Role: core.Leading}
		s.Step(s.Leader)
	})
	testenv.Eventually(t, "the leader creates a table", func() bool {
		var r proto.CreateAppResponse
		err := ask(t, g.peers[lead].Address, proto.CodeCMCreateApp, &proto.CreateAppRequest{AppName: "t",
			Options: proto.CreateAppOptions{PartitionCount: 4, ReplicaCount: 1, AppType: "pegasus", IsStateful: true, SuccessIfExist: true}}, &r)
		return err == proto.ErrOK && r.Err == proto.ErrOK
	})

	var wg sync.WaitGroup
	var query proto.QueryCfgResponse
	wg.Add(2)
	go func() {
		defer wg.Done()
		if err := ask(t, g.peers[old].Address, proto.CodeCMQueryPartitionConfigByIndex, &proto.QueryCfgRequest{AppName: "t", WantShards: new(bool)}, &query); err != proto.ErrOK {
			t.Error(err)
		}
	}()
	go func() {
		defer wg.Done()
		resp, err := http.Get("http://" + g.peers[old].Address + "/meta/app?name=t")
		if err != nil {
			t.Error(err)
			return
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("page: %s", resp.Status)
		}
	}()
	testenv.Eventually(t, "both wait", func() (both bool) {
		s.OnLoop(func() { both = len(s.Unconfirmed) == 2 })
		return both
	})
	s.Lead(journal.Status{})
	wg.Wait()
	if query.Err != proto.ErrForwardToOthers {
		t.Errorf("a meta that leads no more: %v", query.Err)
	}
}
