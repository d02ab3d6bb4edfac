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
	"pegasus/conf/testcluster"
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
	handle, err := w.client.OpenTable(testcluster.Context(w.t), table)
	w.Must(err)
	for i := range 30 {
		key := fmt.Append(nil, prefix, i)
		got := key
		testenv.Succeeds(w.t, "the partition of "+string(key)+" answers", func() (err error) {
			if write {
				return handle.Set(testcluster.Context(w.t), key, nil, key)
			}
			got, err = handle.Get(testcluster.Context(w.t), key, nil)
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
	w.Must(w.Pause(name))
	w.Must(fs.WalkDir(os.DirFS(data), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		image[path] = &fstest.MapFile{Mode: e.Type()}
		if !e.IsDir() {
			image[path].Data, err = os.ReadFile(filepath.Join(data, path))
		}
		return err
	}))
	w.Must(w.Resume(name))
	return func() { w.Must(errors.Join(os.RemoveAll(data), os.CopyFS(data, image))) }
}

// outage stops all replica servers at one moment, so that none goes on without the others.
func (w *world) outage() (all []string) {
	w.t.Helper()
	all = w.Names(onebox.Replica)
	w.Must(w.Pause(all...))
	w.Must(w.Kill(all...))
	return all
}

// longGrace keeps a server in its groups while it is paused for a snapshot, or stalls on a busy
// machine.
const longGrace = "[replication]\ngrace = \"1m\""

// shortenGrace gives the replica servers the default grace from their next start on.
func (w *world) shortenGrace() {
	w.t.Helper()
	for _, name := range w.Names(onebox.Replica) {
		file := w.Named(name).Config()
		text, err := os.ReadFile(file)
		w.Must(err)
		w.Must(os.WriteFile(file, []byte(strings.Replace(string(text), longGrace, "", 1)), 0o644))
	}
}

func (w *world) quarantined(name string) []string {
	w.t.Helper()
	dirs, err := filepath.Glob(filepath.Join(w.dataOf(name), "*", "*.quarantined"))
	w.Must(err)
	return dirs
}

// After a full outage one server, primary of some partitions and secondary of the others, comes back
// with less than it had.
func TestRolledBackServerLosesNothing(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	// The long grace lets all servers start before any gives another up, also on a busy machine.
	w := open(t, onebox.Options{Metas: 1, ReplicaExtra: longGrace})
	w.fill("a")
	logged := map[string]string{"snapshot": "replica was rolled back", "log files": "shard log lost records"}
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
				w.Must(os.Remove(name))
			}
		}
		w.Must(w.Start(all...))
		w.has("a")
		w.has(loss)
		w.fill("after " + loss)
		w.Settle()
		w.has(loss)
		node := w.Named(victim)
		if log, err := os.ReadFile(node.Log()); err != nil || !strings.Contains(string(log), logged[loss]) {
			t.Errorf("after the loss of %s, %s has not logged %q: %v", loss, victim, logged[loss], err)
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
		MetaExtra: "[cluster]\nlive_percentage = 0\nmin_live_nodes = 1", ReplicaExtra: longGrace,
	})
	w.Settle()
	w.fill("a")
	restored := w.primaries()[0]
	restore := w.snapshot(restored)
	lose(w)
	intact = slices.DeleteFunc(w.outage(), func(name string) bool { return name == restored })
	restore()
	w.shortenGrace()
	w.Must(w.Start(restored))
	w.has("a")
	return w, intact
}

// The restored server resumes alone. The first intact one that returns is ahead of it; the second
// returns when the group has written more than it had lost.
func TestLateIntactServersAreQuarantined(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w, intact := resumeAlone(t, func(w *world) { w.fill("lost") })
	for _, name := range intact {
		w.Must(w.Start(name))
		testenv.Eventually(t, name+" has quarantined its replica", func() bool { return len(w.quarantined(name)) == 1 })
		w.fill("b")
		w.fill("c")
	}
	w.Settle()
	w.has("c")
	testenv.Eventually(t, "the metas report both quarantined replicas", func() bool {
		identity, err := admin.New(w.client).Identity(testcluster.Context(t))
		return err == nil && len(identity.Problems) == 2 && identity.Problems[0].Kind == proto.ProblemQuarantinedReplica
	})
}

// replaceIntact is resumeAlone for a group that is complete again when the intact server returns,
// so that nobody invites it to learn and the meta discards its replica.
func replaceIntact(t *testing.T, lose func(*world)) (w *world, intact string) {
	t.Helper()
	w = start(t, onebox.Options{
		Metas: 1, Tables: []onebox.Table{{Name: table, Partitions: 1, Replicas: 2}},
		MetaExtra: "[cluster]\nreplica_assign_delay = \"0s\"\nstale_replica_delay = \"0s\"", ReplicaExtra: longGrace,
	})
	w.Must(w.client.WaitHealthy(testcluster.Context(t), table, 2))
	w.fill("a")
	restored := w.primaries()[0]
	restore := w.snapshot(restored)
	lose(w)
	var members []string
	testenv.Eventually(t, "the partition has both members", func() bool {
		config, err := w.client.QueryConfig(testcluster.Context(t), table)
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
	w.shortenGrace()
	w.Must(w.Start(others...))
	w.fill("b")
	w.Must(w.client.WaitHealthy(testcluster.Context(t), table, 2))
	w.Must(w.Start(intact))
	return w, intact
}

func TestUnneededIntactReplicaIsQuarantined(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w, intact := replaceIntact(t, func(w *world) { w.fill("lost") })
	testenv.Eventually(t, intact+" has quarantined its replica", func() bool { return len(w.quarantined(intact)) == 1 })
}
