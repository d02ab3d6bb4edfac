package shell

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/rediskey"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// redisStep is a line of a session, with its whole output, or a part of it if it fails.
type redisStep struct {
	line, want string
	code       int
}

const cannotRun = "the shell cannot run"

var stepsInEveryLayout = []redisStep{
	{line: "HSET user1 name Ann", want: "(integer) 1"},
	{line: "hgetall user1 # a comment", want: "1) \"name\"\n2) \"Ann\""},
	{line: "HSCAN user1 0 --json", want: `{"reply":["0",["name","Ann"]]}`},
	{line: "get user1 name", want: `"Ann"`},
	{line: "GET user1", want: "WRONGTYPE", code: cli.ExitFailed},
	{line: "redis get missing", want: "(nil)"},
	{line: "Get missing --json", want: `{"reply":null}`},
	{line: "ping", want: "PONG"},
	{line: "GET", want: "wrong number of arguments", code: cli.ExitUsage},
	{line: "redis watched k", want: "unknown command", code: cli.ExitUsage},

	{line: `RPUSH {t}l -j -h -o -1 "--json" 'a b' "\x00\xff" '{"a":"\n"}' ''`, want: "(integer) 9"},
	{line: "RPUSH {t}l --typo", want: "unknown flag", code: cli.ExitUsage},
	{line: "RENAME {t}l {t}m", want: "OK"},
	{line: "LRANGE {t}m 0 -1 --json", want: `{"reply":["-j","-h","-o","-1","--json","a b","\\x00\\xFF","{\\\"a\\\":\\\"\\\\n\\\"}",""]}`},
	{line: `EVAL "return {redis.call('LLEN', KEYS[1]), redis.error_reply('E x')}" 1 {t}m --json`, want: `{"reply":[9,{"error":"E x"}]}`},

	{line: "BLPOP {t}m 0", want: cannotRun, code: cli.ExitUsage},
	{line: "XREAD BLOCK 0 STREAMS s $", want: cannotRun, code: cli.ExitUsage},
	{line: "multi", want: cannotRun, code: cli.ExitUsage},
	{line: "SUBSCRIBE c", want: cannotRun, code: cli.ExitUsage},
	{line: "FLUSHDB", want: cannotRun, code: cli.ExitUsage},
	{line: "EVALSHA 0 0", want: cannotRun, code: cli.ExitUsage},
	{line: "COPY {t}m {t}n db 1", want: cannotRun, code: cli.ExitUsage},
	{line: `EVAL "return redis.call('INFO')" 0`, want: cannotRun, code: cli.ExitUsage},
	{line: "LLEN {t}m", want: "(integer) 9"},
}

func TestShellRunsRedisCommands(t *testing.T) {
	combined := []redisStep{
		{line: "MSET a 1 b 2", want: "OK"},
		{line: "MGET a b c", want: "1) \"1\"\n2) \"2\"\n3) (nil)"},
		{line: `EVAL "redis.call('INCR', 'a'); return redis.call('INCR', 'b')" 1 a`, want: "(integer) 3"},
		{line: "GET a", want: `"2"`},
		{line: "DBSIZE", want: "(integer) 4"},
		{line: "keys u*", want: `1) "user1"`},
		{line: "SCAN 0 MATCH u* COUNT 100 --json", want: `{"reply":["0",["user1"]]}`},
	}
	separate := []redisStep{{line: "MSET a 1 b 2", want: "CROSSSLOT", code: cli.ExitFailed}, {line: "DBSIZE", want: cannotRun, code: cli.ExitUsage}}
	for layout, steps := range map[string][]redisStep{"none": separate, "slots": separate, "spread": combined, "single": combined} {
		simulated.Subtest(t, layout, func(t *testing.T) {
			w, _ := layoutWorld(t)
			for _, step := range slices.Concat(stepsInEveryLayout, steps) {
				out, code := w.Exec(t, []string{"-t", layout}, step.line)
				if code != step.code || code == 0 && out != step.want+"\n" || !strings.Contains(out, step.want) {
					t.Errorf("%s: exit code %d:\n%swant %d:\n%s", step.line, code, out, step.code, step.want)
				}
			}
		})
	}
}

