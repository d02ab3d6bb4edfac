package scenario

import (
	"testing"
	"time"

	"pegasus/conf"
	"pegasus/perf"
)

func reportOf(ops, failed int64, latency time.Duration) *perf.Report {
	return &perf.Report{Ops: ops, Failed: failed, All: perf.Latencies{P90: latency, P99: latency}}
}

func TestVerdicts(t *testing.T) {
	goodput := func(succeeded, failed, unsent int64) finding { // in two seconds
		return judgeGoodput(100, 500, tally{Elapsed: 2 * time.Second, Succeeded: succeeded, Failed: failed, Unsent: unsent})
	}
	alone := reportOf(100, 0, time.Millisecond)
	for name, c := range map[string]struct {
		got  finding
		want verdict
	}{
		"80 % of the peak":               {goodput(160, 840, 0), met},
		"79 % of the peak":               {goodput(158, 842, 0), missed},
		"success with half of the load":  {goodput(200, 800, 500), inconclusive},
		"collapse with half of the load": {goodput(0, 1000, 500), missed},
		"less than the peak was sent":    {goodput(100, 900, 900), inconclusive},
		"same ballots":                   {judgeBallots(0), met},
		"another ballot":                 {judgeBallots(1), missed},
		"3 times the p99":                {judgeQuiet("get", alone, reportOf(100, 0, 3*time.Millisecond)), met},
		"4 times the p99":                {judgeQuiet("get", alone, reportOf(100, 0, 4*time.Millisecond)), missed},
		"one error":                      {judgeQuiet("get", alone, reportOf(99, 1, time.Millisecond)), missed},
		"no reply":                       {judgeQuiet("get", alone, reportOf(0, 0, 0)), missed},
		"an error without a flood":       {judgeQuiet("get", reportOf(99, 1, time.Millisecond), alone), inconclusive},
		"memory at the limit":            {judgeMemory(conf.GiB, nil), met},
		"memory above the limit":         {judgeMemory(conf.GiB+conf.MiB, nil), missed},
		"a killed server":                {judgeMemory(conf.MiB, []string{"replica2"}), missed},
	} {
		if c.got.verdict != c.want {
			t.Errorf("%s: %+v, want %s", name, c.got, c.want)
		}
	}
}

func TestRecoveryBeginsWithTheLastSeriesOfNormalIntervals(t *testing.T) {
	intervals := map[rune]*perf.Report{
		'n': reportOf(10, 0, 3*time.Millisecond), // normal
		's': reportOf(10, 0, 4*time.Millisecond), // slow
		'e': reportOf(9, 1, time.Millisecond),    // with an error
		'-': reportOf(0, 0, 0),                   // without a reply
	}
	for _, c := range []struct {
		seconds, measured string
		want              verdict
	}{
		{"nnn", "0.0s", met},
		{"-nnesnnn", "5.0s", met},
		{"nn-nnsnnn", "6.0s", missed},
		{"nnenn", "not within 15s", missed},
	} {
		r := recovery{usual: time.Millisecond}
		for i, letter := range c.seconds {
			r.add(time.Duration(i)*time.Second, intervals[letter])
		}
		if f := r.judge(15 * time.Second); f.measured != c.measured || f.verdict != c.want {
			t.Errorf("%s: %+v, want %s, %s", c.seconds, f, c.measured, c.want)
		}
	}
}

func TestEverySituationIsAValidLoad(t *testing.T) {
	e := endpoint{Redis: []string{"127.0.0.1:1"}, Timeout: time.Second}
	for _, s := range situations {
		rates := []float64{0}
		if s.open {
			rates = append(rates, 1, 100_000)
		}
		for _, rate := range rates {
			c := s.config(e, rate)
			c.Duration = time.Second
			if err := c.Validate(); err != nil {
				t.Errorf("%s at %.0f/s: %v", s.name, rate, err)
			}
		}
	}
}
