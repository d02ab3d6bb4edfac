package scenario

import (
	"math"
	"testing"
	"time"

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

func TestSlowestGetNeedsACauseOfHalfItsLength(t *testing.T) {
	const ms = time.Millisecond
	delays := []delay{{300 * ms, "loop: gc"}, {120 * ms, "get: lane"}, {900 * ms, unknownCause}}
	var points []soakPoint
	for _, c := range []struct {
		get, echo time.Duration
		want      string
	}{{100 * ms, 0, ""}, {500 * ms, 10 * ms, "loop: gc"}, {900 * ms, 800 * ms, "echo server too"}, {900 * ms, 10 * ms, unexplained}} {
		cause := causeOf(c.get, c.echo, delays)
		points = append(points, soakPoint{getP99: float64(len(points)) * 4, echoP99: 1, cause: cause})
		found := judgeStalls(points)
		if cause != c.want || found[0].verdict != metIf(len(points) < 3) || found[1].verdict != metIf(c.want != unexplained) {
			t.Errorf("a get of %v: cause %q, want %q; findings %v", c.get, cause, c.want, found)
		}
	}
}
