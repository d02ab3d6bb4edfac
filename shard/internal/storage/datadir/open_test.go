package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// disks is where the server of the tests lives: a folder for each disk.
type disks struct {
	t    *testing.T
	base string
}

func (d disks) path(name string) string { return filepath.Join(d.base, name) }

// open starts a server on some disks and stops it again. It returns the set for inspection.
func (d disks) open(logs string, data ...string) (*Set, Found, error) {
	d.t.Helper()
	var specs []Spec
	for _, name := range data {
		specs = append(specs, Spec{Path: d.path(name)})
	}
	s := NewSet(specs)
	found, err := s.Open(Opening{Logs: d.path(logs), Server: "127.0.0.1:1", Fresh: func() proto.NodeID { return proto.NodeID{7} }, Logger: zap.NewNop()})
	if err == nil {
		if _, err := s.Scan(); err != nil {
			d.t.Fatal(err)
		}
	}
	if err := s.Unlock(); err != nil {
		d.t.Fatal(err)
	}
	return s, found, err
}

// must is open without an error, with these disks missing.
func (d disks) must(missing, logs string, data ...string) (*Set, Found) {
	d.t.Helper()
	s, found, err := d.open(logs, data...)
	if err != nil {
		d.t.Fatal(err)
	}
	if found.Node != (proto.NodeID{7}) {
		d.t.Errorf("it is node %v", found.Node)
	}
	got := ""
	for _, dir := range s.All() {
		if dir.Away() != "" {
			got += filepath.Base(dir.Path)
		}
	}
	if got != missing {
		d.t.Errorf("missing %q, want %q", got, missing)
	}
	return s, found
}

// swap exchanges the contents of two disks.
func (d disks) swap(a, b string) {
	d.t.Helper()
	tmp := d.path("swap")
	if err := errors.Join(os.Rename(d.path(a), tmp), os.Rename(d.path(b), d.path(a)), os.Rename(tmp, d.path(b))); err != nil {
		d.t.Fatal(err)
	}
}

// log leaves something of a log on a disk.
func (d disks) log(name string) {
	d.t.Helper()
	if err := os.MkdirAll(filepath.Join(d.path(name), LogsDir, "shard-0"), 0o755); err != nil {
		d.t.Fatal(err)
	}
}

// A directory belongs to its server by its name, not by its path, and an empty one in its place is
// left as it is.
func TestDirectoriesKnowEachOther(t *testing.T) {
	d := disks{t, t.TempDir()}
	d.must("", "a", "a", "b", "c")
	d.log("a")
	d.must("", "a", "a", "b", "c")

	if err := errors.Join(os.Rename(d.path("b"), d.path("away")), os.Mkdir(d.path("b"), 0o755)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		d.must("b", "a", "a", "b", "c")
	}
	if names, err := disk.OS().List(d.path("b")); err != nil || len(names) > 0 {
		t.Errorf("written to a missing disk: %q, %v", names, err)
	}
	d.must("", "a", "a", "away", "c") // mounted elsewhere, and configured there
	if err := errors.Join(os.Remove(d.path("b")), os.Symlink(d.path("away"), d.path("b"))); err != nil {
		t.Fatal(err)
	}
	d.must("", "a", "a", "b", "c") // by a symbolic link
	d.swap("b", "c")
	d.must("", "a", "a", "b", "c")
	if _, _, err := d.open("a", "a", "c", "away"); err == nil || !strings.Contains(err.Error(), "are the same directory") {
		t.Errorf("one directory by two paths: %v", err)
	}
	if err := os.RemoveAll(d.path("b")); err != nil {
		t.Fatal(err)
	}
	d.must("b", "a", "a", "b", "c") // there is not even a folder
	if exists(d.path("b")) {
		t.Error("a folder was made where a disk is missing")
	}
	d.must("", "a", "a", "c", "new") // the configuration no longer names it
}

