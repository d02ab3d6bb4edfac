package keymoves

import (
	"crypto/rand"
	"io/fs"
	"path/filepath"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// A compaction has given a string the default TTL, but its output is not yet visible.
func TestPersistDuringCompactionWithRemovedDefaultTTL(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, onebox.Options{
		Metas: 1, Replicas: 1, Redis: true, Sync: "os", ReplicaExtra: "[store]\ncompaction_rate_limit = \"1MiB\"\n",
	})
	tb := siteOf(c, "near").create(t, "single")
	tb.store(t, []command{cmd("SET", "a", "kept"), cmd("SET", "b", "control")})
	noise := make([]byte, 100<<10)
	for i := range 40 { // longer names are stored after the two strings
		_, _ = rand.Read(noise)
		tb.store(t, []command{cmd("SET", 100+i, string(noise))})
	}
	tb.run(t, "set_app_envs default_ttl 100000")
	tb.run(t, "start_manual_compact TABLE --bottommost")
	compacted := func() bool { return tb.do(cmd("TTL", "b")).Int() > 0 }
	testenv.Eventually(t, "the compaction's output beside its input", func() bool {
		return countLargeStoreFiles(c.Named("replica1").Dir) > 1 || compacted()
	})
	tb.removeDefaultTTL(t)
	testenv.Succeeds(t, "PERSIST", func() error { return failure(tb.do(cmd("PERSIST", "a"))) })
	testenv.Eventually(t, "the end of the compaction", compacted)
	if ttl, value := render(tb.do(cmd("TTL", "a"))), render(tb.do(cmd("GET", "a"))); ttl != "-1" || value != "kept" {
		t.Errorf("after PERSIST the string is %q with TTL %s", value, ttl)
	}
}

// countLargeStoreFiles skips files that vanish during the walk.
func countLargeStoreFiles(dir string) (n int) {
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && filepath.Ext(path) == ".sst" && info.Size() > 50<<10 {
			n++
		}
		return nil
	})
	return n
}
