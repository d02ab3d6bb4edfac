package faults

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// fill writes 30 records whose keys begin with prefix.
func (w *world) fill(prefix string) {
	w.t.Helper()
	w.eachKey(prefix, true)
}

// has checks the records that fill has written.
func (w *world) has(prefix string) {
	w.t.Helper()
	w.eachKey(prefix, false)
}

func (w *world) eachKey(prefix string, write bool) {
	w.t.Helper()
	handle, err := w.client.OpenTable(contextFor(w.t), table)
	w.ok(err)
	for i := range 30 {
		key := fmt.Append(nil, prefix, i)
		got := key
		testenv.Succeeds(w.t, "the partition of "+string(key)+" answers", func() (err error) {
			if write {
				return handle.Set(contextFor(w.t), key, nil, key)
			}
			got, err = handle.Get(contextFor(w.t), key, nil)
			return err
		})
		if string(got) != string(key) {
			w.t.Fatalf("%s is %q", key, got)
		}
	}
}

func (w *world) dataOf(name string) string { return filepath.Join(w.Dir, name, "data") }

// snapshot copies the disk of an idle server, and returns a function that restores the copy. The
// copy is in memory: writing it to a busy disk could prolong the pause until the server is
// replaced.
func (w *world) snapshot(name string) (restore func()) {
	w.t.Helper()
	data, image := w.dataOf(name), fstest.MapFS{}
	w.ok(w.Pause(name))
	w.ok(fs.WalkDir(os.DirFS(data), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		image[path] = &fstest.MapFile{Mode: e.Type()}
		if !e.IsDir() {
			image[path].Data, err = os.ReadFile(filepath.Join(data, path))
		}
		return err
	}))
	w.ok(w.Resume(name))
	return func() { w.ok(errors.Join(os.RemoveAll(data), os.CopyFS(data, image))) }
}

// outage stops all replica servers at one moment, so that none goes on without the others.
func (w *world) outage() (all []string) {
	w.t.Helper()
	all = names(onebox.Replica, w.Cluster)
	w.ok(w.Pause(all...))
	w.ok(w.Kill(all...))
	return all
}

func (w *world) quarantined(name string) []string {
	w.t.Helper()
	dirs, err := filepath.Glob(filepath.Join(w.dataOf(name), "*", "*.quarantined"))
	w.ok(err)
	return dirs
}

// After a full outage one server, primary of some partitions and secondary of the others, comes back
// with less than it had.
func TestRolledBackServerLosesNothing(t *testing.T) {
	t.Parallel()
	// The long grace lets all servers start before any gives another up, also on a busy machine.
	w := open(t, onebox.Options{Metas: 1, ReplicaExtra: "[replication]\ngrace = \"1m\""})
	w.fill("a")
	for _, loss := range []string{"snapshot", "log files"} {
		victim := w.busiest()
		restore := w.snapshot(victim)
		w.fill(loss)
		all := w.outage()
		if loss == "snapshot" {
			restore()
		} else {
			files, err := filepath.Glob(filepath.Join(w.dataOf(victim), "slog", "*", "*.log"))
			if err != nil || len(files) == 0 {
				t.Fatalf("log files: %v, %v", files, err)
			}
			for _, name := range files {
				w.ok(os.Remove(name))
			}
		}
		w.ok(w.Start(all...))
		w.has("a")
		w.has(loss)
		w.fill("after " + loss)
		w.healthy()
		w.has(loss)
		node, err := w.Node(victim)
		w.ok(err)
		if log, err := os.ReadFile(node.Log()); err != nil || !strings.Contains(string(log), "replica was rolled back") {
			t.Errorf("after the loss of %s, %s has not logged the rollback: %v", loss, victim, err)
		}
		for _, name := range all {
			if dirs := w.quarantined(name); len(dirs) > 0 {
				t.Errorf("nothing was lost, and %v is quarantined", dirs)
			}
		}
	}
}

// resumeAlone restores the primary of a partition to the time before lose, and starts it alone after
// a full outage. It returns the intact servers, which are down.
func resumeAlone(t *testing.T, lose func(*world)) (w *world, intact []string) {
	t.Helper()
	w = start(t, onebox.Options{
		Metas: 1, Tables: []onebox.Table{{Name: table, Partitions: 1, Replicas: replicas}},
		// By default the metas change no group while most servers are down.
		MetaExtra: "[cluster]\nlive_percentage = 0\nmin_live_nodes = 1",
	})
	w.healthy()
	w.fill("a")
	restored := w.primaries()[0]
	restore := w.snapshot(restored)
	lose(w)
	intact = slices.DeleteFunc(w.outage(), func(name string) bool { return name == restored })
	restore()
	w.ok(w.Start(restored))
	w.has("a")
	return w, intact
}

// The restored server resumes alone. The first intact one that returns is ahead of it; the second
// returns when the group has written more than it had lost.
func TestLateIntactServersAreQuarantined(t *testing.T) {
	t.Parallel()
	w, intact := resumeAlone(t, func(w *world) { w.fill("lost") })
	for _, name := range intact {
		w.ok(w.Start(name))
		testenv.Eventually(t, name+" has quarantined its replica", func() bool { return len(w.quarantined(name)) == 1 })
		w.fill("b")
		w.fill("c")
	}
	w.healthy()
	w.has("c")
	testenv.Eventually(t, "the metas report both quarantined replicas", func() bool {
		identity, err := admin.New(w.client).Identity(contextFor(t))
		return err == nil && len(identity.Problems) == 2 && identity.Problems[0].Kind == proto.ProblemQuarantinedReplica
	})
}

// replaceIntact is resumeAlone for a group that is complete again when the intact server returns,
// so that nobody invites it to learn and the meta discards its replica.
func replaceIntact(t *testing.T, lose func(*world)) (w *world, intact string) {
	t.Helper()
	w = start(t, onebox.Options{
		Metas: 1, Tables: []onebox.Table{{Name: table, Partitions: 1, Replicas: 2}},
		MetaExtra: "[cluster]\nreplica_assign_delay = \"0s\"\nstale_replica_delay = \"0s\"",
	})
	w.ok(w.client.WaitHealthy(contextFor(t), table, 2))
	w.fill("a")
	restored := w.primaries()[0]
	restore := w.snapshot(restored)
	lose(w)
	var members []string
	testenv.Eventually(t, "the partition has both members", func() bool {
		config, err := w.client.QueryConfig(contextFor(t), table)
		if err != nil || len(config.Partitions[0].Secondaries) == 0 {
			return false
		}
		members = []string{config.Partitions[0].Primary.String(), config.Partitions[0].Secondaries[0].String()}
		return true
	})
	intact = w.Nodes[slices.IndexFunc(w.Nodes, func(n *onebox.Node) bool {
		return n.Name != restored && slices.Contains(members, n.Address)
	})].Name
	others := slices.DeleteFunc(w.outage(), func(name string) bool { return name == intact })
	restore()
	w.ok(w.Start(others...))
	w.fill("b")
	w.ok(w.client.WaitHealthy(contextFor(t), table, 2))
	w.ok(w.Start(intact))
	return w, intact
}

func TestUnneededIntactReplicaIsQuarantined(t *testing.T) {
	t.Parallel()
	w, intact := replaceIntact(t, func(w *world) { w.fill("lost") })
	testenv.Eventually(t, intact+" has quarantined its replica", func() bool { return len(w.quarantined(intact)) == 1 })
}
