package state

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// told applies commands and returns their events.
func told(t *testing.T, s *State, list ...Body) (lines []string) {
	t.Helper()
	_, before := s.Notes(0)
	for _, b := range list {
		if res := s.ApplyAt(1, &Command{Body: b}, new(Delta)); res.Err != proto.ErrOK {
			t.Fatalf("%T: %v %s", b, res.Err, res.Hint)
		}
	}
	notes, _ := s.Notes(before)
	for _, n := range notes {
		line := n.Kind + ": " + n.Text
		if n.FailedOver != 0 {
			line += " | table " + strconv.Itoa(int(n.FailedOver))
		}
		lines = append(lines, line)
	}
	return lines
}

func bodiesOf(commands []Command) (list []Body) {
	for _, c := range commands {
		list = append(list, c.Body)
	}
	return list
}

// jargon matches what an event must not contain: protocol constants, printed Go values, format
// errors, internal option keys and UUIDs.
var jargon = regexp.MustCompile(`\b[A-Z]{2,}_[A-Z]|[\[{]|%!|identity\.|access\.|[0-9a-f]{16}|ballot|  | $`)

// optionKeys finds the keys of all options in the source, so that a new one cannot be forgotten.
func optionKeys(t *testing.T) (keys []string) {
	files, err := filepath.Glob("*.go")
	testenv.Must(t, err)
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		testenv.Must(t, err)
		for n := range ast.Preorder(file) {
			spec, ok := n.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 || !strings.HasPrefix(strings.ToLower(spec.Names[0].Name), "opt") {
				continue
			}
			if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Kind == token.STRING {
				keys = append(keys, strings.Trim(literal.Value, `"`))
			}
		}
	}
	return keys
}

// A new command, option, job or step fails here until it has a sentence in testdata/events.txt,
// which `go test -update` rewrites.
func TestEveryEventHasWording(t *testing.T) {
	s := New()
	applied := slices.Concat(bodiesOf(sampleCommands()), bodiesOf(laterCommands()), []Body{
		&SetDatabases{Tables: []string{"x"}}, &SetDatabases{Tables: []string{"x", "w"}, Pin: true},
		SetClusterUUID(proto.ClusterUUID{1}), SetTableUUID(3, proto.TableUUID{2}), Logout("ann", 9, 1), RotateTokenKey([]byte("secret"), 1),
		&SetOption{Key: OptProbation, Value: "false"},
	})
	lines := told(t, s, applied...)

	// These need another state to be applied, but not to be worded.
	worded := []Body{
		&Recover{}, &AddAccess{}, &RecordResult{}, &RaiseVersion{To: clusterversion.StampOf(clusterversion.Transactions)}, &RemoveNode{Address: "n2:34801"},
		&ControlSplit{AppID: 3, Control: proto.SplitControlCancel}, &ReserveTables{Through: 50},
	}
	for _, step := range []proto.ReplaceStep{proto.ReplaceBlock, proto.ReplaceExchange, proto.ReplaceRelease, proto.ReplaceAbandon} {
		worded = append(worded, &ReplaceApp{Step: string(step), Table: 3, Copy: 2})
	}
	keys := optionKeys(t)
	if !slices.Contains(keys, OptLevel) || !slices.Contains(keys, optTableUUID) {
		t.Fatalf("found only the options %q", keys)
	}
	for _, key := range keys {
		if strings.HasSuffix(key, ".") {
			key += "3"
		}
		if !strings.HasPrefix(key, optLogoutsThrough) { // no command sets it
			worded = append(worded, &SetOption{Key: key, Value: "3"})
		}
	}
	for _, b := range worded {
		if kind, text := b.tell(s, &Delta{Apps: []int32{3}}); text != "" {
			lines = append(lines, kind+": "+text)
		}
	}
	for _, row := range bodies {
		same := func(b Body) bool { return numberOf(b) == numberOf(row) }
		if row != nil && !slices.ContainsFunc(slices.Concat(applied, worded), same) {
			t.Errorf("the event of %T has no sample", row)
		}
	}

	for kind := JobKind(1); int(kind) <= len(jobKinds); kind++ {
		if len(jobWords[kind]) != 1+len(kind.Steps()) {
			t.Errorf("jobWords lacks %v or one of its steps", kind)
		}
		for step := range kind.Steps() {
			lines = append(lines, "job: "+s.tellJob(&Job{ID: 9, Kind: kind, Status: JobRunning, Step: int32(step)}))
		}
	}
	for status := JobRunning; int(status) <= len(jobStatusNames); status++ {
		text := s.tellJob(&Job{ID: 9, Kind: JobCompact, App: 3, Status: status})
		if status != JobRunning && strings.Contains(text, " is ") {
			t.Errorf("a job that is %v has no wording: %s", status, text)
		}
		lines = append(lines, "job: "+text)
	}

	for _, line := range lines {
		if jargon.MatchString(line) || strings.Contains(line, unknownOption) || strings.Contains(line, "secret") {
			t.Errorf("not in an operator's words: %s", line)
		}
	}
	const golden = "testdata/events.txt"
	got := strings.Join(lines, "\n") + "\n"
	if *update {
		testenv.Must(t, os.WriteFile(golden, []byte(got), 0o644))
	}
	want, err := os.ReadFile(golden)
	testenv.Must(t, err)
	if got != string(want) {
		t.Errorf("the events differ from %s:\n%s", golden, got)
	}
}

