package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"testing"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// A new replica goes to the directory with the fewest of its table, then the fewest in all, then
// the most space; never to one that is not in order.
func TestPlacement(t *testing.T) {
	d := NewSet([]Spec{{Path: "/a"}, {Tag: "ssd", Path: "/b"}, {Path: "/c"}})
	if tags := []string{d.dirs[0].Tag, d.dirs[1].Tag, d.dirs[2].Tag}; !slices.Equal(tags, []string{"disk1", "ssd", "disk3"}) {
		t.Fatalf("tags %q", tags)
	}
	d.dirs[2].available.Store(10)
	place := func(app, part int32) string {
		at, ok := d.Place(proto.GPID{App: app, Part: part})
		if !ok {
			return ""
		}
		return at.Tag
	}
	for i, step := range []struct {
		app, part int32
		want      string
	}{
		{1, 0, "disk3"}, {1, 1, "disk1"}, {1, 2, "ssd"}, {2, 0, "disk3"},
		{1, 0, "disk3"}, // it is there
		{3, 0, "disk1"}, {3, 1, "ssd"},
	} {
		if got := place(step.app, step.part); got != step.want {
			t.Errorf("step %d: on %s, want %s", i, got, step.want)
		}
	}
	d.dirs[0].shortage.Store(uint32(InReserve))
	d.dirs[1].failed.Store(true)
	for i := range int32(4) {
		if got := place(4, i); got != "disk3" {
			t.Errorf("on %s, which is not in order", got)
		}
	}
	d.dirs[2].shortage.Store(uint32(Exhausted))
	if got := place(5, 0); got != "" || d.CanPlace() {
		t.Errorf("on %s, and none is in order", got)
	}
}

