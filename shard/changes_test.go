package shard

import (
	"testing"

	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest/fixture"
)

// askChanges asks, without waiting, for the changes from a distance after the committed decree.
func askChanges(s *solo, p *partition, distance proto.Decree) (seq int32) {
	s.turn(func() {
		req := proto.ChangesRequest{Next: p.replica.Committed() + distance, Partitions: p.partitions(), Follow: p.gpid.Part + 1}
		seq = s.request(proto.CodeChanges, p.gpid, func(b []byte) []byte { return proto.AppendArgs(b, &req, 1) })
	})
	return seq
}

// A write that was admitted before writes were blocked may still be acknowledged.
func TestFeedDoesNotEndWhileAWriteIsUncommitted(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	p := s.open(solo1, mem.New(mem.Options{}))
	s.put("k", "1")
	s.finish()
	s.want(askChanges(s, p, 1), proto.ErrOK)
	s.turn(func() { s.request(proto.CodePut, solo1, fixture.PutArgs("k", "", "2")) })
	s.want(askChanges(s, p, 1), proto.ErrInvalidState)
	s.finish()
	s.want(askChanges(s, p, 1), proto.ErrOK)
}

// Without a lease, another primary may have acknowledged later writes.
func TestPrimaryWithoutLeaseDoesNotEndOrRewindAFeed(t *testing.T) {
	t.Parallel()
	h := newHotMember(t, true, 1)
	h.do(func() {
		if v := h.p.splitView(); !v.Primary || v.Prepared != v.Committed || v.Writing || h.p.mayRead(false) {
			t.Errorf("want an idle primary without a lease: %+v", v)
		}
	})
	h.want(askChanges(h.solo, h.p, 1), proto.ErrInvalidState)
	h.want(askChanges(h.solo, h.p, 5), proto.ErrInvalidState)
}

// A copy that reads the table after it has applied a change must not find an older record.
func TestFeedIsNotAheadOfReads(t *testing.T) {
	t.Parallel()
	s, store := newSolo(t, disk.NewMem(1), "/log"), mem.New(mem.Options{})
	p := s.open(solo1, store)
	s.put("k", "1")
	s.finish()
	before := p.replica.Committed()
	store.Stall()
	s.put("k", "2")
	s.sync()
	if got := s.read("k"); got != "1" || p.replica.Committed() == before {
		t.Fatalf("want a committed write that reads do not see; read %q", got)
	}
	s.want(askChanges(s, p, 0), proto.ErrInvalidState)
	position := func() proto.Decree {
		var resp proto.ChangesResponse
		if err := proto.UnmarshalArgs(s.replies[askChanges(s, p, -p.replica.Committed())].Body, &resp); err != nil {
			t.Fatal(err)
		}
		return resp.Next
	}
	if got := position(); got != before+1 {
		t.Errorf("a new feed starts at %d, want %d", got, before+1)
	}
	s.goesOn(store)
	if got := position(); got != p.replica.Committed()+1 {
		t.Errorf("after the stall, a new feed starts at %d", got)
	}
}