func expectEvents(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("the events are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// withGroup returns a state whose table u has the ID 2, the primary n1 and the secondary n2.
func withGroup(t *testing.T) *State {
	s := New()
	told(t, s, bodiesOf(sampleCommands()[:11])...)
	return s
}

func TestFailoverIsToldFromPlannedMove(t *testing.T) {
	s, ballot := withGroup(t), proto.Ballot(2)
	change := func(typ proto.ConfigType, from, node int) Body {
		ballot++
		return &Reconfigure{Update: proto.UpdateConfig{Type: typ, From: nodeID(from), Node: nodeID(node),
			Config: proto.PartitionConfig{GPID: proto.GPID{App: 2}, Ballot: ballot}}}
	}
	expectEvents(t, told(t, s, change(proto.CTUpgradeToPrimary, 1, 2), change(proto.CTUpgradeToPrimary, 1, 1),
		change(proto.CTUpgradeToSecondary, 1, 2), change(proto.CTRemove, 1, 2), change(proto.CTPrimaryForceUpdateBallot, 1, 1)),
		"partition: u/0: n2:34801 replaced n1:34801 as primary in a planned move",
		"partition: u/0: n1:34801 replaced n2:34801 as primary in a failover | table 2",
		"partition: u/0: n2:34801 joined as a secondary",
		"partition: u/0: n2:34801 left the replica group",
		"partition: u/0: n1:34801 remains the primary, with the same secondaries")
}

func TestEventsHaveNoSecrets(t *testing.T) {
	expectEvents(t, told(t, withGroup(t), &SetOption{Key: "later.password", Value: "secret"},
		&UpdateAppEnv{proto.UpdateAppEnvRequest{AppName: "u", Op: proto.AppEnvOpSet, Keys: []string{"k"}, Values: []string{"https://ann:secret@host/a?sig=secret"}}}),
		"config: "+unknownOption, "config: the settings of table u now include k=https://[redacted]@host/a?[redacted]")
}

func TestEvacuationIsOneEvent(t *testing.T) {
	s := withGroup(t)
	told(t, s, &DropApp{Now: 1, ExpireAt: 9000, Request: proto.DropAppRequest{AppName: "u"}})
	lines := told(t, s, BeginEvacuation(7, s.App(2), 2)...)
	e, _ := s.Evacuation()
	lines = append(lines, told(t, s, s.EndEvacuation(e))...)
	lines = append(lines, told(t, s, s.EndEvacuation(e))...)
	expectEvents(t, slices.DeleteFunc(lines, func(l string) bool { return strings.HasPrefix(l, KindInternal) }),
		"table: job 7 is moving the replicas of dropped table u")
}
