package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/perf"
)

// testSession returns a session that writes to buffers.
func testSession(t *testing.T, o *options) *session {
	s := &session{options: o, stdout: &bytes.Buffer{}, stderr: &syncBuffer{}}
	s.ctx, s.fail = context.WithCancelCause(t.Context())
	t.Cleanup(func() { s.cleanUp(0) })
	return s
}

// syncBuffer is a buffer that several child processes may write to.
type syncBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, p...)
	return len(p), nil
}

func (b *syncBuffer) String() string { return string(b.text) }

func TestEveryRowIsWellFormed(t *testing.T) {
	listed, err := exec.Command("make", "-s", "-C", "../..", "help").Output()
	if err != nil {
		t.Fatal(err)
	}
	for i, row := range table {
		t.Run(row.selector(), func(t *testing.T) {
			flags := (&options{}).define(row)
			for _, name := range strings.Fields(row.flag + " " + row.takes + " " + row.ignores) {
				if flags.Lookup(name) == nil {
					t.Errorf("there is no flag --%s", name)
				}
			}
			if row.name == "" {
				return
			}
			if first, _ := named(row.name); first != table[i] {
				t.Error("the name is not unique")
			}
			if line := fmt.Sprintf("  %-19s %s\n", row.name, row.about); row.about == "" || !bytes.Contains(listed, []byte(line)) {
				t.Errorf("make help lacks %q", line)
			}
			args := []string{"--scenario", row.name}
			if row.name == "soak" || row.name == "suite" {
				args = append(args, "--"+row.flag, t.TempDir()+"/output")
			}
			o, err := bench.parse(args, io.Discard, io.Discard)
			if err != nil || o.row != row {
				t.Fatal(err)
			}
			s := testSession(t, o)
			stages := row.stages(s)
			if len(stages) == 0 || !s.ok() {
				t.Errorf("%d stages: %v", len(stages), context.Cause(s.ctx))
			}
			for _, st := range stages {
				if st.script == nil && (len(st.loads) == 0 || len(st.contenders) == 0 || len(row.columns) == 0) {
					t.Error("a stage has no script, and lacks loads, contenders or columns")
				}
				for _, l := range st.loads {
					c := o.config
					if l.set != nil {
						l.set(&c)
					}
					if err := c.Validate(); err != nil || l.name == "" {
						t.Errorf("load %q: %v", l.name, err)
					}
				}
			}
		})
	}
}

// A row's defaults apply with --scenario and in the program that stands for it, not with its flag.
func TestDefaultsDependOnHowARowIsSelected(t *testing.T) {
	official := Program{Scenario: "official", Defaults: "floor=false rounds=1 duration=5s"}
	for _, c := range []struct {
		program    Program
		args, want string // row, conns, depth, duration and rounds, or the error
	}{
		{bench, "", "default 1 64 10s 1"},
		{bench, "--peak", "peak 1 64 10s 5"},
		{bench, "--scenario peak", "peak 16 32 3s 5"},
		{bench, "--depth 2 --scenario=peak --ops 9 --rounds 1", "peak 16 2 0s 1"},
		{bench, "--scenario default --bin x", "default 8 16 10s 1"},
		{bench, "--scenario default --workload mixed", "default 1 64 10s 1"},
		{bench, "--loops 1,16 --no-shard-ports", "loops 1 64 10s 1"},
		{bench, "--soak x.svg --duration 30m --deadline 1h", "soak 1 64 30m0s 1"},
		{official, "--ops get,incr --callers 4 --redis", "official 1 64 5s 1"},
		{official, "--peers bin --only put --rounds 3", "peers 1 64 5s 3"},
		{official, "--scenario peers", "peers 1 64 1.2s 3"},
		{bench, "--scenario nosuch", "unknown scenario"},
		{bench, "--scenario peak --secure", "--scenario and --secure: one at a time"},
		{bench, "--soak x.svg --loops 1", "one at a time"},
		{bench, "--loops 0", "want numbers from 1 to 64"},
		{bench, "--loops 65", "want numbers from 1 to 64"},
		{bench, "--loops 2 --shards 2", "--shards does nothing beside --loops"},
		{bench, "--soak x.svg --ops 5", "--ops does nothing beside --soak"},
		{bench, "--no-shard-ports", "--no-shard-ports does nothing without --loops"},
		{bench, "--deadline 1h", "--deadline does nothing without"},
	} {
		o, err := c.program.parse(strings.Fields(c.args), io.Discard, io.Discard)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintln(o.row.name, o.config.Conns, o.config.Depth, o.config.Duration, o.rounds)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.args, got, c.want)
		}
	}
}

