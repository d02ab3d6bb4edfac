package relay

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/session"
)

func TestRelayPassesOnTheRemainingTime(t *testing.T) {
	f := connected(t)
	d, req := f.request(proto.CodeGet)
	d.At, req.TimeoutMS = f.host.now, 1000
	f.run(300 * time.Millisecond)
	f.Ask(f.target.Address.String(), d, req)
	f.run(turn)
	if len(f.target.requests) != 1 || f.target.requests[0].TimeoutMS != 700 {
		t.Errorf("the server got %+v", f.target.requests)
	}
}

func TestRedisReplyIsRelayedAfterItsTimeout(t *testing.T) {
	f := connected(t)
	d, req := f.request(proto.CodeRedisWrite)
	req.TimeoutMS = 1000
	f.Ask(f.target.Address.String(), d, req)
	f.run(3 * time.Second)
	f.target.reply(&f.target.requests[0], proto.ErrOK)
	f.expect("a late reply", outcomes{f.clients: proto.ErrOK})
}

func TestServerLearnsThatAClientHasGone(t *testing.T) {
	f := connected(t)
	f.Replies.Memory = membudget.New(membudget.Limits{Total: 1 << 20, Replies: 1 << 19, RepliesEach: 1 << 19})
	var last session.Dest
	for range 2 {
		d, req := f.request(proto.CodeRedisRead)
		f.Ask(f.target.Address.String(), d, req)
		last = d
	}
	f.Replies.Memory.Gone(last.Conn())
	for range 2 {
		f.Cancel()
		f.run(2 * cancelDelay)
	}
	if got := f.target.requests; len(got) != 3 || got[2].Code != proto.CodeCancel || got[2].Seq != got[1].Seq {
		t.Errorf("the server got %+v", got)
	}
}
