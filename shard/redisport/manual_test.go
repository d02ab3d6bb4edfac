package redisport

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the commands into ../REDIS.md")

// TestManual keeps the table of commands as the code has it.
func TestManual(t *testing.T) {
	const page, from, to = "../REDIS.md", "<!-- commands -->\n", "<!-- end -->\n"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, ok := strings.Cut(string(text), from)
	_, tail, ended := strings.Cut(rest, to)
	if !ok || !ended {
		t.Fatalf("%s has no place for the commands", page)
	}
	groups := []string{"strings", "keys", "hashes", "sets", "sorted sets", "lists", "places", "transactions", "connection", "server", "cluster"}
	var b strings.Builder
	b.WriteString("| | commands |\n|---|---|\n")
	notes := "\n| command | note |\n|---|---|\n"
	for _, g := range groups {
		var names []string
		for _, c := range Commands() {
			if !slices.Contains(groups, c.Group) {
				t.Fatalf("%s is of a group %q", c.Name, c.Group)
			}
			if c.Group == g {
				name := "`" + strings.ToUpper(c.Name) + "`"
				if names = append(names, name); c.Note != "" {
					notes += "| " + name + " | " + c.Note + " |\n"
				}
			}
		}
		b.WriteString("| " + g + " | " + strings.Join(names, ", ") + " |\n")
	}
	want := head + from + b.String() + notes + to + tail
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if want != string(text) {
		t.Errorf("%s is not up to date: go test ./shard/redisport -run Manual -update", page)
	}
}
