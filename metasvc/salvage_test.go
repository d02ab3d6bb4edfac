package metasvc

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// TestSalvage: two of three meta servers lose their disks. The group stops serving and names the
// remedy, which brings it back with its tables.
func TestSalvage(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, func(o *server.Options) { o.Grace = time.Hour })
	startNode(t, 1, g.metas())
	g.create("kept", 2, 1)
	for i := range 3 {
		testenv.Eventually(t, "all metas know the table and its primaries", func() (known bool) {
			g.servers[i].OnLoop(func() {
				q := g.servers[i].Core.Routing().LastKnown(&proto.QueryCfgRequest{AppName: "kept"})
				known = q != nil && len(q.Partitions) == 2 && q.Partitions[0].Primary.IsValid() && q.Partitions[1].Primary.IsValid()
			})
			return known
		})
	}
	for i := range 3 {
		g.stop(i)
	}
	for i := range 2 {
		if err := os.RemoveAll(g.dirs[i]); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 3 {
		g.start(i)
	}
	testenv.Eventually(t, "the page says what to do", func() bool {
		_, _, text := g.page(0, "/ready", "")
		return strings.Contains(text, "2 of the 3 members") && strings.Contains(text, "--backup")
	})
	options := func(i int) server.Options {
		return server.Options{Options: core.Options{ClusterName: "onebox"}, Advertise: g.peers[i].Address, Peers: g.peers, DataDir: g.dirs[i]}
	}
	backup := filepath.Join(t.TempDir(), "last")
	if _, err := server.Salvage(options(2), backup); err == nil {
		t.Error("the journal of a running meta was read")
	}
	for i := range 3 {
		g.stop(i)
	}
	if _, err := server.Salvage(options(0), backup); !errors.Is(err, journal.ErrNoJournal) {
		t.Errorf("salvage from an empty disk: %v", err)
	}
	text, err := server.Salvage(options(2), backup)
	if err != nil || !strings.Contains(text, "1 tables, 2 partitions, 1 nodes") {
		t.Fatalf("%q, %v", text, err)
	}
	for i := range 3 {
		if err := os.RemoveAll(g.dirs[i]); err != nil {
			t.Fatal(err)
		}
		if _, err := server.Restore(options(i), backup); err != nil {
			t.Fatal(err)
		}
		g.start(i)
	}
	g.create("next", 1, 1)
	g.assigned("kept")
}
