package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"pgregory.net/rapid"

	"pegasus/netcore/access"
	"pegasus/netcore/clustertime/timesource"
)

var ann = &access.Principal{Name: "ann", How: "password"}

func opened(t *testing.T, o Options) *Log {
	t.Helper()
	if o.Path == "" {
		o.Path = filepath.Join(t.TempDir(), "audit.log")
	}
	l, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

// written closes the log and returns its lines.
func written(t *testing.T, l *Log) (out []map[string]any) {
	t.Helper()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(l.file.path)
	if err != nil {
		t.Fatal(err)
	}
	for text := range strings.Lines(string(b)) {
		m := map[string]any{}
		if err := json.Unmarshal([]byte(text), &m); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		out = append(out, m)
	}
	return out
}

func TestRecords(t *testing.T) {
	l := opened(t, Options{Clock: timesource.Of(func() time.Time { return time.UnixMilli(1700000000123) })})
	l.Write(Record{Who: ann, From: "10.0.0.1:5000", Action: "drop", Target: "te\"mp\n<b>", Outcome: Done, Detail: "kept for a week"})
	l.Write(Record{From: "10.0.0.2:5000", Action: "drop", Target: "temp", Outcome: Refused})
	got := fmt.Sprint(written(t, l))
	want := "[map[action:drop detail:kept for a week from:10.0.0.1:5000 how:password outcome:ok target:te\"mp\n<b> time:2023-11-14T22:13:20.123Z who:ann]" +
		" map[action:drop from:10.0.0.2:5000 outcome:refused target:temp time:2023-11-14T22:13:20.123Z who:]]"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// Repeated refusals are counted regardless of the client's port; other records are not merged.
func TestRepeated(t *testing.T) {
	l := opened(t, Options{})
	for i := range 100 {
		l.Write(Record{Who: ann, From: fmt.Sprintf("10.0.0.1:%d", 5000+i), Action: "drop", Target: "temp", Outcome: Refused})
	}
	for range 3 {
		l.Write(Record{Who: ann, Action: "create", Target: "x", Outcome: Done})
	}
	got := written(t, l)
	if len(got) != 5 || got[0]["times"] != nil || got[4]["times"] != 99.0 || got[4]["from"] != "10.0.0.1:5099" {
		t.Errorf("got %v", got)
	}
}

func TestFilesAreBounded(t *testing.T) {
	l := opened(t, Options{Size: 4096, Keep: 2})
	for i := range 500 {
		l.Write(Record{Who: ann, Action: "set", Target: fmt.Sprint(i), Outcome: Done})
	}
	last := written(t, l)
	if len(last) == 0 || last[len(last)-1]["target"] != "499" {
		t.Errorf("the newest file ends with %v", last)
	}
	list, err := filepath.Glob(l.file.path + "*")
	if err != nil || len(list) != 3 {
		t.Errorf("files %v, %v", list, err)
	}
	for _, name := range list {
		if st, err := os.Stat(name); err != nil || st.Size() > 4096 || st.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, st, err)
		}
	}
}

// The servers of a machine may share a file. Nothing is lost when one of them or logrotate rotates
// it.
func TestSharedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	const limit, keep, records = 4096, 20, 200
	var servers []*Log
	for range 2 {
		servers = append(servers, opened(t, Options{Path: path, Size: limit, Keep: keep}))
	}
	for i := range records {
		l := servers[i%2]
		if i == records/2 {
			if err := os.Rename(path, path+".moved"); err != nil {
				t.Fatal(err)
			}
		}
		l.append(entry{Record{Who: ann, Action: "set", Target: fmt.Sprint(i), Outcome: Done}, time.Now()}, 0)
	}
	list, err := filepath.Glob(path + "*")
	if err != nil || len(list) < 3 {
		t.Fatalf("files %v, %v", list, err)
	}
	lines := 0
	for _, name := range list {
		b, err := os.ReadFile(name)
		if err != nil || len(b) > limit {
			t.Errorf("%s has %d bytes, %v", name, len(b), err)
		}
		lines += strings.Count(string(b), "\n")
	}
	if lines != records {
		t.Errorf("%d lines in %v, want %d", lines, list, records)
	}
}

// An existing log is appended to, and a long text is truncated at a character boundary.
func TestContinuedAndShort(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	for i := range 2 {
		l := opened(t, Options{Path: path})
		l.Write(Record{Action: "set", Target: strings.Repeat("x", i) + strings.Repeat("é", maxText), Outcome: Done})
		got := written(t, l)
		if len(got) != i+1 {
			t.Fatalf("%d records after %d", len(got), i+1)
		}
		if text := got[i]["target"].(string); len(text) > maxText+3 || strings.ContainsRune(text, utf8.RuneError) {
			t.Errorf("%d bytes: %q", len(text), text)
		}
	}
}

// Callers never wait for the disk: records that overflow the queue are counted, and the file
// reports them.
func TestLost(t *testing.T) {
	l := &Log{warn: func(error) {}, records: make(chan entry, 2), repeated: map[refusal]*repeats{}}
	l.file = file{path: filepath.Join(t.TempDir(), "audit.log"), limit: defaultSize, keep: 1}
	if err := l.file.open(); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		l.Write(Record{Action: "set", Outcome: Done})
	}
	if l.Lost() != 3 {
		t.Errorf("lost %d", l.Lost())
	}
	l.ended.Go(l.run)
	got := written(t, l)
	if len(got) != 3 || got[0]["detail"] != "3 records could not be written" {
		t.Errorf("got %v", got)
	}
	l.Write(Record{Action: "set", Outcome: Done}) // it is closed
	if l.Lost() != 4 {
		t.Errorf("lost %d", l.Lost())
	}
}

// An unwritable file causes one warning.
func TestUnwritable(t *testing.T) {
	var told []error
	l := opened(t, Options{Warn: func(err error) { told = append(told, err) }})
	if err := l.file.f.Close(); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		l.Write(Record{Action: "set", Outcome: Done})
	}
	if err := l.Close(); !errors.Is(err, os.ErrClosed) {
		t.Error(err)
	}
	if len(told) != 1 || l.Lost() != 3 || !errors.Is(l.Err(), os.ErrClosed) {
		t.Errorf("told %v, lost %d", told, l.Lost())
	}
	if _, err := Open(Options{Path: t.TempDir()}); err == nil {
		t.Error("a folder was opened")
	}
}

func TestNone(t *testing.T) {
	var l *Log
	l.Write(Record{Action: "set"})
	if l.Lost() != 0 || l.Close() != nil {
		t.Error("a log that is none has lost something")
	}
}

// A record is one line of JSON, whatever the input.
func TestAnyText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.Custom(func(t *rapid.T) string { return string(rapid.SliceOf(rapid.Byte()).Draw(t, "bytes")) })
		e := entry{Record{&access.Principal{Name: text.Draw(t, "name")}, text.Draw(t, "from"), text.Draw(t, "action"), text.Draw(t, "target"), text.Draw(t, "outcome"), text.Draw(t, "detail"), text.Draw(t, "claimed")}, time.Now()}
		b := line(&e, 0)
		if !json.Valid(b) || strings.Count(string(b), "\n") != 1 || !utf8.Valid(b) {
			t.Fatalf("%q", b)
		}
	})
}
