package shell

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/internal/shell/cli"
)

func TestFlagsHaveBothSpellings(t *testing.T) {
	program := root(cli.New(cli.Options{}), true)
	for _, c := range append(program.Commands(), program) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			for _, name := range []string{strings.ReplaceAll(f.Name, "-", "_"), strings.ReplaceAll(f.Name, "_", "-")} {
				if c.Flags().Lookup(name) != f {
					t.Errorf("%s does not take --%s", c.Name(), name)
				}
			}
		})
		for _, flag := range []string{cli.FlagTable, cli.FlagProvider} {
			if takes := regexp.MustCompile(`[<[]` + flag + `\b`).MatchString(c.Use); takes && c.Flags().Lookup(flag) == nil {
				t.Errorf("%s has no --%s", c.Use, flag)
			}
		}
		if strings.Contains(c.Use, "app_name") {
			t.Errorf("%s does not say table", c.Use)
		}
	}
}

func TestTableFlag(t *testing.T) {
	c := clienttest.New(t, 1, 1, 2)
	for _, step := range []struct{ line, script, want string }{
		{line: "create --table orders --partition-count 2 --timeout 60s", want: `create table "orders" succeeded`},
		{line: "describe --table orders", want: ": orders"},
		{line: "app orders --table=orders", want: ": orders"},
		{line: "app", want: ": temp"},
		{line: "app temp --table orders", want: "usage: app <table>"},
		{script: "set k s v --table orders\nget --table=orders k s\nuse\n", want: "OK\n\"v\"\ntable in use: temp\n"},
		{line: "get k s", want: "record not found"},
		{line: "expire k s 1h --table orders", want: "OK"},
		{line: "expire k s 0 --table orders", want: "OK"},
		{line: "ttl k s --table orders", want: "no ttl"},
		{line: "expire k s 60", want: "record not found"},
		{script: "drop --yes", want: "usage: drop <table>"},
		{line: "drop --table orders --yes", want: `drop table "orders" succeeded`},
		{line: "tables", want: "total_app_count     : 1"},
		{line: "scan", want: "did you mean full_scan or hash_scan?"},
		{line: "delete k s", want: "did you mean del or drop?"},
	} {
		if out, _ := runFresh(t, c, step.line, step.script); !strings.Contains(out, step.want) {
			t.Errorf("%s%s: got\n%swant %s", step.line, step.script, out, step.want)
		}
	}
}

func TestErrorsInJSON(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	for _, step := range []struct {
		line, script, want string
		code               int
	}{
		{"--json get k s", "", "record not found", cli.ExitNotFound},
		{"get k s --json", "", "record not found", cli.ExitNotFound},
		{"app nothing -dj", "", `there is no table "nothing"`, cli.ExitFailed},
		{"ls --nope --json", "", "unknown flag", cli.ExitUsage},
		{"--nope -j ls", "", "unknown flag", cli.ExitUsage},
		{"lss --json", "", "unknown command", cli.ExitUsage},
		{"multi_del k --dry_run -j", "", "unknown flag", cli.ExitUsage},
		{"--json", "get k s", "line 1: record not found", cli.ExitNotFound},
	} {
		out, code := runFresh(t, c, step.line, step.script)
		var got struct {
			Error string
			Code  int `json:"exit_code"`
		}
		if err := json.Unmarshal([]byte(out), &got); err != nil || !strings.Contains(got.Error, step.want) || got.Code != step.code || code != step.code {
			t.Errorf("%s: exit code %d, %s", step.line, code, out)
		}
	}
	for line, want := range map[string]string{"-j count k": `{"count":0}` + "\n", "get k -j": "error: record not found\n"} {
		if out, _ := runFresh(t, c, line, ""); out != want {
			t.Errorf("%s: %s", line, out)
		}
	}
}

func TestHelp(t *testing.T) {
	help := func(terminal bool, line string) string {
		d := newDesk(t, nil, "")
		d.Opt.Terminal = terminal
		out, code := d.run(t, strings.Fields(line)...)
		if code != 0 {
			t.Errorf("%s: exit code %d: %s", line, code, out)
		}
		return out
	}
	screen := help(true, "help")
	if lines := strings.Count(screen, "\n"); lines > 23 || screen != help(true, "--help") {
		t.Errorf("help has %d lines, or differs from --help:\n%s", lines, screen)
	}
	for line := range strings.SplitSeq(screen, "\n") {
		if len(line) > 80 {
			t.Errorf("too wide: %s", line)
		}
	}
	_, names, _ := strings.Cut(screen, "help GROUP")
	names, _, _ = strings.Cut(names, "help options")
	groups, piped := "", help(false, "help")
	for _, name := range strings.Fields(strings.NewReplacer(",", "", " or ", " ").Replace(names)) {
		groups += help(true, "help "+name)
	}
	for _, c := range root(cli.New(cli.Options{}), true).Commands() {
		if entry := "\n  " + c.Name() + " "; !strings.Contains(groups, entry) || !strings.Contains(piped, entry) {
			t.Errorf("%s is in no group, or missing from the piped help", c.Name())
		}
	}
	if out := help(true, "help options"); !strings.Contains(out, "--cluster") {
		t.Errorf("help options: %s", out)
	}
}

func TestDataCommandsTakeRedisAndRaw(t *testing.T) {
	for _, c := range root(cli.New(cli.Options{}), true).Commands() {
		if c.GroupID == cli.GroupData && (c.Flags().Lookup("redis") == nil || c.Flags().Lookup("raw") == nil) {
			t.Errorf("%s lacks --redis or --raw: see datacmd.AddKeyFlags", c.Name())
		}
	}
}

func TestSortKeysOfReadsAreOptional(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	for _, step := range []struct{ line, script, want string }{
		{script: "multi_set k '' whole -j dash # hash\nset k # hash", want: "OK, 2 records\nOK\n"},
		{line: "get k", want: `"whole"`},
		{line: "get k -t temp", want: `"whole"`},
		{line: "get k --json", want: `{"value":"whole"}`},
		{line: "get k -j", want: `"dash"`},
		{script: "get k # the string", want: `"whole"`},
		{script: "get k #", want: `"hash"`},
		{line: "hash_scan k", want: "3 records"},
		{line: "hash_scan k -n 2", want: "2 records"},
		{line: "hash_scan k --no_value -- -j", want: "\"k\" : \"-j\"\n\n1 record"},
		{line: "hash_scan", want: "usage: hash_scan"},
	} {
		if out, _ := runFresh(t, c, step.line, step.script); !strings.Contains(out, step.want) {
			t.Errorf("%s%s: got\n%swant %s", step.line, step.script, out, step.want)
		}
	}
}
