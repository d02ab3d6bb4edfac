package released

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/onebox/portlock"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// releases are the commits of which there are data and a program, without authentication. For
// adc5380b, see secured_test.go; for the later ones, redis_test.go.
var releases = []string{"c3d545d", "f1a3362"}

// TestStoredData opens the data of earlier releases twice. The second start opens it as this
// release left it.
func TestStoredData(t *testing.T) {
	t.Parallel()
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, release)
			box := filepath.Join(dir, "box")
			var programs []string
			for _, r := range releases[:slices.Index(releases, release)+1] {
				programs = append(programs, compile(t, r))
			}
			for again := range 2 {
				c := start(t, onebox.Options{Dir: box, NoTables: true})
				// The programs of older releases also find their table in this release's data. That
				// of f1a3362 resumes a change feed, which reaches back only as far as the primary's
				// log; another restart of all servers may choose a primary with a shorter log.
				for i, r := range releases[:len(programs)] {
					if again == 0 || r != "f1a3362" {
						run(t, c, programs[i], "check")
					}
				}
				if _, err := os.Stat(filepath.Join(dir, "other")); err == nil {
					other := start(t, onebox.Options{Dir: filepath.Join(dir, "other"), Metas: 1, NoTables: true})
					checkJobs(t, c, other)
					stop(t, other)
				}
				stop(t, c)
			}
		})
	}
}

// unpack returns a folder with the stored data of a release.
func unpack(t *testing.T, release string) string {
	t.Helper()
	testenv.Integration(t)
	dir := t.TempDir()
	if out, err := exec.Command("tar", "--no-same-owner", "-xzf", filepath.Join("testdata", release+".tar.gz"), "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	reservePorts(t, dir)
	return dir
}

func stop(t *testing.T, c *onebox.Cluster) {
	t.Helper()
	if err := c.Stop(); err != nil {
		t.Fatal(err)
	}
}

func compile(t *testing.T, release string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), release)
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", program, "./"+release).CombinedOutput(); err != nil {
		t.Fatalf("the program of %s does not compile any more: %v\n%s", release, err, out)
	}
	return program
}

func run(t *testing.T, c *onebox.Cluster, program, task string, env ...string) {
	t.Helper()
	cmd := exec.Command(program, task)
	cmd.Env = append(os.Environ(), "PEGASUS_METAS="+strings.Join(c.Metas(), ","), "TOKEN="+filepath.Join(c.Dir, "token"))
	cmd.Env = append(cmd.Env, env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", task, err, out)
	}
}

// reservePorts waits for the ports of the clusters in a folder, and keeps other tests from taking
// them: a stored cluster's addresses are part of its data.
func reservePorts(t *testing.T, dir string) {
	t.Helper()
	configs, err := filepath.Glob(filepath.Join(dir, "*", "*", "*.toml"))
	must(t, err)
	var ports []int
	for _, config := range configs {
		text, err := os.ReadFile(config)
		must(t, err)
		for _, match := range portSetting.FindAllStringSubmatch(string(text), -1) {
			port, err := strconv.Atoi(match[1])
			must(t, err)
			for offset := range derivedPorts + 1 {
				ports = append(ports, port+offset)
			}
		}
	}
	if len(ports) == 0 {
		t.Fatalf("no ports in the configurations %q", configs)
	}
	slices.Sort(ports)
	for _, port := range slices.Compact(ports) {
		lock, err := portlock.Wait(port)
		must(t, err)
		t.Cleanup(lock.Release)
	}
}

var portSetting = regexp.MustCompile(`(?:127\.0\.0\.1:|shard_port_base = )(\d{5})`)

// derivedPorts may follow a configured port, for further shards.
const derivedPorts = 3

// start starts a new or a stored cluster, with time limits that a slow machine does not meet.
func start(t *testing.T, o onebox.Options) *onebox.Cluster {
	t.Helper()
	o.Env = []string{testcluster.LongLimits}
	return onebox.Start(t, o)
}
