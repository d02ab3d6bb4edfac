package reference

import (
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"testing"
)

func TestEveryProcedureHasATest(t *testing.T) {
	const folder = "clientlib/e2e/procedures"
	call := regexp.MustCompile(`(?m)^\s*follow\(t, "([^"]+)"`)
	procedures, tested := Procedures(t), map[string]bool{}
	for _, file := range projectFiles(t) {
		if path.Dir(file) != folder {
			continue
		}
		for _, m := range call.FindAllStringSubmatch(read(t, file), -1) {
			tested[m[1]] = true
			if procedures[m[1]] == nil {
				t.Errorf("%s follows %s, but the manual has no such procedure", file, m[1])
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(procedures)) {
		if !tested[name] {
			t.Errorf("add a test to %s that calls follow(t, %q, ...)", folder, name)
		}
	}
}

func TestProceduresAreFoundInEveryForm(t *testing.T) {
	const page = "# Title\n\n## 1. Install\n\n    apt install\n\n| `flag` |\n\n## 2. Start\n\nRun `start`.\n\n" +
		"## A list\n\n1. Run `a\n   b`.\n\n       c `d`\n\n2. Add:\n\n   ```toml\n   # Comment\n   [e]\n   ```\n\nNot `this`.\n\n1. Again.\n\n" +
		"## Bold\n\n**1. Look.**\n\nAt `f`.\n\n## Fenced\n\n```text\n1. `output`\n```\n"
	want := map[string]Procedure{
		"title":    {{"apt install"}, {"start"}},
		"a-list":   {{"a b", "c `d`"}, {"# Comment\n[e]"}},
		"a-list/2": {nil},
		"bold":     {{"f"}},
	}
	if got := parseProcedures(page); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
