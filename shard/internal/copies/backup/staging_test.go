package backup

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

func TestStagingAgesBySweepsNotByFileTimes(t *testing.T) {
	dirs := datadir.NewSet([]datadir.Spec{{Tag: "a", Path: t.TempDir()}})
	g := proto.GPID{App: 1}
	dir := dirs.ByTag("a").Replica(g).Path + stagingSuffix
	if err := os.MkdirAll(filepath.Join(dir, "fetched"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(dir, time.Unix(1, 0), time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	s := &Server{o: Options{Dirs: dirs, Logger: zap.NewNop()}, begun: findBegun(dirs), active: map[proto.GPID]bool{}}
	var unused map[string]time.Duration
	survives := func(sweeps time.Duration) bool {
		for range sweeps {
			unused = s.sweepOnce(unused)
		}
		_, err := os.Stat(dir)
		return err == nil
	}
	const life = keepStaging / sweepEvery
	if !survives(life) {
		t.Fatal("removed too early")
	}
	s.restoring(g, true)
	if !survives(2 * life) {
		t.Fatal("removed while in use")
	}
	s.restoring(g, false)
	if !survives(life) || survives(1) {
		t.Error("its age does not count from its last use")
	}
}
