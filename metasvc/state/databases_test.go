package state

import (
	"reflect"
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

func TestFilesChangeNoNumberUnlessAllAgree(t *testing.T) {
	for _, c := range []struct {
		name, current, files, numbered, want string
		pinned, allServers                   bool
	}{
		{name: "first list", files: "a b", want: "a b"},
		{name: "first list, one file is shorter", files: "a|a b", want: "a b"},
		{name: "first list, files conflict", files: "a b|b a", allServers: true},
		{name: "first list hides a numbered table on all servers", files: "a b", numbered: "db1", want: "a b"},
		{name: "first list hides a numbered table on one server", files: "a|a b", numbered: "db1"},
		{name: "appended", current: "a", files: "a|a b|c", want: "a b"},
		{name: "appended to a pinned list", current: "a", pinned: true, files: "a b", allServers: true, want: "a b"},
		{name: "appended differently", current: "a", files: "a b|a c", want: "a"},
		{name: "appended over a numbered table", current: "a", files: "a|a b", numbered: "db1", want: "a"},
		{name: "a numbered table appended at another number", current: "a", files: "a|a db7", numbered: "db7", want: "a"},
		{name: "a numbered table appended at its number", current: "a", files: "a|a db1", numbered: "db1", want: "a db1"},
		{name: "changed in some files", current: "a b", files: "b a|a b", allServers: true, want: "a b"},
		{name: "changed while a server is down", current: "a b", files: "b a|b a", want: "a b"},
		{name: "changed in all files", current: "a b", files: "b a|b a", allServers: true, want: "b a"},
		{name: "changed in all files of a pinned list", current: "a b", pinned: true, files: "b a", allServers: true, want: "a b"},
	} {
		s := New()
		s.databases = Databases{strings.Fields(c.current), c.pinned}
		s.names[c.numbered] = &App{Info: proto.AppInfo{Envs: map[string]string{proto.EnvRedisNumbered: "true"}}}
		var files [][]string
		for file := range strings.SplitSeq(c.files, "|") {
			files = append(files, strings.Fields(file))
		}
		if got := strings.Join(s.DatabasesFrom(files, c.allServers), " "); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestListFromFilesDoesNotOvertakeAnOperator(t *testing.T) {
	s, want := New(), Databases{Tables: []string{"b", "a"}, Pinned: true}
	s.Apply(&Command{Body: &SetDatabases{Tables: want.Tables, Pin: true}}, new(Delta))
	s.Apply(&Command{Body: &SetDatabases{Tables: []string{"a"}}}, new(Delta))
	back, err := ReadSnapshot(s.AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	if got := back.Databases(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// factCommands follow on sampleCommands. They have their own golden file, so that the snapshots of
// earlier versions stay as released.
func factCommands() []Command {
	return []Command{
		{Body: &SetDatabases{Tables: []string{"x"}}},
		{Body: &SetDatabases{Tables: []string{"x", "y"}, From: Databases{Tables: []string{"x"}}}},
		{Body: &SetDatabases{Tables: []string{"y", "x"}, Pin: true}},
		{Body: &RemoveNode{Node: nodeID(2), Incarnation: 6, Address: "n2:34801"}},
	}
}

func TestFormatsOfDatabasesAndRemoval(t *testing.T) {
	s, d := New(), new(Delta)
	for _, c := range sampleCommands() {
		s.ApplyAt(1, &c, d)
	}
	var names []string
	var values [][]byte
	for _, c := range factCommands() {
		b, revision := AppendCommand(nil, &c), s.revision
		back, err := ParseCommand(b)
		if err != nil {
			t.Fatal(err)
		}
		if res := s.ApplyAt(2, &back, d); res.Err != proto.ErrOK || s.revision == revision {
			t.Errorf("%T has no effect: %v %s", c.Body, res.Err, res.Hint)
		}
		names, values = append(names, nameOf(c.Body)), append(values, b)
	}
	checkGolden(t, "facts_v8.txt", append(names, "snapshot"), append(values, s.AppendSnapshot(nil)))
}
