package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/proto"
)

// desk is a shell without a terminal, and what it printed.
type desk struct {
	*cli.Shell
	out, err strings.Builder
}

func newDesk(t *testing.T, metas []string, in string) *desk {
	t.Helper()
	d := &desk{}
	d.Shell = cli.New(cli.Options{
		Load: func(string) (cli.Settings, error) {
			return cli.Settings{Clusters: []cli.Cluster{{Name: "one", Metas: metas}, {Name: "two", Metas: []string{"10.0.0.1:34601"}}}, Timeout: 30 * time.Second}, nil
		},
		In: strings.NewReader(in), Out: &d.out, Err: &d.err, Version: "test",
	})
	t.Cleanup(d.Close)
	return d
}

func (d *desk) run(t *testing.T, line ...string) (string, int) {
	t.Helper()
	d.out.Reset()
	d.err.Reset()
	err := Run(d.Shell, context.Background(), line)
	if err != nil {
		d.Say(err)
	}
	return d.out.String() + d.err.String(), cli.ExitCode(err)
}

func TestUseLines(t *testing.T) {
	for use, want := range map[string][2]int{
		"ls": {0, 0}, "get <hash_key> <sort_key>": {2, 2}, "set <h> <s> <v> [ttl]": {3, 4},
		"multi_get <hash_key> [sort_key...]": {1, -1}, "multi_set <h> <s> <v> [sort_key value...]": {3, -1},
		"set_meta_level <stopped|blind>": {1, 1},
	} {
		if least, most := cli.CountArgs(use); least != want[0] || most != want[1] {
			t.Errorf("%s: %d to %d arguments, want %v", use, least, most, want)
		}
	}
}

// No two commands share a name or an alias, and every one has a group and help.
func TestTree(t *testing.T) {
	for _, front := range []bool{true, false} {
		seen := map[string]bool{}
		for _, c := range root(cli.New(cli.Options{}), front).Commands() {
			for _, n := range append([]string{c.Name()}, c.Aliases...) {
				if seen[n] {
					t.Errorf("%s is there twice", n)
				}
				seen[n] = true
			}
			if c.GroupID == "" || c.Short == "" {
				t.Errorf("%s has no group or no help", c.Name())
			}
		}
		if len(seen) < 100 || seen["use"] == front {
			t.Errorf("%d names, use: %v", len(seen), seen["use"])
		}
	}
}

func TestHints(t *testing.T) {
	root := root(cli.New(cli.Options{}), false)
	for line, want := range map[string]string{
		"ls":                    "",
		"set ":                  "set <hash_key> <sort_key> <value> [ttl_in_seconds]  -- write a record",
		"set 'a b":              "set <hash_key> <sort_key> <value> [ttl_in_seconds]  -- write a record",
		"ls -s":                 "-s, --status string  -- all, available, creating, dropped, dropping",
		"ls --status a":         "-s, --status string  -- all, available, creating, dropped, dropping",
		"ls --status=":          "-s, --status string  -- all, available, creating, dropped, dropping",
		"list-nothing ":         "",
		"get-app-envs ":         "get_app_envs  -- show the environment of the current table",
		"nodes --sample_interv": "nodes  -- list the replica servers and their state",
	} {
		if got := hint(root, line); got != want {
			t.Errorf("%q: %q, want %q", line, got, want)
		}
	}
}

func TestClusters(t *testing.T) {
	d := newDesk(t, []string{"127.0.0.1:1"}, "")
	if err := d.Load(); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"": "127.0.0.1:1", "two": "10.0.0.1:34601", "a:1,b:2": "a:1,b:2"} {
		if c, err := d.Choose(name); err != nil || cli.Joined(c.Metas) != want {
			t.Errorf("%q is %v, %v", name, c, err)
		}
	}
	if _, err := d.Choose("three"); cli.ExitCode(err) != cli.ExitUsage || !strings.Contains(err.Error(), "one, two") {
		t.Errorf("an unknown name: %v", err)
	}
}

func TestExitCodes(t *testing.T) {
	server := &clientlib.ServerError{Code: proto.ErrAppNotExist}
	for _, c := range []struct {
		err  error
		want int
	}{
		{nil, cli.ExitOK}, {server, cli.ExitFailed}, {cli.Usagef("x"), cli.ExitUsage}, {fmt.Errorf("line 3: %w", cli.Usagef("x")), cli.ExitUsage},
		{cli.ErrNotFound, cli.ExitNotFound}, {cli.QuietError{Err: cli.ErrNotFound}, cli.ExitNotFound},
		{&clientlib.OpError{Class: clientlib.ErrRetriable, Cause: clientlib.ErrTimeout}, cli.ExitNoAnswer},
		{&clientlib.OpError{Class: clientlib.ErrUnknownOutcome, Cause: io.EOF}, cli.ExitNoAnswer},
		{&net.OpError{Op: "dial", Err: io.EOF}, cli.ExitNoAnswer}, {cli.OfflineError{Code: 3}, 3}, {cli.ErrDeclined, cli.ExitFailed},
	} {
		if got := cli.ExitCode(c.err); got != c.want {
			t.Errorf("%v: %d, want %d", c.err, got, c.want)
		}
	}
}

