package shell

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/internal/shell/words"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// shape describes JSON without its values: one line for each path in it.
func shape(t *testing.T, text string) string {
	t.Helper()
	paths := map[string]bool{}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for k, e := range v {
				walk(path+"."+k, e)
			}
		case []any:
			for _, e := range v {
				walk(path+"[]", e)
			}
			if len(v) == 0 {
				paths[path+"[]"] = true
			}
		default:
			paths[path] = true
		}
	}
	for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
		var v any
		if err := d.Decode(&v); err != nil {
			t.Fatalf("%v in %s", err, text)
		}
		walk("", v)
	}
	// sst_dump prints the properties that the linked RocksDB knows, and 7.8 lacks these.
	for _, name := range []string{"largest sequence number in file", "time stamp of newest key", "user defined timestamps persisted"} {
		delete(paths, ".properties."+name)
	}
	var list []string
	for p := range paths {
		list = append(list, p)
	}
	slices.Sort(list)
	return strings.Join(list, "\n") + "\n"
}

// world variables that scripts may use.
func vars(t *testing.T, w *fixture.World) *strings.Replacer {
	replica := w.Cluster.Replicas()
	data := filepath.Join(w.Cluster.Dir, "replica1", "data")
	return strings.NewReplacer("$METAS", strings.Join(w.Cluster.Metas(), ","), "$NODE1", replica[0], "$NODE2", replica[1],
		"$NODE3", replica[2], "$DATA", data, "$BACKUPS", filepath.Join(w.Cluster.Dir, "backups"),
		"$NODE4", heldport.Address(t), "$NEWMETA", heldport.Address(t), "$NEWRAFT", heldport.Address(t), // no servers
		"$TMP", w.Tmp)
}

// Every command, one command line at a time, against one real cluster.
//
//	run [stdin] [shape] [quiet] [head=N] [until=TEXT] [keep=NAME]
//	arguments of pegasus-shell, cut into words as in a session; with stdin, what it reads instead
//	----
//	what it printed, and its exit code if that is not 0; with shape, what of JSON does not differ from run to run; with head, the first lines. With until it is
//	repeated until TEXT is in the output: what takes effect in the background. With quiet, success prints "ok".
//	With keep, later steps have the first number of ten or more digits in the output as $NAME.
//
//	node kill|restart NAME
//	----
func TestEveryCommand(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := fixture.StartDefault(t)
	vars := vars(t, w)
	used := map[string]bool{}
	var kept []string // pairs of name and value
	const rdb = "REDIS0009\xfe\x00" + "\x00\x08greeting\x05hello" + "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	if err := errors.Join(os.WriteFile(filepath.Join(w.Tmp, "dump.rdb"), []byte(rdb), 0o600),
		os.MkdirAll(vars.Replace("$BACKUPS/loads"), 0o755)); err != nil {
		t.Fatal(err)
	}
	datadriven.RunTest(t, "testdata/commands.txt", func(t *testing.T, d *datadriven.TestData) string {
		if d.Cmd == "node" {
			name := d.CmdArgs[1].Key
			err := fmt.Errorf("%s: want kill or restart", d.Pos)
			switch d.CmdArgs[0].Key {
			case "kill":
				err = w.Cluster.Kill(name)
			case "restart":
				err = w.Cluster.Restart(name)
			}
			if err != nil {
				t.Fatal(err)
			}
			return "ok\n"
		}
		input := strings.NewReplacer(kept...).Replace(vars.Replace(fixture.PostponePolicy(d.Input)))
		for _, word := range strings.Fields(input) {
			used[word] = true
		}
		var args []string
		stdin, head, until, shaped := "", 0, "", false
		for _, a := range d.CmdArgs {
			switch a.Key {
			case "stdin":
				stdin = input
			case "head":
				head, _ = strconv.Atoi(a.Vals[0])
			case "until":
				until = strings.Join(a.Vals, ",")
			case "shape":
				shaped = true
			}
		}
		if stdin == "" {
			var err error
			if args, err = words.Split(input); err != nil {
				t.Fatal(err)
			}
		}
		out, code := w.Exec(t, args, stdin)
		testenv.Eventually(t, "output with "+until, func() bool {
			if until == "" || strings.Contains(out, until) {
				return true
			}
			out, code = w.Exec(t, args, stdin)
			return false
		})
		if keep, ok := d.Arg("keep"); ok {
			kept = append(kept, "$"+keep.Vals[0], regexp.MustCompile(`\d{10,}`).FindString(out))
		}
		switch {
		case d.HasArg("quiet") && code == 0:
			return "ok\n"
		case shaped && code == 0:
			return shape(t, out)
		case code != 0:
			out += fmt.Sprintf("[exit %d]\n", code)
		}
		out = w.Normalize(out)
		if head > 0 {
			lines := strings.SplitAfter(out, "\n")
			out = strings.Join(lines[:min(head, len(lines))], "")
		}
		return out
	})
	// A value that is a file comes out as it went in.
	for _, file := range []string{"", "Zoë\n", "\x00\xff\r\n\\x41 'q' --", strings.Repeat("line\n", 1<<15)} {
		if out, code := w.Exec(t, []string{"-t", "temp", "set", "file", "-1", "--stdin", "100000"}, file); code != 0 {
			t.Errorf("set --stdin: %s", out)
		}
		if out, code := w.Exec(t, []string{"-t", "temp", "get", "--raw", "file", "-1"}, ""); code != 0 || out != file {
			t.Errorf("%d bytes came back as %d: %.100q", len(file), len(out), out)
		}
	}
	if b, err := os.ReadFile(filepath.Join(w.Tmp, "removed")); err != nil || string(b) != "\"a\"\n\"b\"\n" {
		t.Errorf("multi_del_range -o wrote %q, %v", b, err)
	}
	out, _ := w.Exec(t, []string{"__complete", ""}, "")
	for _, l := range strings.Split(out, "\n") {
		name, _, ok := strings.Cut(l, "\t")
		if ok && !used[name] {
			t.Errorf("testdata/commands.txt does not run %s", name)
		}
	}
}
