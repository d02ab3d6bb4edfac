package duplicate

import (
	"slices"
	"testing"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// Whole mutations are read, as many as the size allows and at least one. A deletion without a time
// has that of its mutation.
func TestReadChanges(t *testing.T) {
	log, _, err := mutlog.Open(disk.NewMem(1), "/log", mutlog.Options{
		SegmentSize: 1 << 20, TotalSize: 4 << 20, MaxPending: 64 << 10, MaxRecord: 32 << 10, MaxPartitions: 4,
	}, func(mutlog.Record) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	g := proto.GPID{App: 1}
	write := func(d proto.Decree, fill func(*engine.BatchBuilder)) {
		var b engine.BatchBuilder
		fill(&b)
		if err := log.Append(&mutlog.Record{GPID: g, Ballot: 1, Decree: d, Timestamp: 1000 + int64(d), Payload: b.Bytes()}); err != nil {
			t.Fatal(err)
		}
	}
	write(1, func(b *engine.BatchBuilder) {
		b.Put([]byte("a"), 7, engine.Timetag(501, 3, false), []byte("value"))
		b.Delete([]byte("b"))
	})
	write(2, func(b *engine.BatchBuilder) { b.Tombstone([]byte("a"), engine.Timetag(502, 2, true)) })
	if err := log.Drain(nil); err != nil {
		t.Fatal(err)
	}
	defer log.Close()

	read := func(from proto.Decree, size int) proto.ChangesResponse {
		t.Helper()
		r := log.ReadSeveral([]mutlog.Wanted{{GPID: g, Range: mutlog.Range{First: from, Last: 2}}})
		defer r.Close()
		var resp proto.ChangesResponse
		if err := ReadChanges(r, size, Page{}, &resp); err != nil {
			t.Fatal(err)
		}
		return resp
	}
	equal := func(what string, got proto.ChangesResponse, next proto.Decree, want ...proto.RecordChange) {
		t.Helper()
		if got.Next != next || !slices.EqualFunc(got.Changes, want, func(a, b proto.RecordChange) bool {
			return a.Decree == b.Decree && a.Timestamp == b.Timestamp && a.Cluster == b.Cluster && a.Deleted == b.Deleted &&
				a.Expire == b.Expire && string(a.Key) == string(b.Key) && string(a.Value) == string(b.Value)
		}) {
			t.Errorf("%s: next %d, %+v", what, got.Next, got.Changes)
		}
	}
	put := proto.RecordChange{Decree: 1, Timestamp: 501, Cluster: 3, Key: []byte("a"), Value: []byte("value"), Expire: 7}
	deleted := proto.RecordChange{Decree: 1, Timestamp: 1001, Key: []byte("b"), Deleted: true}
	tombstone := proto.RecordChange{Decree: 2, Timestamp: 502, Cluster: 2, Key: []byte("a"), Deleted: true}
	equal("no more than fits", read(1, 1), 2, put, deleted)
	equal("everything", read(1, 1<<20), 3, put, deleted, tombstone)
	equal("from the second on", read(2, 1), 3, tombstone)
}
