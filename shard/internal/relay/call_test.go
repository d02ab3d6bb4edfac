package relay

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
)

func TestRelayPassesOnTheRemainingTime(t *testing.T) {
	f := connected(t)
	d, req := f.request(proto.CodeGet)
	d.At, req.TimeoutMS = f.host.now, 1000
	f.run(300 * time.Millisecond)
	f.Ask(f.target.Address.String(), d, req)
	if f.run(turn); len(f.target.requests) != 1 || f.target.requests[0].TimeoutMS != 700 {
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
