package journal

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

func TestMemberThatMissedAllReplacementsRejoinsWithAnEmptyDisk(t *testing.T) {
	dir, g := t.TempDir(), newMembers(t, 3, 0)
	g.write(t, "before")
	absent := g[0]
	absent.close(t)
	list := []Member{absent.cfg.Members[0], {ID: "m3", Address: heldport.Address(t)}, {ID: "m4", Address: heldport.Address(t)}}
	for i := 1; i < len(g); i++ {
		old, successor := g[i], &member{cfg: g[i].cfg}
		successor.cfg.Self, successor.cfg.Dir, successor.cfg.Listener = list[i].ID, filepath.Join(dir, list[i].ID), nil
		successor.cfg.Members, successor.cfg.Join = list, true
		successor.start(t)
		running := members{g[1], g[2], successor}
		t.Cleanup(func() { successor.close(t) })
		testenv.Succeeds(t, "the addition", func() error { return running.leader(t).j.Add(list[i]) })
		running.voting(t, 4)
		testenv.Succeeds(t, "the removal", func() error { return running.leader(t).j.Remove(old.cfg.Self) })
		old.close(t)
		g[i] = successor
	}

	absent.cfg.Members = list
	cfg := absent.cfg
	var err error
	cfg.Listener, err = net.Listen("tcp", list[0].Address)
	testenv.Must(t, err)
	if _, err = Open(cfg, &tape{}); err == nil || !strings.Contains(err.Error(), "move its data directory away") {
		t.Fatalf("the start with the old disk: %v", err)
	}
	absent.wipe(t)
	absent.start(t)
	g.write(t, "after")
	testenv.Eventually(t, "the member has all entries", func() bool { return absent.t.has("before") && absent.t.has("after") })
}
