package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pegasus/conf"
	"pegasus/netcore/testenv"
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
	if !strings.Contains(out.String(), "create cache -p 16 -e redis.layout=spread") {
		t.Errorf("the steps do not create the tables:\n%s", &out)
	}
}

func TestInitPrintsTheChosenLayout(t *testing.T) {
	const spread, single = "-p 16 -e redis.layout=spread", "-e redis.layout=single"
	for line, options := range map[string]string{
		"init --redis": spread, "init --dev-databases": spread, "init --secure --redis-layout spread": spread,
		"--redis-layout single init": single, "init --redis-layout single": single,
	} {
		var out strings.Builder
		if err := realMain(t.Context(), append(strings.Fields(line), "--out", t.TempDir(), "127.0.0.1"), &out); err != nil {
			t.Fatal(err)
		}
		if strings.Count(out.String(), "create db0 "+options+" -r 1\n") != 1 {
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

func TestInitReplacesMetaServers(t *testing.T) {
	dir := t.TempDir()
	run := func(line string) (string, error) {
		var out strings.Builder
		err := realMain(t.Context(), strings.Fields("init --secure --cluster shop --out "+dir+" "+line), &out)
		return out.String(), err
	}
	// expect runs init, and checks the group in every file of the given hosts.
	expect := func(line string, group, joining []string, steps ...string) {
		t.Helper()
		out, err := run(line)
		testenv.Must(t, err)
		for _, step := range steps {
			if !strings.Contains(out, step) {
				t.Errorf("%s: no %q in\n%s", line, step, out)
			}
		}
		var want []string
		for _, host := range group {
			want = append(want, host+":34601")
		}
		shell, err := conf.LoadShell(filepath.Join(dir, "shell.toml"))
		testenv.Must(t, err)
		lists := map[string][]string{"shell.toml": shell.Clusters[0].Metas}
		replicas, _ := filepath.Glob(filepath.Join(dir, "*", "replica.toml"))
		for _, path := range replicas {
			c, err := conf.LoadReplica(path)
			testenv.Must(t, err)
			lists[path] = c.Metas
		}
		metas, _ := filepath.Glob(filepath.Join(dir, "*", "meta.toml"))
		for _, path := range metas {
			c, err := conf.LoadMeta(path) // fails for a host that is not in the group
			testenv.Must(t, err)
			_, err = os.Stat(filepath.Join(filepath.Dir(path), "server.key"))
			testenv.Must(t, err)
			for _, p := range c.Peers {
				lists[path] = append(lists[path], p.Address)
			}
			if (c.Node.Join == "yes") != slices.Contains(joining, filepath.Base(filepath.Dir(path))) {
				t.Errorf("%s: join = %q in %s", line, c.Node.Join, path)
			}
		}
		for path, got := range lists {
			if !slices.Equal(got, want) || len(metas) != len(group) {
				t.Errorf("%s: %s has %v, want %v; meta files: %v", line, path, got, want, metas)
			}
		}
	}
	expect("db1 db2 db3", []string{"db1", "db2", "db3"}, nil)
	path := filepath.Join(dir, "shell.toml")
	text, err := os.ReadFile(path)
	testenv.Must(t, err)
	const edit = "\n[[clusters]]\nname = \"paris\"\nmetas = [\"paris1:34601\"]\n"
	testenv.Must(t, os.WriteFile(path, append(text, edit...), 0o600))

	expect("db1 db3 db4", []string{"db1", "db4", "db3"}, []string{"db4"}, "for host in db4;", "meta_add db4:34601 db4:34611", "meta_remove db2:34601")
	expect("db1 db3 db4 --meta-hosts m1,db3,db4", []string{"m1", "db3", "db4"}, []string{"m1", "db4"}, "meta_remove db1:34601")
	expect("db1 db3 db4 db5", []string{"m1", "db3", "db4"}, []string{"m1", "db4"}, "on m1, db3, db4:", "then on db1, db3, db4, db5:")
	for line, want := range map[string]string{
		"db4":                              "db3 has a meta server, but is not among the hosts",
		"db1 db3 db4 db5 db6 --metas 5":    "name the new group with --meta-hosts",
		"db1 db3 db4 --meta-hosts x,y,z":   "replace them in two steps",
		"db1 db3 db4 --meta-hosts db3,db3": "want 1 to 5 different hosts",
		"db1 db3 db4 --meta-hosts m1,":     `host ""`,
		"db1 db3 db6 --redis-tables a":     "exists and has other contents",
		"db1 --metas 1 --meta-hosts db1":   "give one of them",
	} {
		if _, err := run(line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
	expect("db1 db3 db4", []string{"m1", "db3", "db4"}, []string{"m1", "db4"})
	if text, _ := os.ReadFile(path); !strings.HasSuffix(string(text), edit) {
		t.Errorf("shell.toml has lost the operator's cluster:\n%s", text)
	}
}