// Directories of earlier releases open unchanged, and those releases can read what is written now.
func TestDirectoriesOfEarlierReleases(t *testing.T) {
	d := disks{t, t.TempDir()}
	for _, name := range []string{"a", "b"} {
		if err := os.MkdirAll(filepath.Join(d.path(name), ReplicasDir, "1.0.pegasus"), 0o755); err != nil {
			t.Fatal(err)
		}
		old := `{"format":1,"node_id":"` + (proto.NodeID{7}).String() + `"}`
		if err := os.WriteFile(filepath.Join(d.path(name), identityFile), []byte(old), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.RemoveAll(filepath.Join(d.path("b"), ReplicasDir)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := d.open("logs", "a", "b"); !errors.Is(err, ErrLogsAway) {
		t.Errorf("replicas without a log: %v", err)
	}
	d.log("a")
	d.must("", "a", "a", "b")
	who, err := readIdentity(d.path("b"))
	if err != nil || who.Format != 1 || who.node != (proto.NodeID{7}) || len(who.Directories) != 2 {
		t.Errorf("%+v, %v", who, err)
	}
}

// Logs are found where they were, and a server that misses them does not start.
func TestLogsMove(t *testing.T) {
	d := disks{t, t.TempDir()}
	d.must("", "a", "a", "b")
	d.log("a")
	if _, found := d.must("", "logs", "a", "b"); len(found.FormerLogs) != 1 || found.FormerLogs[0] != filepath.Join(d.path("a"), LogsDir) {
		t.Errorf("former logs %q", found.FormerLogs)
	}
	if err := os.RemoveAll(filepath.Join(d.path("a"), LogsDir)); err != nil { // they are not needed any more
		t.Fatal(err)
	}
	d.log("logs")
	if _, found := d.must("", "logs", "b", "a"); len(found.FormerLogs) != 0 {
		t.Errorf("former logs %q", found.FormerLogs)
	}
	if err := os.Rename(d.path("logs"), d.path("away")); err != nil {
		t.Fatal(err)
	}
	for _, logs := range []string{"logs", "a", "new"} { // whatever the configuration says
		if _, _, err := d.open(logs, "a", "b"); !errors.Is(err, ErrLogsAway) || !strings.Contains(err.Error(), d.path("logs")) {
			t.Errorf("logs in %s: %v", logs, err)
		}
	}
	d.must("", "away", "a", "b")
}

// An operator declares a disk lost: a replaced data disk by a request to the running server, and
// the log disk before the next start, which then trusts no replica.
func TestGoneForGood(t *testing.T) {
	d := disks{t, t.TempDir()}
	s, _ := d.must("", "logs", "a", "b")
	d.log("logs")
	g := proto.GPID{App: 1, Part: 2}
	at := s.All()[0].Replica(g)
	if err := errors.Join(os.MkdirAll(at.Path, 0o755), at.WriteRecord(Record{Format: 1, AppID: 1, Partition: 2, Ballot: 4})); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.RemoveAll(d.path("b")), os.MkdirAll(filepath.Join(d.path("b"), "lost+found"), 0o755)); err != nil {
		t.Fatal(err)
	}
	s, _ = d.must("b", "logs", "a", "b")
	if _, code, err := s.AddEmpty(Spec{Tag: "disk2", Path: d.path("b")}, proto.NodeID{7}); code != proto.ErrOK {
		t.Fatalf("%v, %v", code, err)
	}
	if len(s.All()) != 2 || s.Missing() != "" || !s.CanPlace() {
		t.Errorf("%d directories, missing %q", len(s.All()), s.Missing())
	}
	if err := s.Unlock(); err != nil {
		t.Fatal(err)
	}
	d.must("", "logs", "a", "b")

	if _, err := NewSet([]Spec{{Path: d.path("a")}, {Path: d.path("b")}}).GiveUp(d.path("logs"), d.path("logs")); err == nil {
		t.Error("gave up a disk that is there")
	}
	if err := os.RemoveAll(d.path("logs")); err != nil {
		t.Fatal(err)
	}
	s = NewSet([]Spec{{Path: d.path("a")}, {Path: d.path("b")}})
	if n, err := s.GiveUp(d.path("logs"), d.path("logs")); n != 1 || err != nil {
		t.Fatalf("%d replicas, %v", n, err)
	}
	if err := s.Unlock(); err != nil {
		t.Fatal(err)
	}
	if record, err := at.ReadRecord(); err != nil || record.LogLost != d.path("logs") || record.Ballot != 4 {
		t.Errorf("%+v, %v", record, err)
	}
	d.must("", "logs", "a", "b")

	// All data directories at once: the logs still know whose they were.
	if err := errors.Join(os.RemoveAll(d.path("a")), os.RemoveAll(d.path("b"))); err != nil {
		t.Fatal(err)
	}
	if _, _, err := d.open("logs", "a", "b"); err == nil || !strings.Contains(err.Error(), "--disk-gone") {
		t.Errorf("without any data: %v", err)
	}
	s = NewSet([]Spec{{Path: d.path("a")}, {Path: d.path("b")}})
	_, err := s.GiveUp(d.path("a"), d.path("logs"))
	if err = errors.Join(err, s.Unlock()); err != nil {
		t.Fatal(err)
	}
	d.must("b", "logs", "a", "b")
}

func TestLossOfTheLogsReachesAReplicaOnAMissingDisk(t *testing.T) {
	d := disks{t, t.TempDir()}
	s, _ := d.must("", "logs", "a", "b")
	d.log("logs")
	at := s.All()[1].Replica(proto.GPID{App: 1, Part: 2})
	err := errors.Join(os.MkdirAll(at.Path, 0o755), at.WriteRecord(Record{Format: 1, AppID: 1, Partition: 2}),
		os.RemoveAll(d.path("logs")), os.Rename(d.path("b"), d.path("away")))
	if err != nil {
		t.Fatal(err)
	}
	giveUpLogs := func() error {
		s := NewSet([]Spec{{Path: d.path("a")}, {Path: d.path("b")}})
		_, err := s.GiveUp(d.path("logs"), d.path("logs"))
		return errors.Join(err, s.Unlock())
	}
	if err := giveUpLogs(); err == nil || !strings.Contains(err.Error(), d.path("b")) {
		t.Fatalf("while a data directory is missing: %v", err)
	}
	if err := errors.Join(os.Rename(d.path("away"), d.path("b")), giveUpLogs()); err != nil {
		t.Fatal(err)
	}
	if record, err := at.ReadRecord(); err != nil || record.LogLost == "" {
		t.Errorf("the replica is not marked: %+v, %v", record, err)
	}
}

// A directory whose owner cannot be read is not written to.
func TestUnreadableOwner(t *testing.T) {
	d := disks{t, t.TempDir()}
	d.must("", "a", "a")
	if err := os.MkdirAll(filepath.Join(d.path("b"), identityFile), 0o755); err != nil { // no file
		t.Fatal(err)
	}
	d.must("b", "a", "a", "b")
}
