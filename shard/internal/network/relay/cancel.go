package relay

import (
	"pegasus/netcore/proto"
)

// Cancel notifies the other servers of the relayed requests whose client has disconnected, so that
// they treat them like those of their own clients. The notices are sent together, because
// finding the requests takes a pass over all calls.
func (r *Relays) Cancel() {
	if !r.cancelling && len(r.links) > 0 {
		r.cancelling = true
		r.loop.After(cancelDelay, r.sendCancellations)
	}
}

func (r *Relays) sendCancellations() {
	r.cancelling = false
	for _, l := range r.links {
		for c := range l.calls.all() {
			if l.up && !c.cancelled && c.via == nil && c.To.Code.IsData() && r.Replies.Abandoned(&c.Dest, c.To.Seq) {
				// Without the notice the request merely runs until its deadline.
				c.cancelled = l.conn.Write(frame{code: proto.CodeCancel, seq: c.seq, args: noArguments, user: userOf(member)}) == nil
			}
		}
	}
}

var noArguments = []byte{proto.TStop}
