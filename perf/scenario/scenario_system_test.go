//go:build system

package scenario

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/perf"
)

// testOps is the number of operations of each measurement. No test measures for a duration, because
// a busy machine may complete nothing in that time.
const testOps = 256

// runs counts measurements by their number of operations.
type runs map[int]int

// runScenario runs a scenario with testOps operations per measurement, checks that it made exactly
// the wanted measurements without a failure, and returns its output.
func runScenario(t *testing.T, want runs, args ...string) string {
	t.Helper()
	out, progress := scenarioOutput(t, append(args, "--steady")...)
	got := runs{}
	for _, r := range outcomes(progress) {
		got[r.succeeded]++
		if r.failed > 0 {
			t.Errorf("%d operations failed", r.failed)
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("measurements by number of operations: %v, want %v", got, want)
	}
	return out
}

func scenarioOutput(t *testing.T, args ...string) (out, progress string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	args = append(args, "--bin", onebox.Daemons(t), "--ops", strconv.Itoa(testOps), "--warmup", "0")
	if err := run(t.Context(), args, &stdout, &stderr); err != nil {
		t.Fatalf("%v\n%s", err, &stderr)
	}
	t.Log("\n" + stdout.String())
	return stdout.String(), stderr.String()
}

// wantRows checks how many whole lines of the output match a pattern.
func wantRows(t *testing.T, out, pattern string, want int) {
	t.Helper()
	if n := len(regexp.MustCompile(`(?m)^ *`+pattern+` *$`).FindAllString(out, -1)); n != want {
		t.Errorf("%d rows like %s, want %d", n, pattern, want)
	}
}

type outcome struct{ succeeded, failed int }

// outcomes returns the counts that each measurement printed as progress.
func outcomes(progress string) (all []outcome) {
	for line := range strings.Lines(progress) {
		var o outcome
		if _, err := fmt.Sscanf(line, "%d operations succeeded, %d failed", &o.succeeded, &o.failed); err == nil {
			all = append(all, o)
		}
	}
	return all
}

// The scenario is small, but what it measures happens: a node is wiped and gets everything again,
// and no operation fails once it is there. It needs a fail-over, so its cluster has short leases.
func TestLearnScenario(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	out, progress := scenarioOutput(t, "--learn", "--size", "4", "--value-size", "4096", "--depth", "4")
	// The fill, then each phase but the one that lasts until the node has learned.
	if got := outcomes(progress); len(got) != 4 || got[1] != (outcome{testOps, 0}) ||
		got[2].succeeded+got[2].failed != testOps || got[3] != (outcome{testOps, 0}) {
		t.Errorf("operations: %+v", got)
	}
	for _, phase := range []string{"before", "without the node", "while it learns", "after"} {
		if !strings.Contains(out, phase) {
			t.Errorf("no phase %q", phase)
		}
	}
	m := regexp.MustCompile(`learned (\d+) MB of records in ([0-9.]+) s`).FindStringSubmatch(out)
	if m == nil || m[1] == "0" {
		t.Errorf("what was learned: %q", m)
	}
	for _, line := range strings.Split(out, "\n") {
		if f := strings.Fields(line); len(f) > 2 && (f[0] == "before" || f[0] == "after") && f[len(f)-1] != "0" {
			t.Errorf("failures: %s", line)
		}
	}
}

func TestGroupsScenario(t *testing.T) {
	t.Parallel()
	out := strings.TrimSpace(runScenario(t, runs{testOps: 8}, "--groups"))
	if n := strings.Count(out, "\n"); n != 8 {
		t.Errorf("%d rows, want 8", n)
	}
}

// Every workload runs against real servers without a failure and finds what it asks for, the report
// is written, and a scan sees the whole table.
func TestSuiteScenario(t *testing.T) {
	t.Parallel()
	suiteDepths, suiteLoads, suiteSizes, suitePartitions = []int{1, suiteDepth}, []float64{0.5}, []int{16, 65536}, []int{2, 4}
	dir := t.TempDir()
	const partitionReports = 2 * 2
	others := 2*3 + 2*3 + len(suiteMixes) + 1
	runScenario(t, runs{testOps: others + partitionReports*suitePartitionRounds},
		"--suite", dir, "--records", "200", "--conns", "1", "--block-cache", "1MiB")
	raw, err := os.ReadFile(filepath.Join(dir, "report.json"))
	if err != nil {
		t.Fatal(err)
	}
	var s perf.Suite
	if err := json.Unmarshal(raw, &s); err != nil {
		t.Fatal(err)
	}
	if want := others + partitionReports; len(s.Reports) != want {
		t.Errorf("%d reports, want %d", len(s.Reports), want)
	}
	for _, r := range s.Reports {
		if r.Ops != testOps || r.Failed != 0 || r.Misses != 0 {
			t.Errorf("%s: %d operations, %d misses, failures %v", r.Name, r.Ops, r.Misses, r.Errors)
		}
		if r.ServerUSPerOp == 0 || r.AllocsPerOp == 0 || r.RSS == 0 || r.SwitchesPerOp == 0 {
			t.Errorf("%s: figures of the servers are missing", r.Name)
		}
	}
	page, err := os.ReadFile(filepath.Join(dir, "report.html"))
	if err != nil || !bytes.Contains(page, []byte("<svg")) {
		t.Errorf("report.html: %v", err)
	}
}

func TestScansScenario(t *testing.T) {
	t.Parallel()
	quietShare = math.Inf(1) // a busy machine's share, counted in ticks, can exceed 100
	out := runScenario(t, runs{testOps: 1 + scanRounds*len(scanPhases)}, "--scans", "--records", "2000", "--rate", "5000")
	rows := regexp.MustCompile(`beside a scan .* ([1-9]\d*) +[0-9.]+\s*\n`).FindAllString(out, -1)
	if len(rows) != scanRounds {
		t.Errorf("rows were scanned in %d rounds, want %d", len(rows), scanRounds)
	}
	if n := len(regexp.MustCompile(`p99 beside .* is [0-9.]+, `).FindAllString(out, -1)); n != 2 {
		t.Errorf("%d conclusions", n)
	}
}

// The puts do make stores flush, while gets of more than the cache holds find everything. Hardly
// any of those waits for storage: the files were written just now, so the system has them in
// memory.
func TestTailsScenario(t *testing.T) {
	t.Parallel()
	tailPutCount = 400 // the rounds together overflow every memtable
	out := runScenario(t, runs{testOps: 1 + tailRounds, 400: 1 + tailRounds},
		"--tails", "--records", "3000", "--value-size", "5000", "--block-cache", "1MiB", "--depth", "8")
	wantRows(t, out, `open( +[0-9.]+){13}`, tailRounds)
	m := regexp.MustCompile(`(?m)^ *open( +[0-9.]+){8} +([1-9]\d*) `).FindString(out)
	if m == "" || !strings.Contains(out, "p99.9 is ") {
		t.Errorf("nothing was flushed, or no conclusion")
	}
	if !regexp.MustCompile(`(?m)^an echo server alone, .* is [0-9.]+ times p50$`).MatchString(out) {
		t.Error("client and machine alone were not measured")
	}
}

// What is cached, compacted, on storage, in use and deleted is measured, finds its records, and
// storage is asked only where it should be.
func TestColdScenario(t *testing.T) {
	t.Parallel()
	deletedFor = 1
	const records = 30000
	// Cached, compacted, by C++ servers, multi_get, incr, scan and in use; then those on storage.
	want := runs{testOps: 7 + len(storageDepths) + 2*hotRounds, records / coldSortKeys: 1, records / coldBatch: 1}
	out := runScenario(t, want, "--cold", "2", "--records", strconv.Itoa(records))
	for row, want := range map[string]int{
		`cached +2 +get +64( +[0-9.]+){5} +-`:                           1,
		`compacted +2 +(get|multi_get of 10|incr) +64( +[0-9.]+){5} +-`: 3,
		`compacted +2 +full scan, per record +1( +[0-9.]+){5} +-`:       1,
		`compacted +2 +the same by a thread in C\+\+ +1 +[0-9.]+ .*`:    1,
		`on storage +2 +get +\d+( +[0-9.]+){4} +[1-9]\d* +-`:            len(storageDepths),
		`on storage +2 +the same by threads in C\+\+ .* [0-9.]+`:        len(storageDepths),
		`.* times that, medians of \d+ rounds`:                          1,
		`in use +2 +get +64( +[0-9.]+){5} +-`:                           1,
		`\d+( +[0-9.]+){3}`:                                             2,
	} {
		wantRows(t, out, row, want)
	}
}

func TestScaleScenario(t *testing.T) {
	t.Parallel()
	out := runScenario(t, runs{testOps: 2 * 2 * 5}, "--scale", "4,16", "--records", "500")
	if n := strings.Count(out, "\n"); n != 8 {
		t.Errorf("%d lines, want 8", n)
	}
	wantRows(t, out, `server CPU per (get|put) at 16 partitions against 4: [+-]\d+ %`, 2)
}

func TestPeakScenario(t *testing.T) {
	t.Parallel()
	out := runScenario(t, runs{testOps: 2 * 3 * 5}, "--peak", "--records", "500", "--depth", "8")
	wantRows(t, out, `[12] +(get|put|incr) +[1-9].* 0`, 2*3)
	wantRows(t, out, `[12] loops: a put .* \d+\.\d\d times .* \d+\.\d\d times .*`, 2)
	wantRows(t, out, `2 +(get|put|incr) +\d+ +\d+\.\d\d .*`, 3)
}

// Each protection is measured on a cluster that has it, and lets the client in.
func TestSecureScenario(t *testing.T) {
	t.Parallel()
	protections := []string{"none", "TLS", "login", "encryption at rest", "all three"}
	out := runScenario(t, runs{testOps: len(protections) * 2 * perf.MinRuns}, "--secure", "--records", "500", "--depth", "8")
	for _, name := range protections {
		wantRows(t, out, name+` +(get|put)( +[0-9.]+){5} +0`, 2)
	}
}

func needShell(t *testing.T) {
	t.Setenv("PATH", filepath.Dir(onebox.Program(t, "clientlib/pegasus-shell"))+":"+os.Getenv("PATH"))
}

// A small load is measured, and no client request fails meanwhile.
func TestLoadScenario(t *testing.T) {
	needShell(t)
	out := runScenario(t, runs{1: 1, testOps: 2}, "--scenario", "load", "--records", "20000", "--others", "500", "--depth", "4")
	wantRows(t, out, `(before|files are fetched|records are written|after) .* 0 +[1-9]\d*`, 4)
	wantRows(t, out, `loaded 20000 records in .*`, 1)
}

// Every step is measured, in processes whose memory is known.
func TestDataScenario(t *testing.T) {
	needShell(t)
	out := runScenario(t, runs{}, "--data", "1000", "--servers", "1")
	wantRows(t, out, `1000 +(import|export|bulk load) (CSV|Parquet)( +[0-9.]+){4} +[1-9]\d+`, 5)
}

// Every daemon leaves every view, as a profile and as text.
func TestProfile(t *testing.T) {
	t.Parallel()
	cluster := onebox.Start(t, onebox.Options{Metas: 1, Replicas: 1, Debug: true, Steady: true})
	dir := t.TempDir()
	var out bytes.Buffer
	if err := run(t.Context(), []string{
		"--metas", strings.Join(cluster.Metas(), ","), "--onebox-dir", cluster.Dir, "--workload", "mixed", "--depth", "4", "--warmup", "0",
		"--ops", "1000", "--rate", "500", "--profile", dir,
	}, &out, &out); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	if got := outcomes(out.String()); len(got) != 1 || got[0] != (outcome{1000, 0}) {
		t.Errorf("operations: %+v", got)
	}
	for _, node := range cluster.Nodes {
		for _, view := range []string{"cpu.pb.gz", "allocs.pb.gz", "block.pb.gz", "wall.pb.gz", "cpu.txt", "allocs.txt", "block.txt", "wall.txt", "offcpu.txt"} {
			if info, err := os.Stat(filepath.Join(dir, node.Name+"."+view)); err != nil || info.Size() == 0 {
				t.Errorf("%s of %s: %v", view, node.Name, err)
			}
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, "replica1.offcpu.txt"))
	if err != nil || !bytes.Contains(text, []byte("pegasus/netcore/")) || bytes.Contains(text, []byte("runtime.gopark\n")) {
		t.Errorf("%v:\n%s", err, text)
	}
}
