package duplicate

import (
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

func confirmed(micros int64) clustertime.Time {
	return clustertime.Time{Micros: micros, Confirmed: true}
}

// copyOne reads the copy of a store with one record.
func copyOne(t *testing.T, expire uint32, at int64, holdBack int32, now clustertime.Time) (Part, *Round) {
	store := mem.New(mem.Options{})
	var b engine.BatchBuilder
	b.Put(engine.AppendKey(nil, []byte("a"), nil), expire, engine.Timetag(at, 1, false), []byte("v"))
	if err := store.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	p := part(&Position{}, 1)
	p.Store = store
	d := &proto.TableDuplication{ID: 3, ClusterID: 2, Copy: true, Confirmed: []proto.Decree{-1}, HoldBack: holdBack}
	r := Begin(fakeLog{}, d, &proto.AppInfo{}, 1, 100, []Part{p})
	r.Read(t.Context(), 1, now)
	return p, r
}

const testTime = int64(1_800_000_000_000_000)

func TestCopyReportsAFutureRecord(t *testing.T) {
	for _, holdBack := range []int32{0, 1000} {
		p, r := copyOne(t, 0, testTime+time.Hour.Microseconds(), holdBack, confirmed(testTime))
		r.End(200)
		if s := p.States(1, 200)[0]; s.Confirmed != -1 || !strings.Contains(s.Trouble, "until 2027-01-15T09:00:00Z, because their timestamps are in the future") {
			t.Errorf("hold-back %d: %+v", holdBack, s)
		}
	}
}

func TestCopyTakesNothingForExpiredWithoutAConfirmedTime(t *testing.T) {
	for _, isConfirmed := range []bool{false, true} {
		_, r := copyOne(t, uint32(testTime/1e6-engine.EpochOffset-60), testTime-1e9, 0, clustertime.Time{Micros: testTime, Confirmed: isConfirmed})
		args, _, err := Unpack(r.Requests()[0].Args())
		if records := rrdb.ReadIncomings(args); err != nil || !records.Next() || engine.TimetagDeleted(records.Record().Timetag) != isConfirmed {
			t.Errorf("confirmed %t: %+v, %v", isConfirmed, records.Record(), err)
		}
	}
}

func TestWatermarksReturnFromTheFuture(t *testing.T) {
	l := newGuardedLink(t)
	l.ahead = 1000 * time.Hour
	l.round()
	future := l.state().Receipt
	l.ahead, l.targets = 0, 2 // a split makes the sender write its watermarks
	l.round()
	back := l.state().Receipt
	if !inFuture(future.Mark, back.Mark) || back.Stream == future.Stream {
		t.Fatalf("%+v after %+v", back, future)
	}
	l.targets = 4
	l.round()
	if s := l.state(); s.Receipt.Stream != back.Stream || s.Confirmed != 0 || s.Trouble != "" {
		t.Errorf("one round later: %+v", s)
	}
}
