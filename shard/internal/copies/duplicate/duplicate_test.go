package duplicate

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/proto"
)

// fakeLog has a partition from a decree on.
type fakeLog struct{ first proto.Decree }

func (fakeLog) Pin(string, proto.GPID, proto.Decree, int64) (*mutlog.Pin, error) {
	return nil, mutlog.ErrNotInLog
}
func (fakeLog) TakeKept(proto.GPID, int64) *mutlog.Pin          { return nil }
func (l fakeLog) First(proto.GPID) proto.Decree                 { return l.first }
func (fakeLog) ReadSeveral([]mutlog.Wanted) *mutlog.MultiReader { return nil }

func part(pos *Position, committed proto.Decree) Part {
	return Part{Position: pos, GPID: proto.GPID{App: 1}, Committed: committed, Hold: func() {}, Release: func() {}}
}

// A primary resumes from its own or its predecessor's position, and copies all records if the log
// lacks the next write.
func TestWhereItGoesOn(t *testing.T) {
	for _, c := range []struct {
		name                                     string
		stored, told, committed, first, wantFrom proto.Decree
		copy, copying                            bool
	}{
		{"new, with what is there", -1, 0, 9, 1, 9, true, true},
		{"new, without", -1, 0, 9, 4, 3, false, false},
		{"new, without, nothing in the log", -1, 0, 9, 0, 9, false, false},
		{"as the metas know", 5, 0, 9, 3, 5, true, false},
		{"as the former primary said", 5, 7, 9, 3, 7, true, false},
		{"said of a later reign than this replica has", 5, 20, 9, 3, 9, true, false},
		{"the log has lost some", 5, 0, 9, 7, 9, true, true},
		{"the log has nothing", 5, 0, 9, 0, 9, true, true},
		{"nothing is missing", 9, 0, 9, 0, 9, true, false},
	} {
		pos := &Position{told: c.told}
		d := &proto.TableDuplication{ID: 3, Copy: c.copy, Confirmed: []proto.Decree{c.stored}}
		Begin(fakeLog{c.first}, d, &proto.AppInfo{}, 1, 100, []Part{part(pos, c.committed)})
		if got := pos.streams[3]; got.confirmed != c.wantFrom || got.copying != c.copying {
			t.Errorf("%s: from %d, copying %v; want %d, %v", c.name, got.confirmed, got.copying, c.wantFrom, c.copying)
		}
	}
}

// A new primary that has started only one of two duplications does not take its progress for that
// of both: the log is kept, and the other duplication resumes where it was.
func TestOneOfTwoDuplications(t *testing.T) {
	pos := &Position{}
	list := []proto.TableDuplication{{ID: 3, Confirmed: []proto.Decree{8}}, {ID: 4, Confirmed: []proto.Decree{5}}}
	pos.Retain(list)
	Begin(fakeLog{1}, &list[0], &proto.AppInfo{}, 1, 100, []Part{part(pos, 9)})
	pos.Hold(fakeLog{1}, proto.GPID{App: 1}, 9, 1<<20)
	if pos.Announced() != 0 {
		t.Errorf("everybody has %d, it says", pos.Announced())
	}
	Begin(fakeLog{1}, &list[1], &proto.AppInfo{}, 1, 200, []Part{part(pos, 9)})
	if got := pos.streams[4].confirmed; got != 5 || pos.Announced() != 5 {
		t.Errorf("the second goes on behind %d, everybody has %d; want 5", got, pos.Announced())
	}
}

// If a gap in the log is found while a round is in flight, a full copy follows.
func TestGapAndFailure(t *testing.T) {
	pos := &Position{}
	d := &proto.TableDuplication{ID: 3, Confirmed: []proto.Decree{5}}
	round := func(err error, reached proto.Decree) *partitionStream {
		r := Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, 100, []Part{part(pos, 9)})
		r.parts[0].err, r.parts[0].reached = err, reached
		r.End(200)
		return pos.streams[3]
	}
	if c := round(errors.New("out of reach"), 7); c.confirmed != 5 || c.trouble != "out of reach" || c.copying {
		t.Errorf("after a failure %+v", c)
	}
	if Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, 300, []Part{part(pos, 9)}) != nil {
		t.Error("it does not rest")
	}
	pos.streams[3].restUntil = 0
	if c := round(nil, 7); c.confirmed != 7 || c.trouble != "" || pos.Announced() != 7 {
		t.Errorf("after a part %+v", c)
	}
	if c := round(errGap, 8); !c.copying || c.confirmed != 9 || !strings.Contains(c.trouble, "sent again") || pos.Announced() != 0 {
		t.Errorf("after a gap %+v", c)
	}
	if c := round(errors.New("out of reach"), 9); c.trouble != "out of reach" {
		t.Errorf("after a failure of the copy %+v", c)
	}
	pos.streams[3].restUntil = 0
	r := Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, 300, []Part{part(pos, 9)})
	r.parts[0].cursor = []byte("k")
	r.End(400)
	if !strings.Contains(pos.streams[3].trouble, "sent again") {
		t.Errorf("the copy goes on, and what is told is %q", pos.streams[3].trouble)
	}
	states := pos.States(9, 1e9)
	if len(states) != 1 || states[0].Confirmed != -1 || states[0].Lag == 0 || !pos.Changed(states) || pos.Changed(states) {
		t.Errorf("reported %+v", states)
	}
	pos.Retain(nil)
	if len(pos.streams) != 0 {
		t.Error("a removed duplication stays")
	}
}

