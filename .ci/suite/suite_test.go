package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

func TestOnlyATimedOutWaitIsRepeated(t *testing.T) {
	t.Setenv("COUNT", "1")
	for _, c := range []struct {
		names       string
		gate, quick bool
		runs        int
		passes      bool
	}{
		{names: "TestTimeout TestTimeoutInSubtest", gate: true, runs: 2, passes: true},
		{names: "TestTimeoutTwice", gate: true, runs: 2},
		{names: "TestTimeout", runs: 1},
		{names: "TestTimeout", gate: true, quick: true, runs: 1},
		{names: "TestWrongValue TestWrongValueBeforeTimeout TestCheckerAfterTimeout TestFindingJoinedWithTimeout TestDivergence TestPanic", gate: true, runs: 1},
		{names: "TestServerPanic TestRaceReport", gate: true, runs: 1},
	} {
		dir := t.TempDir()
		t.Setenv("RUNS", dir)
		j := job{quick: c.quick, parallel: 1}
		for name := range strings.FieldsSeq(c.names) {
			j.tests = append(j.tests, test{module: ".", folder: "testdata/flaky", name: name})
		}
		r := &runner{events: io.Discard, repeatTimeouts: c.gate}
		r.runPhases([]phase{{"flaky", 1, []job{j}}})
		var summary strings.Builder
		if err := r.summarize(&summary); (err == nil) != c.passes {
			t.Errorf("%+v: the verdict is %v\n%s", c, err, &summary)
		}
		for _, test := range j.tests {
			if runs, _ := os.ReadDir(filepath.Join(dir, test.name)); len(runs) != c.runs {
				t.Errorf("%+v: %s ran %d times", c, test.name, len(runs))
			}
			if _, output, _ := strings.Cut(summary.String(), "flaky "+test.name+" "); c.runs == 2 && !strings.Contains(output, "no leader") {
				t.Errorf("the summary lacks the first output of %s:\n%s", test.name, &summary)
			}
		}
	}
}

var everyTier = []string{"quick", "planted", "system", "interop", "console"}

func planned(t *testing.T, all tests, tiers []string, run, subject string) (selected tests) {
	t.Helper()
	phases, err := plan(all, tiers, run, subject)
	testenv.Must(t, err)
	for _, p := range phases {
		for _, j := range p.jobs {
			if j.tag != "apache" { // the same tests with another client
				selected = append(selected, j.tests...)
			}
		}
	}
	return selected
}

func TestEveryTestIsInOneTier(t *testing.T) {
	all, err := findTests(testenv.Root())
	testenv.Must(t, err)
	missing := map[test]int{}
	for _, test := range all {
		if !slices.Contains(manual[test.folder], test.name) {
			missing[test]++
		}
	}
	for _, test := range planned(t, all, everyTier, "", "") {
		missing[test]--
	}
	for test, n := range missing {
		if n != 0 {
			t.Errorf("%+v is in %d tiers", test, 1-n)
		}
	}
	for name, tier := range map[string]string{"TestTour": "quick", "TestEveryChecker": "planted", "TestBackupPage": "system", "TestHDFS": "system"} {
		if found := planned(t, all, []string{tier}, "^"+name+"$/subtest", ""); len(found) != 1 {
			t.Errorf("%s in tier %s: found %v", name, tier, found)
		}
	}
}

func TestShortenedTestsRunInFull(t *testing.T) {
	const a, b, c = "\nfunc TestA() { testing." + "Short() }", "\nfunc TestB() {}", "\nfunc TestC() { testenv." + "Rounds(8) }"
	for source, want := range map[string]string{
		a + b + c: "^(TestA|TestC)$",
		b + strings.Replace(c, "TestC", "helper", 1): "^(TestB)$",
	} {
		all := testsIn("package p"+source, test{module: ".", folder: "p"})
		if got := planned(t, all, []string{"full"}, "", "").pattern(); got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestSubjectSelectsAFolder(t *testing.T) {
	all := tests{
		{module: ".", folder: e2e + "/redis", name: "TestA"},
		{module: ".", folder: "engine/redis", name: "TestB", tag: tagSystem},
		{module: ".", folder: "engine/redis", name: "TestC"},
	}
	for subject, want := range map[string]string{"redis": "^(TestA)$", "engine/": "^(TestB)$"} {
		if got := planned(t, all, []string{"system"}, "", subject).pattern(); got != want {
			t.Errorf("SUBJECT=%s: got %s, want %s", subject, got, want)
		}
	}
	for _, c := range [][3]string{{"", "redi", "one of: redis"}, {"TestD", "", "RUN=TestD"}, {"(", "", "missing closing"}} {
		if _, err := plan(all, everyTier, c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%q: %v", c, err)
		}
	}
}
