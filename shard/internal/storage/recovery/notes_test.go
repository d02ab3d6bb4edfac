package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"pegasus/engine/rocks"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
)

// serverOfVersion returns a server whose directory has a cluster version.
func serverOfVersion(t *testing.T, v proto.ClusterVersion) *server {
	s := newServer(t)
	_, err := s.set.Open(datadir.Opening{Logs: s.dir, Fresh: func() proto.NodeID { return proto.NodeID{7} }, Logger: zap.NewNop()})
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, s.set.Unlock()) })
	testenv.Must(t, s.set.JoinCluster(proto.ClusterUUID{1}, v))
	return s
}

func TestNotesNeedClusterVersion7(t *testing.T) {
	for v, want := range map[proto.ClusterVersion]int{clusterversion.StoreNotes - 1: 0, clusterversion.StoreNotes: 2} {
		s := serverOfVersion(t, v)
		n, r := s.start(1), s.create(victim)
		s.log(n.Logs[0], victim, 2, 0)
		tail, err := n.Logs[0].Read(victim, 1, 2)
		testenv.Must(t, err)
		testenv.Must(t, errors.Join(Save(r.Store, r.Dir, 0, tail), r.Store.Close(), tail.Close()))
		s.stop(n)
		notes := 0
		for _, name := range []string{datadir.FlushedFile, datadir.SalvagedFile} {
			if _, err := os.Stat(inStore(r.Dir, name)); err == nil {
				notes++
			}
		}
		if notes != want {
			t.Errorf("version %d: %d notes, want %d", v, notes, want)
		}
	}
}

// closedReplica returns a stopped server with a replica of decree 3 that is in no log.
func closedReplica(t *testing.T) (*server, *Replica) {
	s := serverOfVersion(t, clusterversion.Latest)
	n, r := s.start(1), s.create(victim)
	for d := proto.Decree(1); d <= 3; d++ {
		testenv.Must(t, r.Store.Apply(d, record(victim, d, 0).Payload))
	}
	testenv.Must(t, errors.Join(Save(r.Store, r.Dir, 3, nil), r.Store.Close()))
	s.stop(n)
	return s, r
}

// eachManifestCut calls check with a store whose MANIFEST is truncated, for many lengths.
func eachManifestCut(t *testing.T, store string, check func(length int64)) {
	intact := filepath.Join(t.TempDir(), "intact")
	testenv.Must(t, os.CopyFS(intact, os.DirFS(store)))
	names, err := filepath.Glob(filepath.Join(store, "MANIFEST-*"))
	if err != nil || len(names) != 1 {
		t.Fatalf("manifests %v: %v", names, err)
	}
	info, err := os.Stat(names[0])
	testenv.Must(t, err)
	for length := info.Size() - 1; length >= 0; length -= 23 { // the records with files are longer
		testenv.Must(t, errors.Join(os.RemoveAll(store), os.CopyFS(store, os.DirFS(intact)), os.Truncate(names[0], length)))
		check(length)
	}
}

func TestStoreWithATruncatedManifestFails(t *testing.T) {
	s, r := closedReplica(t)
	offers := 0
	eachManifestCut(t, r.Dir.Store(), func(length int64) {
		n := s.start(1)
		found := n.Replicas[victim]
		if found.Err == nil && found.Flushed != 3 {
			t.Errorf("with %d bytes it starts at decree %d", length, found.Flushed)
		}
		if found.Damage != nil {
			offers++
		}
		s.stop(n)
		if again, err := Reopen(victim, r.Dir, s.options()); err == nil {
			testenv.Must(t, again.Store.Close())
			if again.Flushed != 3 {
				t.Errorf("with %d bytes it reopens at decree %d", length, again.Flushed)
			}
		}
	})
	if offers == 0 {
		t.Error("the last resort was never offered")
	}
}

// Checkpoints, restored stores and the children of splits have no note and are in no log. They
// need none, because opening a store begins a new MANIFEST, which is only valid as a whole.
func TestManifestHasNoStateFromBeforeTheLastOpen(t *testing.T) {
	s, r := closedReplica(t)
	open := func() (proto.Decree, error) {
		store, err := rocks.Open(r.Dir.Store(), s.options())
		if err != nil {
			return 0, err
		}
		d := store.FlushedDecree()
		return d, store.Close()
	}
	_, err := open()
	testenv.Must(t, err)
	eachManifestCut(t, r.Dir.Store(), func(length int64) {
		if d, err := open(); err == nil && d != 3 {
			t.Errorf("with %d bytes it opens at decree %d", length, d)
		}
	})
}

func TestReplicaWithoutItsSalvageFileFails(t *testing.T) {
	s := serverOfVersion(t, clusterversion.Latest)
	n, r := s.start(1), s.create(victim)
	s.log(n.Logs[0], victim, 2, 0)
	tail, err := n.Logs[0].Read(victim, 1, 2)
	testenv.Must(t, err)
	testenv.Must(t, errors.Join(Save(r.Store, r.Dir, 0, tail), r.Store.Close(), tail.Close(), n.forgetDurably(victim), os.Remove(r.Dir.Salvage())))
	s.stop(n)
	if again, err := Reopen(victim, r.Dir, s.options()); err == nil {
		t.Errorf("it reopens: %v", again.Store.Close())
	}
	for start := range 2 {
		n = s.start(1)
		d := offered(t, n, 0, 0)
		if start == 1 {
			s.cut(n, d)
		}
		s.stop(n)
	}
	n = s.start(1)
	defer s.stop(n)
	testenv.Must(t, n.Replicas[victim].Err)
}
