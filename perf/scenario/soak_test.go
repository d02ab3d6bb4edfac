package scenario

import (
	"bytes"
	"context"
	"math"
	"path/filepath"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/perf"
)

// However fast the machine is, half of the operations write and the data stays within its budget.
func TestSoakMix(t *testing.T) {
	w := &perf.Workload{KeySize: 16, ValueSize: 100}
	for operations, inserts := range map[float64]float64{1e6: 0.25e6, 1e10: soakGrowth / 116} {
		m := soakMix(w, operations)
		if math.Abs(m[perf.Insert]*operations-inserts) > 1 || math.Abs(m[perf.Insert]+m[perf.Put]-0.5) > 1e-9 {
			t.Errorf("%g operations: %v, want %.0f inserts", operations, m, inserts)
		}
	}
}

func TestSoakVerdictNamesTheFigureThatKeepsRising(t *testing.T) {
	for want, change := range map[string]func(p *soakPoint, minute int64){
		"":                          func(*soakPoint, int64) {},
		"all loads":                 func(p *soakPoint, minute int64) { p.failed = minute / 29 },
		"put p99":                   func(p *soakPoint, minute int64) { p.putP99 = 15 + float64(minute)/2 },
		"job p50":                   func(p *soakPoint, minute int64) { p.jobP50 = float64(1 + minute) },
		"disk of sessions and jobs": func(p *soakPoint, minute int64) { p.disk.churn = 1e8 * minute },
		"disk of logs and metas":    func(p *soakPoint, minute int64) { p.disk.other = 1e8 * minute },
		"disk of the growing table": func(p *soakPoint, _ int64) { p.disk.growing = 130 * p.records },
	} {
		var points []soakPoint
		for minute := range int64(soakIntervals) {
			// Everything rises at first, and every seventh minute is disturbed.
			level, records := min(minute+1, 8), 1e6*(minute+1)
			if minute%7 == 0 {
				level *= 5
			}
			p := soakPoint{disk: diskUse{120 * records, 1e8 * level, 1e7 * level}, records: records, putP99: float64(level), jobP50: float64(level)}
			change(&p, minute)
			points = append(points, p)
		}
		for _, f := range judgeSoak(points, soakPoint{disk: diskUse{growing: 100}, records: 1}) {
			if f.verdict != metIf(f.situation != want) {
				t.Errorf("%q rises: %v", want, f)
			}
		}
	}
	if f := judgeSoak(make([]soakPoint, 3), soakPoint{})[1]; f.verdict != inconclusive {
		t.Errorf("without puts: %v", f)
	}
}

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
	if s.runStage(st); !s.ok() {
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
	wantRows(t, stdout.String(), `\d+\.\d\d( +[-0-9.]+){14}`, soakIntervals)
	wantRows(t, stdout.String(), `.*  (met|MISSED|inconclusive)`, 6)
}
