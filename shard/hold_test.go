package shard

import (
	"testing"
	"time"

	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// While a log write is under way the writes of several turns become one mutation.
func TestWritesShareAMutationWhileTheLogWrites(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	g := proto.GPID{App: 1}
	p := s.open(g, mem.New(mem.Options{}))
	var seqs []int32
	put := func(key string) {
		s.turn(func() { seqs = append(seqs, s.request(proto.CodePut, g, fixture.PutArgs(key, "", "v"))) })
	}
	for quick := false; !quick; { // where writes of the log take long nothing is held
		put("before")
		quick = s.sh.log.ShouldHold()
		s.finish() // the log has a segment now
	}
	before := s.sh.stats.Mutations
	put("a")
	if !s.sh.log.Busy() || s.sh.stats.Mutations != before+1 {
		t.Fatal("nothing is held when no log write is under way")
	}
	put("b")
	put("c")
	put("b")
	s.finish()
	if n := s.sh.stats.Mutations - before; n != 2 {
		t.Errorf("%d mutations, want 2", n)
	}
	for _, seq := range seqs {
		if r, ok := s.replies[seq]; !ok || r.Code() != proto.ErrOK {
			t.Errorf("request %d: %v, %v", seq, ok, r.Code())
		}
	}
	if p.writes.Current != nil || len(s.sh.held) > 0 {
		t.Errorf("held at the end: %v", s.sh.held)
	}
}

// Writes that arrive during a pause of the log share a mutation, and a timer ends the pause
// although no further request arrives.
func TestLogPauseEndsByItself(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	g := proto.GPID{App: 1}
	s.open(g, mem.New(mem.Options{}))
	var seqs []int32
	put := func() {
		seqs = append(seqs, s.request(proto.CodePut, g, fixture.PutArgs("key", "", "v")))
		s.sh.Turn()
	}
	s.turn(put)
	s.finish() // the log has a segment now
	var before uint64
	s.do(func() {
		// A write that began in the future makes the next one wait.
		s.sh.log.Recent = func() int64 { return s.sh.turnStart() + int64(20*time.Millisecond) }
		put()
		s.written()
		s.sh.log.Recent, before = s.sh.turnStart, s.sh.stats.Mutations
		for range 4 {
			put()
		}
		if !s.sh.log.Paused() || s.sh.log.Busy() {
			t.Errorf("paused %v, writing %v", s.sh.log.Paused(), s.sh.log.Busy())
		}
	})
	testenv.Eventually(t, "the pause has ended", func() (ended bool) {
		s.do(func() { ended = !s.sh.log.Paused() })
		return ended
	})
	s.turn(func() {})
	s.turn(func() { s.written() })
	if n := s.sh.stats.Mutations - before; n != 2 {
		t.Errorf("%d mutations, want 2", n)
	}
	for _, seq := range seqs { // one write has made both durable
		if r, ok := s.replies[seq]; !ok || r.Code() != proto.ErrOK {
			t.Errorf("request %d: %v, %v", seq, ok, r.Code())
		}
	}
}
