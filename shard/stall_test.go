package shard

import (
	"fmt"
	"testing"
	"time"

	"pegasus/consensus/driver"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/apply"
	"pegasus/shard/nodetest/fixture"
)

// goesOn has the store take writes again and works off what was kept.
func (s *solo) goesOn(store *mem.Store) {
	store.Resume()
	m := next[*storeReady](s)
	s.turn(func() { m.deliver(s.sh) })
	s.finish()
}

func (s *solo) answeredSoFar(seq int32) bool { _, ok := s.replies[seq]; return ok }

// A write stall delays only writes to that store: other partitions continue, its records can be
// read, and writes committed meanwhile are answered in order once the stall ends.
func TestStalledStore(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	lagging := mem.New(mem.Options{})
	p := s.open(solo1, lagging)
	s.open(proto.GPID{App: 2}, mem.New(mem.Options{}))
	s.put("a", "1")
	s.finish()
	lagging.Stall()
	writes := []int32{s.put("a", "2"), s.put("b", "3")}
	s.sync()
	var counts []int32
	for range 3 {
		s.turn(func() { counts = append(counts, s.request(proto.CodeIncr, solo1, fixture.IncrArgs("n", "", 1))) })
		s.sync()
	}
	var other int32
	s.turn(func() { other = s.request(proto.CodePut, proto.GPID{App: 2}, fixture.PutArgs("x", "", "1")) })
	for range 3 { // it may have been held for a log write
		s.sync()
	}
	s.want(other, proto.ErrOK)
	if got := s.read("a"); got != "1" {
		t.Errorf("read %q, and nothing newer was answered", got)
	}
	for _, seq := range append(writes, counts...) {
		if s.answeredSoFar(seq) {
			t.Fatalf("write %d was answered before it can be read", seq)
		}
	}
	s.goesOn(lagging)
	for _, seq := range writes {
		s.want(seq, proto.ErrOK)
	}
	for i, seq := range counts {
		var r proto.IncrResponse
		if err := r.DecodeResult(s.replies[seq].Body); err != nil || r.NewValue != int64(i+1) {
			t.Errorf("incr %d: %d, %v", i, r.NewValue, err)
		}
	}
	if a, b := s.read("a"), s.read("b"); a != "2" || b != "3" || !p.life.Open() {
		t.Errorf("read %q and %q, %s", a, b, p.life.Reason())
	}
	if n, bytes := s.sh.applying.Gathered(); n != 0 || bytes != 0 {
		t.Errorf("%d gathered, %d bytes", n, bytes)
	}
}

// No read misses a write that was acknowledged before a stall: reads are rejected until the store
// has it.
func TestStallAfterAnEarlyAnswer(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	store := mem.New(mem.Options{})
	p := s.open(solo1, store)
	if !s.answered(p, "a", "1") {
		t.Fatal("the put was applied")
	}
	store.Stall()
	for _, code := range []proto.Code{proto.CodeGet, proto.CodeSortkeyCount} {
		var seq int32
		s.turn(func() { seq = s.request(code, solo1, fixture.KeyArgs("a", "")) })
		s.want(seq, proto.ErrInvalidState)
	}
	var incr int32
	s.turn(func() { incr = s.request(proto.CodeIncr, solo1, fixture.IncrArgs("a", "", 1)) })
	s.goesOn(store)
	s.want(incr, proto.ErrOK)
	if got := s.read("a"); got != "2" {
		t.Errorf("read %q", got)
	}
	if s.answered(p, "a", "3") {
		t.Error("a store that has just lagged behind is trusted again at once")
	}
}

// The backlog of a stalled store is bounded: beyond the limit writes are rejected at once, and
// prepares wait.
func TestStallIsBounded(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	store := mem.New(mem.Options{})
	p := s.open(solo1, store)
	s.put("a", "1")
	s.finish()
	store.Stall()
	value := string(make([]byte, 512<<10))
	var taken []int32
	for range apply.MaxKeptBytes / len(value) {
		taken = append(taken, s.put("a", value))
		s.sync()
	}
	refused := s.put("b", "2")
	s.want(refused, proto.ErrBusy)
	s.do(func() {
		if p.hasLogRoom(1) {
			t.Error("a prepare is taken")
		}
	})
	if p.committed.Bytes() > apply.MaxKeptBytes+2*len(value) {
		t.Errorf("%d bytes are kept", p.committed.Bytes())
	}
	s.goesOn(store)
	for _, seq := range taken {
		s.want(seq, proto.ErrOK)
	}
	again := s.put("b", "2")
	s.finish()
	s.want(again, proto.ErrOK)
}

// A store that is closed while it lags behind gets what was committed for it.
func TestCloseOfAStalledStore(t *testing.T) {
	t.Parallel()
	store := mem.New(mem.Options{})
	s := newSolo(t, disk.NewMem(1), "/log")
	p := s.open(solo1, store)
	s.put("a", "1")
	s.finish()
	store.Stall()
	s.put("a", "2")
	s.sync()
	s.turn(p.close)
	s.sync()
	if p.life.State() != driver.Closing {
		t.Fatalf("%+v", p.life)
	}
	store.Resume()
	for p.life.State() != driver.Gone {
		select {
		case m := <-s.box:
			if !s.aside(m) {
				s.turn(func() { m.deliver(s.sh) })
			}
		case <-time.After(patience):
			t.Fatal("the store is not closed")
		}
	}
	if got := store.FlushedDecree(); p.life.Reason() != "" || got != p.replica.Committed() {
		t.Errorf("the store has decree %d of %d, %s", got, p.replica.Committed(), p.life.Reason())
	}
}

// A failure while the store lags behind ends the replica, and everything that waits.
func TestStallThatFails(t *testing.T) {
	t.Parallel()
	fails := false
	store := mem.New(mem.Options{Fail: func(op mem.Op) error {
		if fails && op == mem.OpApply {
			return fmt.Errorf("%w: gone", engine.ErrIO)
		}
		return nil
	}})
	s := newSolo(t, disk.NewMem(1), "/log")
	p := s.open(solo1, store)
	s.put("a", "1")
	s.finish()
	store.Stall()
	s.put("a", "2")
	s.sync()
	fails = true
	s.goesOn(store)
	if !p.life.Failed() || p.committed.Len()+p.writes.Len() != 0 {
		t.Errorf("%+v, %d committed, %d in flight", p.life, p.committed.Len(), p.writes.Len())
	}
}
