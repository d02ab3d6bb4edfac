package scenario

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"pegasus/perf"
)

// Processor time that is 8 % worse in every pair fails the gate, however busy the machine was from
// pair to pair; time that is 8 % worse does not, nor does processor time that is worse by what
// pairs differ.
func TestGateJudges(t *testing.T) {
	busy := []float64{1, 1.3, 2, 1.1, 1.6, 1, 1.2}
	side := func(cpu, wall float64, noise ...float64) *result {
		r := &result{load: &load{name: "get"}}
		for i, b := range busy {
			m := &sample{Report: perf.Report{ServerUSPerOp: 10 * b * cpu, PerSec: 1e5 / b / wall}}
			if len(noise) > 0 {
				m.ServerUSPerOp *= noise[i%len(noise)]
			}
			r.rounds = append(r.rounds, m)
		}
		return r
	}
	aged := func(times ...float64) *result {
		r := side(0.1, 0.1) // the base is far slower
		for i, m := range r.rounds {
			m.extra = values{freshCPU: m.ServerUSPerOp / times[i%len(times)]}
		}
		return r
	}
	judge := func(base, head *result) (string, error) {
		s := testSession(t, &options{})
		base.baseline, head.baseline, s.results = base, base, []*result{base, head}
		printVerdicts(s)
		return fmt.Sprint(s.stdout), context.Cause(s.ctx)
	}
	for _, c := range []struct {
		name string
		head *result
		want error
	}{
		{"the same", side(1, 1), nil},
		{"cpu, worse", side(1.08, 1), errSlower},
		{"cpu, better", side(0.9, 1), nil},
		{"cpu, noise", side(1.06, 1, 0.7, 1.4, 1, 1.3), nil},
		{"wall, little worse", side(1, 1.08), nil},
		{"wall, worse", side(1, 1.2), errSlower},
		{"aged key, a little dearer", aged(1.4), nil},
		{"aged key, dearer", aged(1.6), errAged},
		{"aged key, noise", aged(0.9, 1.6, 2.5), nil},
		{"aged key, dearer by varying factors", aged(2, 6, 15), errAged},
	} {
		if out, err := judge(side(1, 1), c.head); err != c.want || strings.Contains(out, "SLOWER") != (err != nil) {
			t.Errorf("%s: %v, want %v: %s", c.name, err, c.want, out)
		}
	}
	busy = busy[:3]
	if _, err := judge(side(1, 1), side(1, 1)); err == nil {
		t.Error("a verdict from three runs")
	}
}

// With 8 % of noise in each run, the extra rounds must reduce both kinds of wrong verdict.
func TestGateConfirmsSuspectLoads(t *testing.T) {
	const trials = 2000
	alarms := func(cost float64, suspect func(*result) bool) (n int) {
		random := rand.New(rand.NewPCG(1, 2))
		base, head := &target{name: "base"}, &target{name: gateHeadName}
		costs := map[*target]float64{base: 1, head: cost}
		noisy := load{measure: func(side *target, _ perf.Config) *sample {
			return &sample{Report: perf.Report{ServerUSPerOp: costs[side] * math.Exp(0.08*random.NormFloat64()), PerSec: 1}}
		}}
		for range trials {
			s := testSession(t, &options{row: &scenario{suspect: suspect}})
			s.rounds = perf.MinRuns
			starts := 0
			s.runConfirmed(stage{loads: []load{noisy}, contenders: []contender{func() []*target {
				starts++
				return []*target{base, head}
			}}})
			if got := len(s.results[1].rounds); got != starts*perf.MinRuns {
				t.Fatalf("%d rounds on %d pairs of clusters", got, starts)
			}
			if printVerdicts(s); context.Cause(s.ctx) == errSlower {
				n++
			}
		}
		return n
	}
	plain, confirmed := alarms(1, nil), alarms(1, seemsSlower)
	if t.Logf("false alarms in %d trials: %d without and %d with confirmation", trials, plain, confirmed); 2*confirmed > plain {
		t.Error("confirmation does not halve the false alarms")
	}
	plain, confirmed = trials-alarms(1.15, nil), trials-alarms(1.15, seemsSlower)
	if t.Logf("missed regressions of 15 %%: %d without and %d with confirmation", plain, confirmed); 2*confirmed > plain {
		t.Error("confirmation does not halve the missed regressions")
	}
}

func TestGateArguments(t *testing.T) {
	for _, args := range []string{"--gate-base .", "--gate-base /nonexistent --gate-head /nonexistent", "--gate-base . --gate-head . --scans",
		"--gate-base . --gate-head . --gate-runs 6", "--gate-head ."} {
		var out bytes.Buffer
		if err := run(context.Background(), strings.Fields(args), &out, &out); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}