func TestRedisRepliesLookAsInRedisCli(t *testing.T) {
	t.Parallel()
	program := testenv.Program(t, "redis-cli")
	w, address := layoutWorld(t)
	var everyByte strings.Builder
	for b := range 256 {
		fmt.Fprintf(&everyByte, `\x%02x`, b)
	}
	script := `SET bytes "` + everyByte.String() + `"
GET bytes
GET missing
SMEMBERS missing
EVAL "return {1, 2, 3, 4, 5, 6, 7, 8, {}, {'a', {'b', false}}, redis.error_reply('E x'), redis.status_reply('fine')}" 0
`
	host, port, err := net.SplitHostPort(address)
	testenv.Must(t, err)
	cmd := exec.CommandContext(testcluster.Context(t), program, "--no-raw", "-h", host, "-p", port)
	cmd.Stdin = strings.NewReader(script)
	printed, err := cmd.CombinedOutput()
	testenv.Must(t, err)
	want := slowNote.ReplaceAllString(string(printed), "")
	if got, code := w.Exec(t, []string{"-t", "temp"}, script); got != want || code != 0 {
		t.Errorf("exit code %d:\n%sredis-cli prints:\n%s", code, got, want)
	}
}

func TestRedisCommandsUseTheLoginOfTheShell(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{
		Secure: true, Steady: true, Metas: 1, Replicas: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}},
	})
	w.Succeeds(t, `pegasus-shell user add ann --new-password-file "$PEGASUS_PASSWORD_FILE" && pegasus-shell grant ann read temp`)
	w.AwaitSuccess(t, "pegasus-shell -t temp SET k -5", "OK")
	const asReader = `pegasus-shell --user ann --password-file "$PEGASUS_PASSWORD_FILE" `
	w.AwaitSuccess(t, asReader+"GET k --table temp", `"-5"`)
	w.Fails(t, asReader+"-t temp DEL k", "ERR_ACL_DENY")
}

func TestGoClientAddressesRedisKeys(t *testing.T) {
	guide, err := os.ReadFile(testenv.Root("conf/docs/develop/go-client.md"))
	testenv.Must(t, err)
	if !strings.Contains(string(guide), `rediskey.StoredKey(table.RedisLayout(), []byte("{ann}:stats"), []byte("visits"))`) {
		t.Error("the guide has another example than this test")
	}
	simulated.Run(t, func(t *testing.T) {
		w, port := layoutWorld(t)
		var log strings.Builder
		o := w.Cluster.Locate(clientlib.Options{})
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		client, err := clientlib.Dial(o)
		testenv.Must(t, err)
		defer client.Close()
		for layout, warnings := range map[string]int{"none": 0, "spread": 0, "single": 1, "slots": 1} {
			redis := fixture.DialRedis(t, port)
			redis.Must("SELECT", layout)
			for _, c := range [][2]string{{"{ann}:stats", "visits"}, {"stats", "visits"}, {"{ann}:count", ""}, {"count", ""}} {
				table, err := client.OpenTable(t.Context(), layout)
				testenv.Must(t, err)
				add := []any{"HINCRBY", c[0], c[1], 5}
				if c[1] == "" {
					add = []any{"INCRBY", c[0], 5}
				}
				redis.Must(add...)
				hashKey, sortKey := rediskey.StoredKey(table.RedisLayout(), []byte(c[0]), []byte(c[1]))
				sum, err := table.Incr(t.Context(), hashKey, sortKey, 1)
				if next := redis.Must(add...); err != nil || sum != 6 || !strings.HasPrefix(next, ":11") {
					t.Errorf("%s, %q: Go has the sum %d, %v, and then Redis %q", layout, c, sum, err, next)
				}
			}
			if got := strings.Count(log.String(), "table="+layout); got != warnings {
				t.Errorf("%s: %d warnings, want %d:\n%s", layout, got, warnings, &log)
			}
		}
	})
}
