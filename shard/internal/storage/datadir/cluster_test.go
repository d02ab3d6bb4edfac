package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pegasus/netcore/proto"
)

func TestEveryDirectoryGetsTheClusterUUID(t *testing.T) {
	d, id := disks{t, t.TempDir()}, proto.ClusterUUID{1}
	s, _ := d.must("", "logs", "a")
	if err := s.JoinCluster(id, 0); err != nil {
		t.Fatal(err)
	}
	if _, found := d.must("", "logs", "a", "added"); found.Cluster != id {
		t.Errorf("found cluster %q, want %v", found.Cluster, id)
	}
	for _, name := range []string{"logs", "a", "added"} {
		if who, err := readIdentity(d.path(name)); err != nil || who.Cluster != id {
			t.Errorf("%s belongs to cluster %q: %v", name, who.Cluster, err)
		}
	}
}

func TestLostLogFolder(t *testing.T) {
	d := disks{t, t.TempDir()}
	s, _ := d.must("", "a", "a")
	g := proto.GPID{App: 1}
	at, _ := s.Place(g)
	err := errors.Join(os.MkdirAll(at.Path, 0o755), at.WriteRecord(NewRecord(g, &proto.AppInfo{})),
		os.RemoveAll(filepath.Join(d.path("a"), LogsDir)))
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := d.open("a", "a"); !errors.Is(err, ErrLogsAway) {
		t.Fatalf("a start without the log folder: %v", err)
	}
	if err := os.Mkdir(filepath.Join(d.path("a"), LogsDir), 0o755); err != nil {
		t.Fatal(err)
	}
	if _, _, err := d.open("a", "a"); !errors.Is(err, ErrLogsAway) {
		t.Fatalf("a start with an empty log folder: %v", err)
	}
	s = NewSet([]Spec{{Path: d.path("a")}})
	if n, err := s.GiveUp(d.path("a"), d.path("a")); errors.Join(err, s.Unlock()) != nil || n != 1 {
		t.Fatalf("%d replicas were marked: %v", n, err)
	}
	d.must("", "a", "a")
	if record, err := at.ReadRecord(); err != nil || record.LogLost == "" {
		t.Errorf("the replica is not marked: %+v, %v", record, err)
	}
}
