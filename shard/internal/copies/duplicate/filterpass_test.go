package duplicate

import (
	"slices"
	"testing"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// mutationWithStep has a step of a pass between two writes of clients.
func mutationWithStep() *mutlog.Record {
	var b engine.BatchBuilder
	key := func(name string) []byte { return engine.AppendKey(nil, []byte(name), nil) }
	timetag := engine.Timetag(500, 1, false)
	b.Put(key("before"), 0, timetag, nil)
	b.Delete([]byte(engine.PassStepKey))
	b.Put(key("expiring"), 7, engine.Timetag(100, 1, false), nil)
	b.Delete(key("deleted"))
	b.Put([]byte(engine.PassStateKey), 0, timetag, nil)
	b.Put(key("after"), 0, timetag, nil)
	return &mutlog.Record{GPID: proto.GPID{App: 1}, Ballot: 1, Decree: 1, Timestamp: 500, Payload: b.Bytes()}
}

func TestStepOfAPassIsNotDuplicated(t *testing.T) {
	w, r := new(work), Round{own: 1}
	w.out.begin(1, false)
	if err := r.addMutation(w, mutationWithStep()); err != nil {
		t.Fatal(err)
	}
	var sent []string
	message := w.out.targets[0].requests[0].message()
	for records := rrdb.ReadIncomings(message.AppendArgs(nil)); records.Next(); {
		sent = append(sent, string(records.Record().Key[2:]))
	}
	if !slices.Equal(sent, []string{"before", "after"}) {
		t.Errorf("sent %q", sent)
	}
}

func TestChangeFeedHasOnlyTheRecordsOfAStep(t *testing.T) {
	log, _, err := mutlog.Open(disk.NewMem(1), "/log", mutlog.Options{
		SegmentSize: 1 << 20, TotalSize: 4 << 20, MaxPending: 64 << 10, MaxRecord: 32 << 10, MaxPartitions: 4,
	}, func(mutlog.Record) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	m := mutationWithStep()
	if err := log.Append(m); err != nil {
		t.Fatal(err)
	}
	if err := log.Drain(nil); err != nil {
		t.Fatal(err)
	}
	reader := log.ReadSeveral([]mutlog.Wanted{{GPID: m.GPID, Range: mutlog.Range{First: 1, Last: 1}}})
	defer reader.Close()
	var resp proto.ChangesResponse
	if err := ReadChanges(reader, 1<<20, Page{}, &resp); err != nil {
		t.Fatal(err)
	}
	var listed []string
	for _, c := range resp.Changes {
		listed = append(listed, string(c.Key[min(2, len(c.Key)):]))
		if c.Timestamp != m.Timestamp {
			t.Errorf("%q is dated %d", c.Key, c.Timestamp)
		}
	}
	if !slices.Equal(listed, []string{"before", "expiring", "deleted", "after"}) {
		t.Errorf("listed %q", listed)
	}
}
