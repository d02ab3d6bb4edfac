package metasvc

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/metasvc/internal/server"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// TestReady: a meta server is ready while it knows the leader, and a new group names the member
// that it is waiting for.
func TestReady(t *testing.T) {
	t.Parallel()
	g := &group{t: t, failed: make(chan error, 3), servers: make([]*Server, 3)}
	for range 3 {
		g.peers = append(g.peers, server.Peer{Address: heldport.Address(t), Raft: heldport.Address(t)})
		g.dirs = append(g.dirs, t.TempDir())
	}
	defer func() {
		for i := range g.servers {
			g.stop(i)
		}
	}()
	g.start(0)
	g.start(1)
	testenv.Eventually(t, "the page says who is missing", func() bool {
		status, _, text := g.page(0, "/ready", "")
		return status == 503 && strings.Contains(text, "and "+g.peers[2].Address+" did not answer yet")
	})
	if waiting := fmt.Sprint(g.command(0, "meta.members")["waiting"]); !strings.Contains(waiting, g.peers[2].Address) {
		t.Errorf("meta.members says that it waits for %q", waiting)
	}
	g.start(2)
	for i := range g.servers {
		testenv.Eventually(t, "all are ready", func() bool {
			status, _, text := g.page(i, "/ready", "")
			return status == 200 && text == "ready\n"
		})
	}
	// A group that has lost its majority is not ready.
	g.stop(0)
	g.stop(1)
	testenv.Eventually(t, "the last one is not ready", func() bool {
		status, _, text := g.page(2, "/ready", "")
		return status == 503 && strings.Contains(text, "no leader")
	})
}

// TestMembersShowTheDead: the member list shows which members do not respond, so that a rolling
// restart can wait.
func TestMembersShowTheDead(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	states := func() map[string]string {
		out := map[string]string{}
		list, _ := g.ok("meta.members")["members"].([]any)
		for _, m := range list {
			m := m.(map[string]any)
			out[fmt.Sprint(m["address"])] = fmt.Sprint(m["state"], " ", m["vote"])
		}
		return out
	}
	all := func(want string) bool {
		n := 0
		for _, s := range states() {
			if s == want {
				n++
			}
		}
		return n == 3
	}
	testenv.Eventually(t, "all are alive", func() bool { return all("alive true") })
	dead := (g.leader() + 1) % 3
	g.stop(dead)
	testenv.Eventually(t, "the dead one is shown", func() bool { return states()[g.peers[dead].Address] == "unreachable true" })
	g.start(dead)
	testenv.Eventually(t, "all are alive again", func() bool { return all("alive true") })
}
