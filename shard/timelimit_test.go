package shard

import (
	"testing"
	"time"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/nodetest/fixture"
)

// newSoloAtDefaultLimits returns a primary whose tests backdate requests in place of waiting.
func newSoloAtDefaultLimits(t *testing.T) (*solo, *partition) {
	s := newSolo(t, disk.NewMem(1), "/log", func(o *Options) { o.Limits.Time = timelimit.Limits{} })
	p := s.open(part0, newColdStore(nil, false))
	s.finish()
	return s, p
}

func TestScanWaitsForItsGroupAtMostThreeSeconds(t *testing.T) {
	t.Parallel()
	s, p := newSoloAtDefaultLimits(t)
	s.do(func() {
		req := &proto.Request{Framing: proto.FramingTHFT0, Code: proto.CodeGetScanner, GPID: part0, TimeoutMS: noTimeout, Args: fullScanArgs(nil)}
		from := session.Dest{Ref: openConn, Shard: 1, At: s.sh.clock() - int64(3*time.Second)}
		if postponeScan(p, from, req) {
			t.Error("a scan waits beyond the default limit")
		}
		s.sh.opts.Limits.Time = timelimit.Lengthened(time.Hour)
		if !postponeScan(p, from, req) {
			t.Error("a scan does not wait within a lengthened limit")
		}
	})
}

func TestRequestWithoutTimeoutIsShedAfterEightSeconds(t *testing.T) {
	t.Parallel()
	s, _ := newSoloAtDefaultLimits(t)
	s.do(func() { s.sh.queues.MaxWait, s.sh.reads.MaxWait = time.Hour, time.Hour })
	for _, want := range []proto.ErrCode{proto.ErrBusy, proto.ErrOK} {
		s.seq++
		s.turn(func() {
			s.sh.ledger.ExtraTime = -time.Hour // the request has to wait in a queue
			req := proto.Request{Framing: proto.FramingTHFT0, Code: proto.CodeGet, GPID: part0, Seq: uint64(s.seq), Args: fixture.KeyArgs("h", "s")(nil)}
			s.sh.serve(session.Dest{Ref: openConn, Shard: 1, At: s.sh.turnStart() - int64(8*time.Second) - 1}, &req)
		})
		s.do(func() { s.sh.ledger.ExtraTime = time.Hour })
		s.finish()
		if reply := s.replies[s.seq]; reply.Code() != want {
			t.Errorf("got %v, want %v", reply.Code(), want)
		}
		s.do(func() { s.sh.opts.Limits.Time = timelimit.Lengthened(time.Hour) })
	}
}