// Directories that were set aside are removed after their retention time, and nothing else is.
func TestClean(t *testing.T) {
	dir := t.TempDir()
	d := NewSet([]Spec{{Path: dir}})
	now := time.UnixMicro(1_000_000_000_000_000)
	reps := filepath.Join(dir, ReplicasDir)
	for _, name := range []string{
		"1.0.pegasus", "1.1.pegasus.999999999000000.err", "1.2.pegasus.999999000000000.err",
		"1.3.pegasus.999999999000000.gar", "1.4.pegasus.999999000000000.gar", "1.5.pegasus.x.gar", "mine.999.gar", "readme",
	} {
		if err := os.MkdirAll(filepath.Join(reps, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	list := func() string {
		names, err := disk.OS().List(reps)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(names, " ")
	}
	c := NewCleaner(d, Retention{}, nil, nil)
	for _, name := range []string{"1.2.pegasus.999999000000000.err", "1.4.pegasus.999999000000000.gar"} {
		c.ages.expired(filepath.Join(reps, name), 0, confirmed(now.Add(-time.Hour)))
	}
	if n, err := c.clean(confirmed(now), Retention{Garbage: time.Minute}); n != 1 || err != nil {
		t.Fatalf("%d removed, %v", n, err)
	}
	if n, err := c.clean(confirmed(now), Retention{time.Minute, time.Minute, time.Minute}); n != 1 || err != nil {
		t.Fatalf("%d removed, %v", n, err)
	}
	if got := list(); got != "1.0.pegasus 1.1.pegasus.999999999000000.err 1.3.pegasus.999999999000000.gar 1.5.pegasus.x.gar mine.999.gar readme" {
		t.Errorf("left: %s", got)
	}
}

// A probe distinguishes a failed disk from a full one.
func TestProbe(t *testing.T) {
	fsys := disk.NewMem(1)
	for _, dir := range []string{"/d", "/l"} {
		if err := fsys.MkdirAll(dir); err != nil {
			t.Fatal(err)
		}
	}
	d := NewSet([]Spec{{Path: "/d"}})
	s := NewHealth(fsys, 0, d, "/l", zap.NewNop())
	failed := 0
	s.OnFailure = func(*Dir, error) { failed++ }
	for _, step := range []struct {
		err    error
		broken bool
	}{{nil, false}, {syscall.ENOSPC, false}, {nil, false}, {syscall.EIO, true}, {nil, true}} {
		if step.err != nil {
			fsys.Inject(disk.Fault{Op: disk.OpWrite, Glob: "*.tmp", Times: 1, Err: step.err})
		}
		s.probe(d.dirs[0])
		if d.dirs[0].failed.Load() != step.broken {
			t.Errorf("after %v: broken is %v", step.err, d.dirs[0].failed.Load())
		}
	}
	if failed != 1 {
		t.Errorf("it failed %d times", failed)
	}
	if names, err := fsys.List("/d"); err != nil || len(names) > 1 {
		t.Errorf("a probe leaves %q, %v", names, err)
	}
}

// A replica that lies twice is the one of the higher ballot; the other is moved aside. Which of two
// of the same ballot counts is for a person to say.
func TestTwins(t *testing.T) {
	dirs := []Spec{{Path: t.TempDir()}, {Path: t.TempDir()}}
	g := proto.GPID{App: 1, Part: 2}
	lay := func(i int, ballot proto.Ballot) Replica {
		at := newDir(dirs[i]).Replica(g)
		if err := os.MkdirAll(at.Path, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := at.WriteRecord(Record{Format: 1, AppID: 1, Partition: 2, Ballot: ballot}); err != nil {
			t.Fatal(err)
		}
		return at
	}
	lay(0, 4)
	newer := lay(1, 5)
	d := NewSet(dirs)
	found, err := d.Scan()
	if err != nil || found[g].Path != newer.Path {
		t.Fatalf("found %v, %v", found, err)
	}
	if at, _ := d.Find(g); at.Path != newer.Path {
		t.Errorf("the replica is in %s", at.Path)
	}
	names, err := disk.OS().List(filepath.Join(dirs[0].Path, ReplicasDir))
	if err != nil || len(names) != 1 || !strings.HasSuffix(names[0], string(AsFailed)) {
		t.Errorf("the older one: %q, %v", names, err)
	}
	lay(0, 5)
	if _, err := NewSet(dirs).Scan(); !errors.Is(err, errDuplicateReplica) {
		t.Errorf("two of one ballot: %v", err)
	}
}

// The watermark is a tenth of the disk or the reserve, whichever is less. A data directory affects
// only its own replicas, the log directory all of them.
func TestWatermark(t *testing.T) {
	fsys := disk.NewMem(1)
	if err := fsys.MkdirAll("/d"); err != nil {
		t.Fatal(err)
	}
	f, err := fsys.Create("/d/ballast")
	if err != nil {
		t.Fatal(err)
	}
	fsys.SetCapacity(1000)
	for _, tc := range []struct {
		reserve, used int64
		full          bool
	}{
		{1 << 30, 900, false}, {1 << 30, 901, true}, {50, 950, false}, {50, 951, true}, {0, 1000, false},
	} {
		if err := f.Truncate(tc.used); err != nil {
			t.Fatal(err)
		}
		s := NewHealth(fsys, tc.reserve, NewSet([]Spec{{Path: "/d"}}), "/d", zap.NewNop())
		s.LookAll()
		if s.FullFor("disk1") != tc.full || s.Full() != tc.full || s.Degraded() != tc.full {
			t.Errorf("%d used, %d to be kept: full %v", tc.used, tc.reserve, s.FullFor("disk1"))
		}
	}
	s := NewHealth(fsys, 0, NewSet([]Spec{{Path: "/d"}, {Path: "/e"}}), "/d", zap.NewNop())
	s.Dirs()[1].shortage.Store(uint32(Exhausted))
	s.update()
	if s.FullFor("disk1") || !s.FullFor("disk2") {
		t.Error("a full disk counts for the replicas on it")
	}
	s.Heard(proto.NodeID{7}, true, false)
	s.Dirs()[1].shortage.Store(uint32(Ample))
	s.update()
	if s.Full() || s.ShortageOf([]proto.NodeID{{1}, {7}}) != Exhausted || s.ShortageOf([]proto.NodeID{{1}}) != Ample {
		t.Error("a node that is full")
	}
	s.Heard(proto.NodeID{7}, false, false)
	if s.Degraded() {
		t.Error("trouble stays")
	}
}

func TestOutOfFiles(t *testing.T) {
	for _, err := range []error{
		&os.PathError{Err: syscall.EMFILE}, syscall.ENFILE,
		fmt.Errorf("%w: IO error: While open a file for random read: /x/000012.sst: Too many open files", engine.ErrIO),
	} {
		if !NoFiles(err) || !Transient(err) || NoSpace(err) {
			t.Errorf("%v is not taken for a want of files", err)
		}
	}
	if NoFiles(nil) || NoFiles(engine.ErrCorruption) || Transient(engine.ErrIO) {
		t.Error("a failure is taken for a want of files")
	}
}

// Of two directories of one ballot, which a crash in the middle of a move leaves behind, the one
// that was moved last counts.
func TestTwinsOfAMove(t *testing.T) {
	dirs := []Spec{{Path: t.TempDir()}, {Path: t.TempDir()}}
	g := proto.GPID{App: 1}
	for i, moved := range []int{3, 4} {
		at := newDir(dirs[i]).Replica(g)
		if err := os.MkdirAll(at.Path, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := at.WriteRecord(Record{Format: 1, AppID: 1, Ballot: 5, Moved: moved}); err != nil {
			t.Fatal(err)
		}
		if err := os.MkdirAll(at.Copy().Path, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	d := NewSet(dirs)
	found, err := d.Scan()
	if err != nil || found[g].Path != newDir(dirs[1]).Replica(g).Path {
		t.Fatalf("found %v, %v", found, err)
	}
	if left, _ := filepath.Glob(filepath.Join(dirs[0].Path, ReplicasDir, "*.disk.migrate.tmp")); len(left) > 0 {
		t.Errorf("left: %q", left)
	}
}

// The name of a directory that was set aside says since when.
func TestSetAside(t *testing.T) {
	at := newDir(Spec{Path: t.TempDir()}).Replica(proto.GPID{App: 3, Part: 1})
	if err := os.MkdirAll(at.Path, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := at.SetAside(AsGarbage, ""); err != nil {
		t.Fatal(err)
	}
	names, err := disk.OS().List(filepath.Dir(at.Path))
	if err != nil || len(names) != 1 {
		t.Fatalf("left: %q, %v", names, err)
	}
	if !setAsideAs(names[0], AsGarbage) || !IsAside(names[0]) {
		t.Errorf("%s is not recognized", names[0])
	}
}