// runFake runs loads x and y for three rounds on contenders a and b, whose rates are given by
// round. It returns the events in their order, the output and the error.
func runFake(t *testing.T, row scenario, measuring func(*session, *sample)) (events, out string, err error) {
	rates := map[string][]float64{"a": {10, 40, 20}, "b": {30, 80, 100}}
	row.columns = []column{loadName("load"), contenderName("store"), opsPerSecond, ratio("ratio", perSec), extra("unknown", 0)}
	row.stages = func(s *session) []stage {
		var st stage
		for _, name := range []string{"a", "b"} {
			st.contenders = append(st.contenders, func() []*target {
				s.onStop(func() error { events += "-" + name; return nil })
				return []*target{{name: name}}
			})
		}
		for _, name := range []string{"x", "y"} {
			st.loads = append(st.loads, load{name: name, measure: func(t *target, _ perf.Config) *sample {
				events += name + t.name + " "
				m := &sample{Report: perf.Report{PerSec: rates[t.name][s.round]}}
				measuring(s, m)
				return m
			}})
		}
		return []stage{st}
	}
	var stdout bytes.Buffer
	err = (&options{row: &row, rounds: 3, deadline: time.Hour}).run(t.Context(), &stdout, io.Discard)
	return events, strings.Join(strings.Fields(stdout.String()), " "), err
}

func TestRunnerTakesTurnsAndComparesWithinRounds(t *testing.T) {
	// The ratio of the medians would be 4.
	const table = "medians of 3 rounds load store ops/s ratio unknown x a 20 1.00 - x b 80 3.00 - y a 20 1.00 - y b 80 3.00 -"
	for interleave, want := range map[bool]string{
		true:  strings.Repeat("xa xb ya yb ", 3) + "-b-a",
		false: strings.Repeat("xa xb ", 3) + strings.Repeat("ya yb ", 3) + "-b-a",
	} {
		events, out, err := runFake(t, scenario{interleave: interleave}, func(*session, *sample) {})
		if events != want || out != table || err != nil {
			t.Errorf("interleave %v: %v\n%s\n%s", interleave, err, events, out)
		}
	}
}

func TestFirstErrorEndsTheRunAndKeepsCompleteLoads(t *testing.T) {
	count := 0
	row := scenario{strict: true, conclude: func(*session) { t.Error("a conclusion after an error") }}
	events, out, err := runFake(t, row, func(_ *session, m *sample) {
		if count++; count == 7 {
			m.Misses = 1
		}
	})
	if err == nil || !strings.Contains(err.Error(), "y, a: 1 operations found nothing") {
		t.Errorf("error %v", err)
	}
	if !strings.HasSuffix(events, "xb ya -b-a") || !strings.HasSuffix(out, "x b 80 3.00 -") {
		t.Errorf("%s\n%s", events, out)
	}
}

func TestDeadlineEndsAStepThatHangs(t *testing.T) {
	o := options{deadline: time.Millisecond, row: &scenario{stages: alone(func(s *session) { <-s.ctx.Done() })}}
	if err := o.run(t.Context(), io.Discard, io.Discard); !errors.Is(err, perf.ErrDeadline) {
		t.Error(err)
	}
}

func TestFootnotesAppearOnceBelowTheTable(t *testing.T) {
	_, out, err := runFake(t, scenario{}, func(s *session, _ *sample) { s.footnote("instructions are not counted") })
	if err != nil || !strings.HasSuffix(out, "3.00 - instructions are not counted") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestFloorThatCannotStartIsAnErrorAndLeavesNoFiles(t *testing.T) {
	work := t.TempDir()
	t.Chdir(work)
	t.Setenv("TMPDIR", filepath.Join(work, "missing"))
	o := options{rounds: 1, row: &scenario{stages: func(s *session) []stage {
		return []stage{{contenders: []contender{floorContender(s, floorName, nil)}, loads: ofKinds(perf.Get)}}
	}}}
	if err := o.run(t.Context(), io.Discard, io.Discard); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("error %v", err)
	}
	if left, _ := os.ReadDir(work); len(left) > 0 {
		t.Errorf("%s is left", left[0].Name())
	}
}

func TestFlagsOfEarlierProgramsKeepTheirMeaning(t *testing.T) {
	parse := func(p Program, args string) *options {
		o, err := p.parse(strings.Fields(args), io.Discard, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	if !parse(bench, "--scenario default --store pegasus").ownCluster {
		t.Error("make bench would load the cluster at the default addresses")
	}
	official := Program{Scenario: "official", Defaults: "floor=false"}
	if o := parse(official, "--peers bin --json"); o.json || o.deadline != 0 {
		t.Errorf("json %v, deadline %v; want a table and no deadline", o.json, o.deadline)
	}
}
