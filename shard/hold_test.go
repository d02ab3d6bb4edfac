package shard

import (
	"testing"

	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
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
