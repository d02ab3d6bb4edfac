package mutlog

import (
	"os"
	"slices"
	"testing"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// The golden segment has a record of version 1 and two of version 2, one without a payload.
func TestRecordsWithChecksums(t *testing.T) {
	const file = "testdata/segment-v2.log"
	g := proto.GPID{App: 2, Part: 7}
	want := []Record{
		{GPID: g, Ballot: 3, Decree: 1, Timestamp: 1, Payload: []byte("plain")},
		{GPID: g, Ballot: 3, Decree: 2, Timestamp: 2, Checksum: proto.HistoryChecksum{Ballot: 2, Sum: 1 << 63}, Payload: []byte("two")},
		{GPID: g, Ballot: 3, Decree: 3, Timestamp: 3, Checksum: proto.HistoryChecksum{Ballot: 3, Sum: 5}},
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fsys := newMem(1)
	l, _, _ := mustOpen(t, fsys, "/log", small())
	mustAppend(t, l, want...)
	mustDrain(t, l)
	written, err := disk.ReadFile(fsys, "/log/"+goldenName)
	must(err)
	written = written[:l.active.end]
	if *update {
		must(os.WriteFile(file, written, 0o644))
	}
	golden, err := os.ReadFile(file)
	must(err)
	if !slices.Equal(written, golden) {
		t.Error("the writer's bytes changed; a new format needs a new version and its own golden file")
	}

	_, _, recovered := mustOpen(t, logWith(t, golden), "/log", small())
	reader, err := l.Read(g, 1, 3)
	must(err)
	must(Save(fsys, "/log/saved", reader, ""))
	saved := replayed{}
	_, err = Load(fsys, "/log/saved", g, saved.take)
	must(err)
	for how, got := range map[string][]Record{"recovered": recovered[g], "read and saved": saved[g]} {
		if !slices.EqualFunc(got, want, sameRecord) {
			t.Errorf("%s: %+v", how, got)
		}
	}
}
