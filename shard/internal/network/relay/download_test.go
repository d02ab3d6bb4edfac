package relay

import (
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// slowDownload relays the gets of two clients, and delivers all but the last byte of a large reply
// to the first, in more time than either may take.
func slowDownload(t *testing.T) (f *fixture, client uint32, reply []byte) {
	f = connected(t)
	f.Replies.MaxOutbound, f.target.answers = 4*largeReply, false
	client, other := f.ask(proto.CodeGet), f.ask(proto.CodeGet)
	reply = replyFrame(&f.target.requests[0], proto.ErrOK, strings.Repeat("v", largeReply))
	const steps = 400
	for i := 1; i <= steps; i++ {
		if n, _, err := f.target.link.Data(nil, reply[:(len(reply)-1)*i/steps]); n != 0 || err != nil {
			t.Fatalf("%d bytes of a partial reply were consumed: %v", n, err)
		}
		f.run((maxReplyWait + 2*time.Second) / steps)
	}
	f.expect("during the transfer", outcomes{other: unanswered})
	return f, client, reply
}

func TestArrivingReplyDoesNotExpire(t *testing.T) {
	f, client, reply := slowDownload(t)
	if _, _, err := f.target.link.Data(nil, reply); err != nil {
		t.Fatal(err)
	}
	f.expect("after the transfer", outcomes{client: proto.ErrOK})
}

func TestStalledReplyIsRejectedForARetry(t *testing.T) {
	f, client, _ := slowDownload(t)
	f.run(pipelineGrace)
	f.expect("after the stall", outcomes{client: proto.ErrInvalidState})
}
