package relay

import (
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// The size of a reply is unknown when its request gets a time limit. So the requests of a client do
// not time out while a large reply to one of them is arriving: a retry would take just as long.

// largeReply is the size in bytes from which that applies.
const largeReply = 1 << 20

// download describes the latest large reply of a link.
type download struct {
	client session.Dest
	until  int64 // loop time at which it counts as stalled
}

// noteDownload records the progress of a large reply, of which partial has arrived.
func (l *link) noteDownload(partial []byte) {
	size, seq, _, err := proto.GlanceReply(partial)
	if err != nil || size == 0 {
		return
	}
	if c := l.calls.find(seq); c != nil && ofClient(c) {
		l.download = download{client: c.Dest, until: l.relays.loop.Now() + int64(pipelineGrace)}
		l.relays.Replies.Progress(&c.Dest)
	}
}

// delays reports whether the client of a call is receiving the reply.
func (d *download) delays(c *call, now int64) bool {
	return now <= d.until && ofClient(c) && c.Conn() == d.client.Conn()
}
