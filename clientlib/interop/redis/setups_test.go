package redis

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

// TestOneApplicationOnEverySetup runs the same program on each kind of server that pegasus-onebox
// sets up, with the flags that the manual gives.
func TestOneApplicationOnEverySetup(t *testing.T) {
	shop, err := filepath.Abs("testdata/shop.py")
	must(t, err)
	application := []string{filepath.Join(installPython(t), "bin/python"), shop}
	check := func(t *testing.T, command ...string) {
		out, err := run("", append(command, application...)...)
		if err != nil || strings.Count(out, "passed:") != 12 {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	t.Run("dev", func(t *testing.T) {
		_, printed := startDev(t, "dev")
		check(t, "env", "REDIS_ADDRESS="+submatch(t, `redis://(\S+)`, printed))
	})
	t.Run("start", func(t *testing.T) {
		flags := append(flagsIn(t, "conf/docs/start/production.md", "`run` with `(.*?)`"), "--free-ports", "--steady")
		dir := t.TempDir()
		t.Cleanup(func() { runOnebox(t, "--dir", dir, "wipe") })
		runOnebox(t, append(flags, "--dir", dir, "start")...)
		printed := runOnebox(t, "--dir", dir, "start") // without the flags, it keeps its tables
		if !strings.Contains(printed, "db15") || strings.Contains(printed, "table   stat") {
			t.Errorf("the second start has other tables:\n%s", printed)
		}
		check(t, "env", "REDIS_ADDRESS="+submatch(t, `connect a Redis client +([^,\s]+)`, printed))
	})
	t.Run("run", func(t *testing.T) {
		flags := flagsIn(t, "conf/docs/start/testing.md", `\$ pegasus-onebox (.*) run -- env`)
		check(t, append(oneboxCommand(t, flags...), "--steady", "run", "--", "sh", "-c", `REDIS_ADDRESS=$PEGASUS_REDIS exec "$@"`, "sh")...)
	})
	t.Run("init", func(t *testing.T) {
		flags := flagsIn(t, "conf/docs/start/production.md", `pegasus-onebox init (.*) --out`)
		check(t, "env", "REDIS_ADDRESS="+startSite(t, flags))
	})
}

// flagsIn returns the words that the group of a pattern matches in a page.
func flagsIn(t *testing.T, page, pattern string) []string {
	text, err := os.ReadFile(filepath.Join("../../..", page))
	must(t, err)
	return strings.Fields(submatch(t, pattern, string(text)))
}

func oneboxCommand(t *testing.T, args ...string) []string {
	return append([]string{onebox.Program(t, "conf/pegasus-onebox"), "--bin", onebox.Daemons(t)}, args...)
}

func runOnebox(t *testing.T, args ...string) string {
	t.Helper()
	out, err := run("", oneboxCommand(t, args...)...)
	if err != nil {
		t.Fatalf("pegasus-onebox %s: %v\n%s", args, err, out)
	}
	return out
}

// startDev runs a command line with dev on free ports, and returns its output once it is ready.
func startDev(t *testing.T, line string) (cmd *exec.Cmd, printed string) {
	command := append(oneboxCommand(t, strings.Fields(line)...), "--free-ports")
	cmd = exec.Command(command[0], command[1:]...)
	out, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Signal(syscall.SIGTERM), cmd.Wait() }) // fails after a stop
	for lines := bufio.NewScanner(out); !strings.Contains(printed, "ready in"); printed += lines.Text() + "\n" {
		if !lines.Scan() {
			t.Fatalf("dev ended before it was ready:\n%s", printed)
		}
	}
	return cmd, printed
}

// startSite runs the files of init on three loopback addresses, follows its printed steps, and
// returns a Redis address. It changes only the data directories, which would coincide, and the
// leases, which a busy machine would miss.
func startSite(t *testing.T, flags []string) (address string) {
	const port = "16379"
	site, box, first := t.TempDir(), t.TempDir(), 2+rand.IntN(250)
	hosts := []string{fmt.Sprint("127.0.0.", first), fmt.Sprint("127.0.0.", first+1), fmt.Sprint("127.0.0.", first+2)}
	printed := runOnebox(t, append(append([]string{"init", "--out", site, "--data", "/site", "--redis-port", port}, flags...), hosts...)...)
	for kind, leases := range map[string]*strings.Replacer{
		"meta":    strings.NewReplacer("[node]\n", "[failure_detection]\ngrace = \"1m\"\n[node]\n"),
		"replica": strings.NewReplacer("[replication]\n", "[replication]\nlease = \"50s\"\ngrace = \"1m\"\n"),
	} {
		for i, host := range hosts {
			text, err := os.ReadFile(filepath.Join(site, host, kind+".toml"))
			must(t, err)
			dir := filepath.Join(box, fmt.Sprint(kind, i+1))
			must(t, os.Mkdir(dir, 0o755))
			local := leases.Replace(strings.Replace(string(text), `"/site/`+kind+`"`, `"data"`, 1))
			must(t, os.WriteFile(filepath.Join(dir, kind+".toml"), []byte(local), 0o644))
		}
	}
	c := testcluster.Start(t, onebox.Options{Dir: box, NoTables: true})
	steps := regexp.MustCompile(`(?m)^    create .*\n`).FindAllString(printed, -1)
	if out, code := c.Shell().Exec(t, nil, strings.Join(steps, "")); code != 0 {
		t.Fatalf("the steps of init failed:\n%s", out)
	}
	return hosts[1] + ":" + port
}
