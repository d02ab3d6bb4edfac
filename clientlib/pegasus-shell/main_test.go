package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

// envRun makes the test program be pegasus-shell.
const envRun = "PEGASUS_SHELL_TEST_RUN"

func TestMain(m *testing.M) {
	if os.Getenv(envRun) != "" {
		main()
	}
	os.Exit(m.Run())
}

// world is a cluster, and the environment of a shell that knows it by the name "test".
type world struct {
	*testcluster.Shell
	cluster *testcluster.Cluster
	tmp     string
}

func newWorld(t *testing.T) *world {
	t.Helper()
	return newWorldOf(t, onebox.Options{Shards: 2, Tables: onebox.DefaultTables})
}

func newWorldOf(t *testing.T, o onebox.Options) *world {
	t.Helper()
	if o.Bin == "" {
		o.Bin = onebox.Daemons(t)
	}
	c := testcluster.Start(t, o)
	return &world{Shell: testShell(t, c.ShellEnv(o.Bin)...), cluster: c, tmp: t.TempDir()}
}

// testShell runs this test program as the shell, so that it needs no build and has the race
// detector if the test does.
func testShell(t *testing.T, env ...string) *testcluster.Shell {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return &testcluster.Shell{Program: self, Env: append(env, envRun+"=1")}
}

// in returns the same world for use in a subtest.
func (w *world) in(t *testing.T) *world {
	sub := *w
	sub.cluster = w.cluster.In(t)
	return &sub
}

// normal replaces what differs from run to run: addresses, times, folders, durations.
func (w *world) normal(text string) string {
	text = strings.ReplaceAll(text, w.cluster.Dir, "DIR")
	text = strings.ReplaceAll(text, w.tmp, "TMP")
	for _, r := range []struct{ old, new string }{
		{`127\.0\.0\.1:\d{5}`, "127.0.0.1:PORT_"},
		{`127\.0\.0\.1:\d{4}`, "127.0.0.1:PORT"},
		{`\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\dZ?`, "DATE_AND_TIME______"},
		{`go1\.[0-9.]+`, "GO"},
		{`rocksdb default: .*?assertions on`, "rocksdb PROFILE"},
		{`[0-9a-f]{32}`, "NODE_ID"},
		{`\d{6}\.sst`, "NUMBER.sst"},
		{`meta[1-3]/`, "metaN/"},
		{`took [0-9.]+(ms|s|µs):[^;]*;`, "took TIME: STAGES;"},
		{`; waited for \S+`, ""}, // it depends on the durations
		{`up to decree \d+`, "up to decree N"},
		{`in \d+(\.\d+)?(ms|s|µs)`, "in TIME"},
		{`dupid: \d{10}`, "dupid: DUPID_____"},
		{`("seconds":|seconds +: )[0-9.e-]+`, "${1}TIME"},
	} {
		text = regexp.MustCompile(r.old).ReplaceAllString(text, r.new)
	}
	return text
}
