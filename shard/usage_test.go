package shard

import (
	"maps"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/nodetest/fixture"
)

func TestTransactionCountsAsOneRequest(t *testing.T) {
	t.Parallel()
	r := newMemTxnRig(t)
	r.decide(r.set("v", r.a, r.b))
	r.settle()
	var req txnwire.Request
	for _, key := range []string{r.a, r.b} {
		req.Then = req.Then.Append(&txnwire.Op{Kind: txnwire.Get, Key: fixture.RawKey(key, "")})
	}
	r.want(r.send(proto.CodeTransactionRead, r.home, req.AppendArgs), proto.ErrOK)
	r.settle()
	r.do(func() {
		home, other := r.home.meter.Traffic(), r.other.meter.Traffic()
		if home.Reads != 1 || home.Writes != 1 || other.Reads != 0 || other.Writes != 0 {
			t.Errorf("the home partition has served %+v, the other one %+v", home, other)
		}
	})
}

func TestFailuresCountOnceForTheirTable(t *testing.T) {
	t.Parallel()
	r := newMemTxnRig(t)
	r.do(func() {
		for _, req := range []proto.Request{
			{Code: proto.CodeGet, GPID: proto.GPID{App: 1}},
			{Code: proto.CodeRedisWrite, GPID: proto.GPID{App: 1, Part: 1}},
			{Code: proto.CodeTransaction, GPID: proto.GPID{App: 2}},
			{Code: proto.CodeGet, GPID: proto.GPID{App: 1}, Relayed: true}, // the relaying server counts it
			{Code: proto.CodeTransactionStep, GPID: proto.GPID{App: 1}},    // not a client's request
		} {
			req.Framing = proto.FramingTHFT0
			r.sh.replies.Fail(&session.Call{Dest: session.Dest{Shard: r.sh.id}, To: req.ReplyTo()}, proto.ErrBusy)
		}
		if got := r.sh.replies.TableFailures; !maps.Equal(got, meter.TableFailures{1: 2, 2: 1}) {
			t.Errorf("the failures by table are %v", got)
		}
	})
}
