package redis

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// The default addresses, as the README and the manual spell them.
const (
	defaultMeta      = "127.0.0.1:34601"
	defaultRedisPort = "6379"
)

// TestFirstApplication runs the programs of the manual on a cluster, where they share their
// records.
func TestFirstApplication(t *testing.T) {
	meta, _, _ := strings.Cut(os.Getenv("PEGASUS_METAS"), ",")
	firstApplication(t, meta, servers()[0], "temp", "Ann has 42 visits\n", func(t *testing.T) {
		tool(t, "redis-cli", 0, "hset", "user:1", "name", "Bob", "visits", "41")
	})
}

// TestReadmeWithDev runs the README's command for a development server, on free ports, and then the
// programs of the page that the README links.
func TestReadmeWithDev(t *testing.T) {
	readme, err := os.ReadFile(testenv.Root("README.md"))
	must(t, err)
	command := submatch(t, `(?m)^    \$ bin/pegasus-onebox (dev[^#\n]*)`, string(readme))
	for _, want := range []string{"`redis://127.0.0.1:" + defaultRedisPort + "`", "`" + defaultMeta + "`", "(" + firstPage + ")"} {
		if !strings.Contains(string(readme), want) {
			t.Errorf("the README lacks %s", want)
		}
	}
	cmd, printed := startDev(t, command)
	address, dir := submatch(t, `redis://(\S+)`, printed), submatch(t, `data and logs +(.+) \(deleted`, printed)
	db := redis.NewClient(&redis.Options{Addr: address, DialTimeout: testcluster.Timeout, ReadTimeout: testcluster.Timeout})
	defer db.Close()
	firstApplication(t, submatch(t, `native clients +(\S+)`, printed), address, "db0", "Ann has 1 visits\n", func(t *testing.T) {
		must(t, db.Del(t.Context(), "user:1").Err())
	})
	if info, err := os.Stat(filepath.Join(dir, "backups")); err != nil || !info.IsDir() {
		t.Errorf("the provider local has no directory: %v", err)
	}
	must(t, cmd.Process.Signal(os.Interrupt))
	must(t, cmd.Wait())
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("Ctrl-C left %s behind: %v", dir, err)
	}
}

func submatch(t *testing.T, pattern, text string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("no %s in\n%s", pattern, text)
	}
	return match[1]
}

const firstPage = "conf/docs/start/first-application.md"

// firstApplication runs each program of the manual after prepare, changing only its address
// and the table of database 0.
func firstApplication(t *testing.T, meta, redisAddress, table, want string, prepare func(*testing.T)) {
	page, err := os.ReadFile(testenv.Root(firstPage))
	must(t, err)
	_, err = netip.ParseAddrPort(meta)
	must(t, err)
	server, err := netip.ParseAddrPort(redisAddress)
	must(t, err)

	// check runs the page's program in one language as the last argument of command.
	check := func(t *testing.T, language, file, dir string, command ...string) {
		source := submatch(t, "(?s)```"+language+"\n(.*?)```", string(page))
		usual, ours := defaultRedisPort, strconv.Itoa(int(server.Port()))
		if language == "go" {
			usual, ours = defaultMeta, meta
		}
		if !strings.Contains(source, usual) {
			t.Fatalf("the program does not name %s, so it would connect to its library's default", usual)
		}
		source = strings.Replace(source, `"db0"`, strconv.Quote(table), 1)
		path := filepath.Join(t.TempDir(), file)
		must(t, os.WriteFile(path, []byte(strings.ReplaceAll(source, usual, ours)), 0o644))
		prepare(t)
		out, err := runFor(programTimeout, dir, append(command, path)...)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	t.Run("Go", func(t *testing.T) { check(t, "go", "main.go", "", "go", "run") })
	t.Run("Python", func(t *testing.T) {
		dir := installPython(t)
		check(t, "python", "first.py", dir, filepath.Join(dir, "bin/python"))
	})
	t.Run("Java", func(t *testing.T) {
		check(t, "java", "First.java", installJava(t), "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", "jars/*")
	})
	t.Run("Node", func(t *testing.T) {
		dir := installNode(t)
		check(t, "js", "first.js", dir, "env", "NODE_PATH="+filepath.Join(dir, "node_modules"), "node")
	})
}