// The log is kept for the slowest consumer, including feed readers until they expire.
func TestReaders(t *testing.T) {
	pos := &Position{}
	pos.Reads(1, 20, 0)
	pos.Reads(2, 10, 0)
	if pos.Announced() != 10 || !pos.Wanted(keepFor) || pos.Wanted(keepFor+1) {
		t.Error(pos.Announced())
	}
	pos.Reads(1, 30, keepFor+1)
	if pos.Announced() != 30 {
		t.Error("who stays away still counts", pos.Announced())
	}
	for i := range int64(2 * maxReaders) {
		pos.Reads(100+i, 1, keepFor+1)
	}
	if len(pos.readers) > maxReaders {
		t.Error(len(pos.readers), "readers")
	}
}

// Requests are cut at their size limit, but never within a mutation's records for one partition. A
// key always goes to its partition.
func TestOutbox(t *testing.T) {
	value := make([]byte, 10_000)
	for _, ordered := range []bool{false, true} {
		var o outbox
		o.begin(4, ordered)
		for i := range 300 {
			if i%100 == 0 {
				o.next()
			}
			key := engine.AppendKey(nil, []byte{byte(i), byte(i >> 8)}, nil)
			o.add(key, &engine.Value{Timetag: engine.Timetag(int64(i)+1, 0, i%2 == 1), User: value}, 7)
		}
		records := 0
		for to, target := range o.targets {
			for _, q := range target.requests {
				if ordered && len(q.list.Raw) > requestBytes+2*len(value) || q.hash%4 != uint64(to) {
					t.Errorf("a request of %d bytes with hash %d for partition %d", len(q.list.Raw), q.hash, to)
				}
				r := q.list.Reader()
				for range q.list.N {
					e := r.DuplicateEntry()
					records++
					if e.ClusterID != 7 || !e.Verify || (e.Code == proto.CodeRemove) != (e.Timestamp%2 == 0) {
						t.Errorf("%+v", e)
					}
				}
			}
			if !ordered && len(target.requests) > 3 {
				t.Errorf("three mutations in %d requests", len(target.requests))
			}
		}
		if records != 300 || o.records != 300 {
			t.Errorf("%d records of %d", records, o.records)
		}
	}
}

// observer receives the events of a client.
type observer func(clientlib.Event)

func (o observer) Observe(e clientlib.Event) { o(e) }

// Servers of Apache Pegasus refuse requests of 1 MiB, so a large record gets one of its own.
func TestLargeRecordsForApachePegasus(t *testing.T) {
	var o outbox
	o.begin(1, true)
	for i, size := range []int{200 << 10, 1000 << 10, 200 << 10, 10, 900 << 10, 1<<20 - 2<<10} {
		o.add(engine.AppendKey(nil, []byte{byte(i)}, nil), &engine.Value{Timetag: engine.Timetag(int64(i)+1, 0, false), User: make([]byte, size)}, 7)
	}
	for _, q := range o.targets[0].requests {
		if m := q.message(); len(m.AppendArgs(nil)) >= 1<<20 {
			t.Errorf("a request of %d bytes with %d records", len(m.AppendArgs(nil)), q.list.N)
		}
	}
}

