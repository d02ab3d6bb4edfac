package bulkload

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

func idleServer(t *testing.T) *Server {
	dirs := datadir.NewSet([]datadir.Spec{{Path: t.TempDir()}})
	s := New(Options{Dirs: dirs, Replicas: unflushable{}, Logger: zap.NewNop(), Tell: func(proto.LoadState) {}})
	t.Cleanup(s.Close)
	return s
}

func TestMayIngest(t *testing.T) {
	g := proto.GPID{App: 1}
	for _, tc := range []struct {
		name        string
		load        int64
		task        proto.LoadTask
		trail       loadHistory
		empty, want bool
	}{
		{"few files", 7, proto.LoadWrite, loadHistory{whole: true, files: maxOverlappingFiles}, false, true},
		{"many files", 7, proto.LoadWrite, loadHistory{whole: true, files: maxOverlappingFiles + 1}, false, false},
		{"many files into an empty store", 7, proto.LoadWrite, loadHistory{whole: true, files: maxOverlappingFiles + 1}, true, true},
		{"no files", 7, proto.LoadWrite, loadHistory{whole: true}, true, false},
		{"records were written already", 7, proto.LoadWrite, loadHistory{files: 1}, true, false},
		{"another load", 8, proto.LoadWrite, loadHistory{whole: true, files: 1}, true, false},
		{"a cancelled load", 7, proto.LoadForget, loadHistory{whole: true, files: 1}, true, false},
	} {
		s := &Server{members: map[proto.GPID]*member{g: {order: proto.LoadOrder{Load: tc.load, Task: tc.task}, trail: &tc.trail}}}
		if got := s.MayIngest(g, 7, tc.empty); got != tc.want {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
}

// Files that are ingested after records of the same load would undo what clients wrote in between.
func TestWrittenRecordsAreRememberedForOneLoad(t *testing.T) {
	s, g := idleServer(t), proto.GPID{App: 1}
	untouched := func(load int64, table string) bool {
		s.Order(&proto.LoadOrder{GPID: g, Load: load, AppName: table, Task: proto.LoadForget})
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.members[g].trail.whole
	}
	if !untouched(7, "t") {
		t.Error("a new load counts as partly written")
	}
	s.TookRecords(g)
	if untouched(7, "renamed") {
		t.Error("another order of the same load has forgotten its records")
	}
	if !untouched(8, "t") {
		t.Error("the next load counts as partly written")
	}
}

func TestPartitionsShareTheSpaceOfADisk(t *testing.T) {
	dirs := datadir.NewSet([]datadir.Spec{{Path: t.TempDir()}})
	datadir.NewHealth(disk.OS(), 0, dirs, t.TempDir(), zap.NewNop()).LookAll()
	dir := dirs.All()[0]
	r, most := &spaceReservations{dirs: dirs, taken: map[proto.GPID]claim{}}, dir.Available()/4*3
	first, second := proto.GPID{App: 1}, proto.GPID{App: 1, Part: 1}
	expect := func(step string, g proto.GPID, want error) {
		t.Helper()
		if err := r.claim(g, dir.Tag, most); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", step, err, want)
		}
	}
	expect("first claim", first, nil)
	expect("the same partition again", first, nil)
	expect("beside the first", second, syscall.ENOSPC)
	r.took(first, 0)
	expect("after the first has its files", second, nil)
	r.giveUp(second)
	expect("after the second has given up", first, nil)
}

func TestOnlyAbandonedFilesAreSwept(t *testing.T) {
	abandoned, used := proto.GPID{App: 1}, proto.GPID{App: 2}
	dirs := datadir.NewSet([]datadir.Spec{{Path: t.TempDir()}})
	s := &Server{o: Options{Dirs: dirs, Logger: zap.NewNop()}, members: map[proto.GPID]*member{used: {}}, unused: map[proto.GPID]time.Time{}}
	now := time.Now()
	for _, g := range []proto.GPID{abandoned, used} {
		dir, wrong := stagingDir(dirs.All()[0], g), now.AddDate(-1, 0, 0) // by a clock that was behind
		if err := errors.Join(os.MkdirAll(dir, 0o750), os.Chtimes(dir, wrong, wrong)); err != nil {
			t.Fatal(err)
		}
	}
	for _, tc := range []struct {
		g    proto.GPID
		age  time.Duration
		kept bool
	}{{abandoned, 0, true}, {abandoned, keepStaging / 2, true}, {abandoned, keepStaging, false}, {used, 2 * keepStaging, true}} {
		dir := stagingDir(dirs.All()[0], tc.g)
		s.sweepOnce(now.Add(tc.age))
		if _, err := os.Stat(dir); (err == nil) != tc.kept {
			t.Errorf("%v after %v: %v", tc.g, tc.age, err)
		}
	}
}
