package journal

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// wantRefusal checks that a member does not start, also at the second attempt.
func wantRefusal(t *testing.T, cfg Config) {
	t.Helper()
	for range 2 {
		var err error
		cfg.Listener, err = net.Listen("tcp", "127.0.0.1:0")
		testenv.Must(t, err)
		j, err := Open(cfg, &tape{})
		if err == nil {
			testenv.Must(t, j.Close())
		}
		if !errors.Is(err, errDamaged) {
			t.Fatalf("the start returned %v", err)
		}
	}
}

// restoredMember returns a stopped member with a snapshot and an empty log, like one that has just
// caught up.
func restoredMember(t *testing.T, v proto.ClusterVersion) Config {
	cfg := Config{Dir: t.TempDir(), Self: "a", Members: []Member{{"a", heldport.Address(t)}, {"b", heldport.Address(t)}}}
	testenv.Must(t, Restore(cfg, []byte("state")))
	var err error
	cfg.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	j, err := Open(cfg, &tape{})
	testenv.Must(t, err)
	j.SetVersion(clusterversion.StampOf(v))
	testenv.Must(t, j.Close())
	return cfg
}

func TestSnapshotIsNotNotedBeforeClusterVersion7(t *testing.T) {
	cfg := restoredMember(t, clusterversion.SnapshotNotes-1)
	store, _, err := openStores(&cfg)
	testenv.Must(t, err)
	defer store.Close()
	if index, err := storedNumber(store, keySnapshot); index != 0 || err != nil {
		t.Errorf("the store has the index %d: %v", index, err)
	}
}

func TestMemberWithDamagedFilesDoesNotStart(t *testing.T) {
	cut := func(length int) func(string, string) error {
		return func(dir, _ string) error { return os.Truncate(filepath.Join(dir, storeFile), int64(length)) }
	}
	for name, damage := range map[string]func(dir, snapshot string) error{
		"store missing":    func(dir, _ string) error { return os.Remove(filepath.Join(dir, storeFile)) },
		"store empty":      cut(0),
		"store of a byte":  cut(1),
		"store of 2 pages": cut(2 * os.Getpagesize()),
		"snapshot missing": func(_, snapshot string) error { return os.RemoveAll(snapshot) },
		"snapshot unnamed": func(_, snapshot string) error { return os.Truncate(filepath.Join(snapshot, "meta.json"), 0) },
		"snapshot short":   func(_, snapshot string) error { return os.Truncate(filepath.Join(snapshot, "state.bin"), 1) },
	} {
		t.Run(name, func(t *testing.T) {
			cfg := restoredMember(t, clusterversion.Latest)
			snapshots, err := filepath.Glob(filepath.Join(cfg.Dir, "snapshots", "*"))
			testenv.Must(t, err)
			testenv.Must(t, damage(cfg.Dir, snapshots[0]))
			wantRefusal(t, cfg)
		})
	}
}

func TestSoleMemberWithoutItsStoreBeginsNoNewGroup(t *testing.T) {
	g := newMembers(t, 1, 0)
	g.write(t, "entry")
	g[0].j.SetVersion(clusterversion.StampOf(clusterversion.Latest))
	g[0].close(t)
	testenv.Must(t, os.Remove(filepath.Join(g[0].cfg.Dir, storeFile)))
	wantRefusal(t, g[0].cfg)
}
