package shard

import (
	"testing"

	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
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
	s.turn(func() { s.request(proto.CodePut, solo1, putArgs("k", "", "2")) })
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
