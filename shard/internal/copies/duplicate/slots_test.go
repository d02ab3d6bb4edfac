package duplicate

import (
	"testing"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// mutationWithSlots has one record of a client between changes of the slots of transactions.
func mutationWithSlots() *mutlog.Record {
	var b engine.BatchBuilder
	b.PutTransaction(1, []byte("intent"), nil)
	b.Delete(engine.TransactionKey(2))
	b.Put(engine.AppendKey(nil, []byte("effect"), nil), 0, engine.Timetag(500, 1, false), nil)
	b.Tombstone(engine.TransactionKey(3), engine.Timetag(500, 1, true))
	return &mutlog.Record{GPID: proto.GPID{App: 1}, Ballot: 1, Decree: 1, Timestamp: 500, Payload: b.Bytes()}
}

func TestSlotsAreNotDuplicated(t *testing.T) {
	w := new(work)
	w.out.begin(1, false)
	if err := (&Round{own: 1}).addMutation(w, mutationWithSlots()); err != nil || w.out.records != 1 {
		t.Errorf("%d records of the log are sent: %v", w.out.records, err)
	}

	p := part(&Position{}, 1)
	p.Store = mem.New(mem.Options{})
	if err := p.Store.Apply(1, mutationWithSlots().Payload); err != nil {
		t.Fatal(err)
	}
	r := Begin(fakeLog{}, &proto.TableDuplication{Copy: true, Confirmed: []proto.Decree{-1}}, &proto.AppInfo{}, 1, 100, []Part{p})
	r.Read(t.Context(), 1, confirmed(1e15))
	if r.parts[0].err != nil || r.parts[0].copied != 1 {
		t.Errorf("%d records of the store are sent: %v", r.parts[0].copied, r.parts[0].err)
	}
}

func TestChangeFeedOmitsSlots(t *testing.T) {
	log, _, err := mutlog.Open(disk.NewMem(1), "/log", mutlog.Options{
		SegmentSize: 1 << 20, TotalSize: 4 << 20, MaxPending: 64 << 10, MaxRecord: 32 << 10, MaxPartitions: 4,
	}, func(mutlog.Record) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	m := mutationWithSlots()
	if err := log.Append(m); err != nil {
		t.Fatal(err)
	}
	if err := log.Drain(nil); err != nil {
		t.Fatal(err)
	}
	reader := log.ReadSeveral([]mutlog.Wanted{{GPID: m.GPID, Range: mutlog.Range{First: 1, Last: 1}}})
	defer reader.Close()
	var resp proto.ChangesResponse
	if err := ReadChanges(reader, 1<<20, Page{}, &resp); err != nil || len(resp.Changes) != 1 || resp.Next != 2 {
		t.Errorf("%+v, %v", resp, err)
	}
}
