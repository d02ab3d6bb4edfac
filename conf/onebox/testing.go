package onebox

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
)

// TB is what Start needs of *testing.T and *testing.B.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
	Cleanup(func())
	Skip(args ...any)
	Failed() bool
	TempDir() string
}

// EnvBin names the folder whose daemons tests run, in place of freshly built ones: a release build, say.
const EnvBin = "PEGASUS_BIN"

// Daemons returns the folder with the daemons for a test.
func Daemons(t TB) string {
	t.Helper()
	Program(t, "metasvc/pegasus-meta")
	return filepath.Dir(Program(t, "shard/pegasus-replica"))
}

// builds has, by package, the function that builds the program once per process.
var builds sync.Map

// Program returns the path of the program whose main package is in a folder of this module. It is
// taken from EnvBin if it is there, which `make test` arranges, and is built otherwise.
func Program(t TB, folder string) string {
	t.Helper()
	skipIfShort(t)
	name := filepath.Base(folder)
	if bin := os.Getenv(EnvBin); bin != "" {
		// Daemons are never replaced by fresh ones: the test would run another build than was asked for.
		if _, err := os.Stat(filepath.Join(bin, name)); err == nil || slices.Contains(programs, name) {
			return filepath.Join(bin, name)
		}
	}
	once, _ := builds.LoadOrStore(folder, sync.OnceValues(func() (string, error) { return build(folder) }))
	bin, err := once.(func() (string, error))()
	if err != nil {
		t.Fatalf("%v", err)
	}
	return filepath.Join(bin, name)
}

// skipIfShort keeps real clusters out of runs with -short. It reads the flag because programs link
// this package and must not link package testing.
func skipIfShort(t TB) {
	t.Helper()
	if short := flag.Lookup("test.short"); short != nil && short.Value.String() == "true" {
		t.Skip("starts a cluster: runs without -short")
	}
}

// crashReport matches the beginning of a crash, which the end of a log may not show.
var crashReport = regexp.MustCompile(`(?m)^(panic: |fatal error: |SIG[A-Z]+: |WARNING: DATA RACE)(.*\n){0,30}`)

// Start runs a cluster for a test and stops it when the test ends; the daemons do not outlive the process. Without Dir
// it lives in a temporary folder, without Bin its daemons are built. Ports are free ones whatever o says, so tests may
// run side by side. If the test failed, the ends of the daemons' logs are printed.
func Start(t TB, o Options) *Cluster {
	t.Helper()
	skipIfShort(t)
	o.FreePorts, o.DieWithParent = true, true
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	if o.Bin == "" {
		o.Bin = Daemons(t)
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	c, err := Up(ctx, o)
	if err != nil {
		t.Fatalf("%v", err)
		return nil
	}
	t.Cleanup(func() {
		// The gate ends a test that has timed out as skipped; see testenv.TimedOut.
		s, ok := t.(interface{ Skipped() bool })
		for _, n := range c.Nodes {
			log, _ := os.ReadFile(n.Log()) // a test may remove a server's directory
			if report := crashReport.Find(log); report != nil {
				t.Logf("%s has crashed:\n%s", n.Name, report)
			}
			if t.Failed() || ok && s.Skipped() {
				t.Logf("the last lines of the log of %s:\n%s", n.Name, n.lastWords())
			}
		}
		if err := c.Stop(); err != nil {
			t.Errorf("%v", err)
		}
		c.Release()
	})
	return c
}
