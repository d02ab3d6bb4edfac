package main

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pegasus/conf"
)

func TestInitWithRedisAndZones(t *testing.T) {
	dir := t.TempDir()
	var out strings.Builder
	args := strings.Fields("init 127.0.0.1 127.0.0.2 --redis-tables jobs,cache --zones a,b --out " + dir)
	if err := realMain(t.Context(), args, &out); err != nil {
		t.Fatal(err)
	}
	c, err := conf.LoadReplica(filepath.Join(dir, "127.0.0.2", "replica.toml"))
	if err != nil {
		t.Fatal(err)
	}
	if c.Node.Zone != "b" || c.Redis.Listen != "127.0.0.2:6379" || c.Redis.Flush != "no" ||
		!slices.Equal(c.Redis.Tables, []string{"jobs", "cache"}) {
		t.Errorf("zone %q, %+v", c.Node.Zone, c.Redis)
	}
	if !strings.Contains(out.String(), "create cache -e redis.layout=single") {
		t.Errorf("the steps do not create the tables:\n%s", &out)
	}
}

func TestInitPrintsTheChosenLayout(t *testing.T) {
	for _, line := range []string{"--redis-layout spread init", "init --redis-layout spread", "init --secure --redis-layout spread"} {
		var out strings.Builder
		if err := realMain(t.Context(), append(strings.Fields(line), "--out", t.TempDir(), "127.0.0.1"), &out); err != nil {
			t.Fatal(err)
		}
		if strings.Count(out.String(), "create db0 -p 16 -e redis.layout=spread -r 1\n") != 1 {
			t.Errorf("%s:\n%s", line, &out)
		}
	}
}

func TestInvalidFlagsOfInitAndDev(t *testing.T) {
	dir := t.TempDir()
	for line, want := range map[string]string{
		"init --out DIR 127.0.0.1 --zones a,b":                      "for each of the 1 hosts",
		"init --out DIR 127.0.0.1 --redis-port 34801":               "port 34801 for Redis clients",
		"init --out DIR 127.0.0.1 --redis-tables a,":                "for Redis clients: want at least one name",
		"--dev-databases init --out DIR 127.0.0.1 --redis-tables a": "give one of them",
		"init --out DIR 127.0.0.1 --redis-layout slots":             `Redis layout "slots": want single or spread`,
		"--bin DIR --redis-layout slots dev":                        `Redis layout "slots": want single or spread`,
		"--bin DIR --dir DIR --redis-layout slots start":            `Redis layout "slots": want single or spread`,
		"--bin DIR --secure dev":                                    "dev does not take --secure",
		"--bin DIR dev --redis-port 70000":                          "want 1 to 65535",
		"--bin DIR dev now":                                         "takes no argument",
	} {
		args := strings.Fields(strings.ReplaceAll(line, "DIR", dir))
		if err := realMain(t.Context(), args, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}
