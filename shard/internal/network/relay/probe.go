package relay

import (
	"cmp"
	"errors"

	"pegasus/netcore/proto"
)

var errNoAnswer = errors.New("no answer in time")

// Probe sends a request of this server on the path that a client's would take, which may be a
// detour. done gets nil if the server has answered, even with an error, and otherwise the cause.
func (r *Relays) Probe(address string, req *proto.Request, done func(error)) {
	l := r.at(address)
	if l == nil {
		done(errStopping)
		return
	}
	c := &call{background: true}
	c.Who = member
	c.done = func(_ []byte, code proto.ErrCode) {
		// A link gives these two codes itself when it fails.
		if code != proto.ErrTimeout && code != proto.ErrInvalidState || l.ready() {
			done(nil)
		} else {
			done(cmp.Or(l.failure, errNoAnswer))
		}
	}
	l.submit(c, req)
	l.conn.Hurry()
}