// Operators see the other cluster's actual error, not a timeout.
func TestTroubleHasItsReason(t *testing.T) {
	there := clienttest.New(t, 1, 1, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const why = "partition has no primary"
	client, err := clientlib.Dial(clientlib.Options{
		Metas: there.Metas(), Timeout: 50 * time.Millisecond,
		Observer: observer(func(e clientlib.Event) {
			if e.Kind == clientlib.EventEnded && e.Err != nil && strings.Contains(e.Err.Error(), why) {
				cancel() // the client knows by now, and time is up
			}
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	table, err := client.OpenTable(ctx, there.Table)
	if err != nil {
		t.Fatal(err)
	}
	there.Move(0, -1)
	there.Kill(0)
	var o outbox
	o.begin(1, false)
	o.add(engine.AppendKey(nil, []byte("k"), nil), &engine.Value{Timetag: engine.Timetag(1, 0, false)}, 1)
	if err := o.send(ctx, table); err == nil || !strings.Contains(err.Error(), why) {
		t.Error(err)
	}
}

// Errors from another cluster are turned into actionable messages.
func TestExplained(t *testing.T) {
	d := &proto.TableDuplication{Cluster: "paris", Table: "t"}
	answered := func(code proto.ErrCode) error {
		return &clientlib.OpError{Op: "X", Table: "t", Class: clientlib.ErrRefused, Cause: &clientlib.ServerError{Code: code}}
	}
	for _, c := range []struct {
		err  error
		want string
	}{
		{errGap, errGap.Error()},
		{&clientlib.OpError{Class: clientlib.ErrRefused, Cause: clientlib.ErrNoTable}, "cluster paris has no table t"},
		{answered(proto.ErrOperationDisabled), "another ID than that of this cluster, 7"},
		{answered(proto.ErrBusy), "clock"},
		{answered(proto.ErrInvalidState), "cluster paris: "},
	} {
		if got := explained(c.err, d, 7).Error(); !strings.Contains(got, c.want) || strings.Contains(got, "on table") {
			t.Errorf("%s, want %s", got, c.want)
		}
	}
	if explained(nil, d, 7) != nil {
		t.Error("no error has become one")
	}
}

// Compressed requests decompress to the original; corruption is an error.
func TestPack(t *testing.T) {
	var m proto.DuplicateRequest
	for i := range 500 {
		put := proto.PutRequest{Key: engine.AppendKey(nil, []byte{byte(i)}, nil), Value: []byte("value")}
		m.Entries.AddDuplicateEntry(&proto.DuplicateEntry{Timestamp: int64(i), Code: proto.CodePut, ClusterID: 1, Args: put.AppendArgs(nil)})
	}
	m.AsksPacked = true
	plain := m.AppendArgs(nil)
	if got, _, err := Unpack(plain); err != nil || !bytes.Equal(got, plain) {
		t.Errorf("a plain request is changed: %v", err)
	}
	pack(&m)
	packed := m.AppendArgs(nil)
	if got, _, err := Unpack(packed); err != nil || !bytes.Equal(got, plain) || len(packed) > len(plain)/5 {
		t.Errorf("%d bytes of %d, %v", len(packed), len(plain), err)
	}
	packed[len(packed)/2] ^= 1
	if got, _, err := Unpack(packed); err == nil && bytes.Equal(got, plain) {
		t.Error("damage passes")
	}
}

// After a full copy, a gap in the log resends only the records written since, and none from other
// clusters, which send their own.
func TestSecondCopyHasWhatIsNew(t *testing.T) {
	pos, store := &Position{}, mem.New(mem.Options{})
	put := func(key string, at int64, cluster uint8) {
		t.Helper()
		var b engine.BatchBuilder
		b.Put(engine.AppendKey(nil, []byte(key), nil), 0, engine.Timetag(at, cluster, false), []byte("v"))
		if err := store.Apply(store.AppliedDecree()+1, b.Bytes()); err != nil {
			t.Fatal(err)
		}
	}
	d := &proto.TableDuplication{ID: 3, ClusterID: 2, Copy: true, Confirmed: []proto.Decree{-1}}
	sent := func(until int64) string {
		t.Helper()
		p := part(pos, store.AppliedDecree())
		p.Store, p.Until = store, until
		r := Begin(fakeLog{}, d, &proto.AppInfo{}, 1, 100, []Part{p})
		r.Read(t.Context(), 1, confirmed(1e15))
		if r.parts[0].err != nil {
			t.Fatal(r.parts[0].err)
		}
		var keys []string
		for _, q := range r.parts[0].out.targets[0].requests {
			list := q.list.Reader()
			for range q.list.N {
				e := list.DuplicateEntry()
				var m proto.PutRequest
				if err := m.DecodeArgs(e.Args); err != nil {
					t.Fatal(err)
				}
				hash, _, _ := engine.SplitKey(m.Key)
				keys = append(keys, string(hash))
			}
		}
		r.End(200)
		return strings.Join(keys, " ")
	}
	put("a", 10, 1)
	put("b", 20, 3)
	put("c", 30, 2) // already delivered
	if got := sent(50); got != "a b" {
		t.Errorf("the first time: %s", got)
	}
	put("a", 60, 1)
	put("d", 70, 3)
	put("e", 80, 1)
	if got := sent(90); got != "a e" || !strings.Contains(pos.streams[3].trouble, "changed since") {
		t.Errorf("the second time: %s, %s", got, pos.streams[3].trouble)
	}
}

// A replaced remote table gets all records, even if the primary changes during the copy.
func TestAnotherTableThere(t *testing.T) {
	d := &proto.TableDuplication{ID: 3, Copy: true, Metas: []string{"there:1"}, Confirmed: []proto.Decree{9}, There: map[int32]int32{0: 7}}
	now := int64(0)
	look := func(pos *Position, there int32) proto.DuplicationState {
		t.Helper()
		now += pollInterval
		p := part(pos, 9)
		p.streams = map[int32]*partitionStream{}
		p.stream(d, fakeLog{1}, now-pollInterval)
		r := Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, now, []Part{p})
		if r == nil {
			t.Fatal("nobody asks")
		}
		r.opened, r.there = there, there
		r.End(now)
		return pos.States(9, now)[0]
	}
	if s := look(&Position{}, 7); s.Confirmed != 9 || s.There != 7 || s.Trouble != "" {
		t.Errorf("the same table: %+v", s)
	}
	for range 2 { // two primaries; the first does not report the new table
		if s := look(&Position{}, 8); s.Confirmed != -1 || s.There != 0 || !strings.Contains(s.Trouble, "another table") {
			t.Errorf("another table: %+v", s)
		}
	}
	d.Copy = false
	if Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, now+pollInterval, []Part{part(&Position{}, 9)}).asks {
		t.Error("a duplication of new writes asks")
	}
}

// Under continuous writes, some are always held back. The lag stays at the hold-back time, however
// long that lasts.
func TestLagWhileHoldingBack(t *testing.T) {
	pos := &Position{}
	d := &proto.TableDuplication{ID: 3, Confirmed: []proto.Decree{5}, HoldBack: 1000}
	for i := range int64(100) {
		now, goal := i*int64(time.Second), proto.Decree(10+10*i)
		r := Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, now, []Part{part(pos, goal)})
		r.parts[0].reached, r.parts[0].stopped = goal-5, true
		r.End(now)
		if lag := pos.Lag(goal, now); lag > 2*time.Second {
			t.Fatalf("after %d seconds the lag is %v", i, lag)
		}
	}
}

// A copy also sends no record with a timestamp in the receiver's future: writes since its start are
// sent from the log, and it waits for the others.
func TestCopyHoldsBack(t *testing.T) {
	const now = int64(1e15)
	for _, c := range []struct {
		name   string
		at     int64 // of the second record
		origin uint8
		sent   int64
		err    error
	}{
		{"long ago", now - 5e6, 1, 2, nil},
		{"since the copy began", now - 1e5, 1, 1, nil},
		{"just before", now - 6e5, 1, 0, errEarly},
		{"of a third cluster", now - 1e5, 3, 0, errEarly},
	} {
		store := mem.New(mem.Options{})
		var b engine.BatchBuilder
		b.Put(engine.AppendKey(nil, []byte("a"), nil), 0, engine.Timetag(now-9e6, 1, false), nil)
		b.Put(engine.AppendKey(nil, []byte("b"), nil), 0, engine.Timetag(c.at, c.origin, false), nil)
		if err := store.Apply(1, b.Bytes()); err != nil {
			t.Fatal(err)
		}
		p := part(&Position{}, 1)
		p.Store, p.Until = store, now-5e5
		d := &proto.TableDuplication{ID: 3, ClusterID: 2, Copy: true, Confirmed: []proto.Decree{-1}, HoldBack: 1000}
		r := Begin(fakeLog{}, d, &proto.AppInfo{}, 1, 100, []Part{p})
		r.Read(t.Context(), 1, confirmed(now))
		w := r.parts[0]
		if !errors.Is(w.err, c.err) || c.err == nil && w.copied != c.sent {
			t.Errorf("%s: %d sent, %v; want %d, %v", c.name, w.copied, w.err, c.sent, c.err)
		}
		r.End(200)
		if going := p.streams[3]; c.err != nil && (!going.copying || going.cursor != nil || going.restUntil == 0) {
			t.Errorf("%s: it does not wait and try again: %+v", c.name, going)
		}
	}
}

// A primary that has not yet received a partition's progress must not assume that nothing was
// delivered.
func TestPrimaryWaitsForReportedProgress(t *testing.T) {
	told := func(old *proto.TableSettings, part int32) proto.TableSettings {
		some := map[int32]proto.DuplicationProgress{part: {Confirmed: 5}}
		return proto.TableSettings{Duplications: []proto.TableDuplication{{ID: 3, Copy: true, Sparse: true, Some: some}}}.After(old)
	}
	p := part(&Position{}, 9)
	table := told(&proto.TableSettings{}, p.GPID.Part+1)
	if r := Begin(fakeLog{1}, &table.Duplications[0], &proto.AppInfo{}, 1, 0, []Part{p}); r != nil || len(p.streams) > 0 {
		t.Fatalf("it begins: %+v", p.streams)
	}
	table = told(&table, p.GPID.Part)
	table = told(&table, p.GPID.Part+2)
	if c := p.stream(&table.Duplications[0], fakeLog{1}, 0); c.confirmed != 5 || c.copying {
		t.Errorf("it goes on with %+v", c)
	}
}
