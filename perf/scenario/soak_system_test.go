//go:build system

package scenario

import (
	"bytes"
	"context"
	"path/filepath"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/perf"
)

// Jobs leave their keys as they found them, sessions expire, and their files count as churn.
func TestSoakChurnKeepsItsLiveData(t *testing.T) {
	t.Parallel()
	s := testSession(t, &options{
		row: &scenario{}, bin: onebox.Daemons(t), servers: 1, steady: true, output: filepath.Join(t.TempDir(), "soak.svg"),
		config: perf.Config{Duration: sessionLives * time.Hour},
	})
	st := soakStages(s)[0]
	st.script = func(cluster *target) {
		ports, err := cluster.cluster.Redis()
		if !s.check(err) {
			return
		}
		loads := newChurn(s, ports, s.config)
		for _, c := range []perf.Config{loads.sessions, loads.jobs} {
			c.Duration, c.Ops, c.Rate = 0, testOps, 0
			if m := s.perform(c); m.Ops != testOps {
				t.Errorf("%d operations succeeded: %v", m.Ops, m.Errors)
			}
		}
		for command, want := range map[string]int64{
			"LLEN queue": jobBacklog, "EXISTS jobs:hash": 0, "EXISTS jobs:set": 0, "ZCARD jobs:sorted-set": 1,
			"STRLEN session:0000000000000256": sessionSize, "PERSIST session:0000000000000002": 1,
		} {
			if got, err := (perf.RedisTarget{Address: ports[0], Database: churnDatabase}).Do(s.ctx, command); err != nil || got != want {
				t.Errorf("%s: %d, %v; want %v", command, got, err, want)
			}
		}
		cluster.config.Table = churnTable
		s.compact(cluster)
		if disk, _ := newSurvey(s, cluster).take(); disk.churn < testOps*sessionSize || disk.growing == 0 || disk.other == 0 {
			t.Errorf("disk use %+v", disk)
		}
	}
	s.runStage(st)
	if !s.ok() {
		t.Fatalf("%v\n%s", context.Cause(s.ctx), s.stderr)
	}
}

// Only the form of the output is checked: the figures of so short a run mean nothing.
func TestSoakPrintsEveryIntervalAndVerdict(t *testing.T) {
	t.Parallel()
	var stdout bytes.Buffer
	var stderr syncBuffer
	if err := run(t.Context(), []string{
		"--soak", filepath.Join(t.TempDir(), "soak.svg"), "--duration", "1500ms", "--warmup", "0", "--records", "500", "--depth", "4",
		"--steady", "--bin", onebox.Daemons(t),
	}, &stdout, &stderr); err != nil {
		t.Fatalf("%v\n%s", err, &stderr)
	}
	t.Log("\n" + stdout.String())
	wantRows(t, stdout.String(), `\d+\.\d\d( +[-0-9.]+){17}`, soakIntervals)
	wantRows(t, stdout.String(), `.*  (met|MISSED|inconclusive)`, 8)
}
