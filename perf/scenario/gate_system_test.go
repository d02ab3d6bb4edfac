//go:build system

package scenario

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
	"pegasus/perf"
)

// Two clusters of the same build are started, measured in turn and stopped; the verdict says
// nothing at this length. The clusters have short leases: with long ones, the restarts of makeCold
// take minutes.
func TestGateMeasuresBothSides(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	bin := t.TempDir()
	for _, folder := range []string{"metasvc/pegasus-meta", "shard/pegasus-replica", "conf/pegasus-onebox"} {
		if err := os.Symlink(onebox.Program(t, folder), filepath.Join(bin, filepath.Base(folder))); err != nil {
			t.Fatal(err)
		}
	}
	gateRecords, agedJobs = 500, 600
	s := testSession(t, &options{row: &scenario{}, rounds: 2, gateBase: bin, gateHead: bin, config: perf.Config{Ops: testOps}})
	stages := gateStages(s)
	set, cold, redis := stages[3], stages[len(gateCases)], stages[len(gateCases)+2]
	// One pair of clusters, with Redis ports, serves all.
	set.contenders = redis.contenders
	set.loads = append(set.loads, stages[len(stages)-1].loads...)
	t.Run("redis", func(t *testing.T) {
		testenv.Program(t, "redis-benchmark")
		set.loads = append(set.loads, redis.loads...)
	})
	set.script = func(side *target) {
		before := side.config.Processes
		cold.before(side)
		for _, p := range side.config.Processes {
			text, err := os.ReadFile(filepath.Join(side.served.dir, p.Name, "replica.toml"))
			if strings.HasPrefix(p.Name, "replica") && (err != nil || !strings.Contains(string(text), gateCaches) || slices.Contains(before, p)) {
				t.Errorf("%s runs as before (%v)", p.Name, err)
			}
		}
	}
	s.runStage(set)
	if !s.ok() || len(s.results) != 2*len(set.loads) {
		t.Fatalf("%d results: %v\n%s", len(s.results), context.Cause(s.ctx), s.stderr)
	}
	for _, r := range s.results {
		if cpu, rates := r.values(serverCPU), r.values(perSec); len(cpu) != 2 || slices.Min(cpu) <= 0 || slices.Min(rates) <= 0 {
			t.Errorf("%s, %s: %v and %v", r.load.name, r.target.name, cpu, rates)
		}
		if want := strings.Contains(r.load.name, "aged") && r.target.name == gateHeadName; (r.rounds[1].extra[freshCPU] > 0) != want {
			t.Errorf("%s, %s: the cost on a fresh key is %v", r.load.name, r.target.name, r.rounds[1].extra)
		}
	}
}