func TestConfirmation(t *testing.T) {
	for in, want := range map[string]error{"y\n": nil, "YES\n": nil, "\n": cli.ErrDeclined, "no\n": cli.ErrDeclined, "": cli.ErrDeclined, "y": nil} {
		var said strings.Builder
		s := cli.New(cli.Options{In: strings.NewReader(in), Err: &said, Terminal: true})
		if err := (&cli.Call{Shell: s}).Confirm("All is lost."); !errors.Is(err, want) {
			t.Errorf("%q: %v", in, err)
		}
		if said.String() != "All is lost. Are you sure? [y/N] " {
			t.Errorf("asked %q", said.String())
		}
	}
	s := cli.New(cli.Options{In: strings.NewReader("y\nls\n"), Err: io.Discard, Terminal: true})
	if err := (&cli.Call{Shell: s}).Confirm(""); err != nil {
		t.Fatal(err)
	}
	if rest, _ := io.ReadAll(s.Opt.In); string(rest) != "ls\n" {
		t.Errorf("the answer took away from what follows: left is %q", rest)
	}
	if err := (&cli.Call{Shell: cli.New(cli.Options{})}).Confirm("x"); cli.ExitCode(err) != cli.ExitUsage {
		t.Errorf("without a terminal: %v", err)
	}
}

func TestHistoryFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "deep", "history")
	h, err := openHistory(file, 3)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range []string{"a", " b ", "b", "", "c", "d\ne", "set h k 'f\ng'"} {
		if _, err := h.Write(l); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"a", "b", "c", "d", "e", "set h k 'f\ng'"}; !slices.Equal(h.lines, want) {
		t.Errorf("kept %q", h.lines)
	}
	if h, err = openHistory(file, 3); err != nil || !slices.Equal(h.lines, []string{"c", "d", "e"}) {
		t.Errorf("read again: %q, %v", h.lines, err)
	}
	if l, err := h.GetLine(2); err != nil || l != "e" {
		t.Errorf("%q, %v", l, err)
	}
	if _, err := h.GetLine(3); err == nil {
		t.Error("there is no line 3")
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file is readable by others: %v, %v", info, err)
	}
}

// What the cluster does badly is said in words and in the exit code.
func TestAgainstBadServers(t *testing.T) {
	c := clienttest.New(t, 3, 2, 4)
	d := newDesk(t, c.Metas(), "")
	if out, code := d.run(t, "-t", "temp", "set", "h", "s", "v"); code != cli.ExitOK || out != "OK\n" {
		t.Fatalf("%d: %s", code, out)
	}
	c.SetRule(func(int, *proto.Request) (clienttest.Action, proto.ErrCode) { return clienttest.Serve, proto.ErrBusy })
	d = newDesk(t, c.Metas(), "")
	if out, code := d.run(t, "--timeout", "300ms", "-t", "temp", "get", "h", "s"); code == cli.ExitOK || !strings.Contains(out, "ERR_BUSY") {
		t.Errorf("busy servers: %d: %s", code, out)
	}
	c.SetRule(func(int, *proto.Request) (clienttest.Action, proto.ErrCode) { return clienttest.Ignore, proto.ErrOK })
	d = newDesk(t, c.Metas(), "")
	if out, code := d.run(t, "--timeout", "300ms", "-t", "temp", "set", "h", "s", "v"); code != cli.ExitNoAnswer {
		t.Errorf("silent servers: %d: %s", code, out)
	}
	d = newDesk(t, c.Metas(), "")
	if out, code := d.run(t, "get", "h", "s"); code != cli.ExitUsage || !strings.Contains(out, "no table selected") {
		t.Errorf("without a table: %d: %s", code, out)
	}
}

// Whoever is refused learns why, and which key changes it.
func TestReasonsAndKeys(t *testing.T) {
	for code, want := range map[proto.ErrCode]string{
		proto.ErrInvalidData: "limits.max_write", proto.ErrDiskInsufficient: "limits.min_free_disk", proto.ErrNotEnoughMember: "mutation_2pc_min_replica_count",
	} {
		c := clienttest.New(t, 1, 1, 1)
		c.SetRule(func(_ int, r *proto.Request) (clienttest.Action, proto.ErrCode) {
			if r.Code == proto.CodePut {
				return clienttest.Serve, code
			}
			return clienttest.Serve, proto.ErrOK
		})
		d := newDesk(t, c.Metas(), "")
		if out, exit := d.run(t, "--timeout", "300ms", "-t", "temp", "set", "h", "s", "v"); exit == cli.ExitOK || !strings.Contains(out, code.String()) || !strings.Contains(out, want) {
			t.Errorf("%v: exit %d: %s", code, exit, out)
		}
	}
}

// What people type or pipe: the values arrive as they are written, whatever they look like.
func TestLinesOfPeople(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	const script = "\xef\xbb\xbfuse temp\r\n" +
		"set job flags -param\r\nset job empty ''\nset job größe 'zwölf \"Zoll\"'\nset job colour #fff # white\n" +
		"get job flags\nget job empty\nget job größe\nget job colour\nexist job none\nget job flags\n"
	d := newDesk(t, c.Metas(), script)
	const want = "table in use: temp (1 partitions)\nOK\nOK\nOK\nOK\n" +
		`"-param"` + "\n" + `""` + "\n" + `"zwölf \"Zoll\""` + "\n" + `"#fff"` + "\nfalse\n" +
		"error: line 10: record not found; the script stops here\n"
	if out, exit := d.run(t); exit != cli.ExitNotFound || out != want {
		t.Errorf("exit %d:\n%s\nwant\n%s", exit, out, want)
	}
	for _, name := range []string{"", "temp ", "a/../b", "a*"} {
		if out, exit := d.run(t, "create", name); exit != cli.ExitUsage || !strings.Contains(out, "table name") {
			t.Errorf("create %q: exit %d: %s", name, exit, out)
		}
	}
}
