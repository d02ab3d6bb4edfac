package relay

import (
	"testing"

	"pegasus/netcore/proto"
)

// tableShare is the part of maxWaiting that one table gets.
const tableShare = maxWaiting / 4 * 3

func TestStalledWritesLeaveRoomForReads(t *testing.T) {
	f := connected(t)
	for range tableShare {
		f.ask(proto.CodeRedisWrite)
	}
	refused, read := f.ask(proto.CodeRedisWrite), f.ask(proto.CodeGet)
	f.expect("a link full of writes", outcomes{refused: proto.ErrBusy})
	f.target.reply(&f.target.requests[tableShare], proto.ErrOK)
	f.expect("the read", outcomes{read: proto.ErrOK})

	for range tableShare {
		f.ask(proto.CodeGet)
	}
	f.target.reply(&f.target.requests[0], proto.ErrOK)
	f.answers()
	f.ask(proto.CodeRedisWrite)
	refused = f.ask(proto.CodeGet)
	f.expect("a link full of reads", outcomes{refused: proto.ErrBusy})

	link := f.target.link
	f.Stop()
	if link.writes.Used()+link.reads.Used() != 0 {
		t.Errorf("%d writes and %d reads are counted after all have ended", link.writes.Used(), link.reads.Used())
	}
}
