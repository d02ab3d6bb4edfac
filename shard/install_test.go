package shard

import (
	"os"
	"testing"

	"pegasus/consensus/driver"
	"pegasus/engine/rocks"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
)

// A table is dropped while the checkpoint of a learner takes the place of its store. What the
// learner had prepared went with the old store, so there is nothing that closing could keep, and
// the replica is closed in good order, also when the checkpoint cannot be opened.
func TestCloseDuringInstall(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name            string
		swapped, broken bool
	}{{name: "before the log has forgotten it"}, {name: "when it is in place", swapped: true}, {name: "when it is broken", swapped: true, broken: true}} {
		t.Run(tc.name, func(t *testing.T) {
			h := newHotMember(t, false, 1)
			shared, err := rocks.NewShared(rocks.SharedOptions{})
			if err != nil {
				t.Fatal(err)
			}
			h.node.shared = shared
			dir := datadir.Replica{Path: t.TempDir()}
			if err := os.Mkdir(dir.Store(), 0o755); err != nil {
				t.Fatal(err)
			}
			if !tc.broken {
				writeStore(t, dir.Staging(), shared)
			}
			h.turn(func() {
				h.prepare(1) // prepared, and not known to be committed
				h.synced()
				h.p.dir = dir
				h.p.install.decree = 9
				h.p.tasks.want(driver.Install)
				h.p.life.StartReady(&h.p.tasks)
				if !tc.swapped {
					h.p.close()
				}
			})
			h.sync() // the log has forgotten it, and the checkpoint takes the place of the store
			if tc.swapped {
				m := next[*checkpointInstalled](h.solo)
				if (m.err != nil) != tc.broken {
					t.Fatal(m.err)
				}
				h.turn(func() { h.p.close(); m.deliver(h.sh) })
			}
			testenv.Eventually(t, "the replica is closed", func() (gone bool) {
				h.sync()
				for h.deliverOne() {
				}
				h.do(func() {
					gone = h.sh.partitions[h.p.gpid] == nil
					if h.p.life.Failed() {
						t.Error(describe(h.p))
						gone = true
					}
				})
				return gone
			})
			if tc.broken {
				return
			}
			store, err := rocks.Open(dir.Store(), rocks.Options{Shared: shared, MustExist: true})
			if err != nil {
				t.Fatal(err)
			}
			if got := store.FlushedDecree(); got != 9 {
				t.Errorf("decree %d lies on the disk, want 9", got)
			}
			if err := store.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// writeStore makes a store of decree 9.
func writeStore(t *testing.T, path string, shared *rocks.Shared) {
	t.Helper()
	store, err := rocks.Open(path, rocks.Options{Shared: shared})
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Apply(9, putBatch("k", "", "v")); err != nil {
		t.Error(err)
	}
	if _, err := store.Flush(); err != nil {
		t.Error(err)
	}
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}
