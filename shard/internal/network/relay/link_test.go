package relay

import (
	"testing"

	"pegasus/netcore/proto"
)

func TestStalledWritesLeaveRoomForReads(t *testing.T) {
	f := connected(t)
	for range maxWaiting {
		f.ask(proto.CodeRedisWrite)
	}
	refused, read := f.ask(proto.CodeRedisWrite), f.ask(proto.CodeGet)
	f.expect("a link full of writes", outcomes{refused: proto.ErrBusy})
	f.target.reply(&f.target.requests[maxWaiting], proto.ErrOK)
	f.expect("the read", outcomes{read: proto.ErrOK})

	for range maxWaiting {
		f.ask(proto.CodeGet)
	}
	f.target.reply(&f.target.requests[0], proto.ErrOK)
	f.answers()
	f.ask(proto.CodeRedisWrite)
	refused = f.ask(proto.CodeGet)
	f.expect("a link full of reads", outcomes{refused: proto.ErrBusy})

	link := f.target.link
	if f.Stop(); link.writes != 0 {
		t.Errorf("%d writes are counted after all have ended", link.writes)
	}
}
