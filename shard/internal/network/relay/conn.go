package relay

import (
	"pegasus/clientlib/route"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/peer"
	"pegasus/netcore/proto"
)

// connection is the transport of a link: a peerConn, except in tests.
type connection interface {
	route.Path
	Start()
	Stop()
	Hurry()
	Drop(cause error)
	Write(f frame) error
}

// frame is a relayed request.
type frame struct {
	code      proto.Code
	gpid      proto.GPID
	seq       int32
	timeoutMS int32
	hash      uint64
	id        proto.WriteID
	prefix    []byte // precedes args
	args      []byte
	user      string
	local     bool
	target    *proto.NodeID // nil unless it is a detour
}

func (f *frame) appendTo(dst []byte) []byte {
	dst, mark := proto.AppendRequest(dst, f.code, f.gpid, f.seq, f.timeoutMS, f.hash)
	return f.finish(append(append(f.id.Append(dst), f.prefix...), f.args...), mark)
}

// around returns the bytes before and after the arguments.
func (f *frame) around() (head, tail []byte) {
	head, mark := proto.AppendRequest(nil, f.code, f.gpid, f.seq, f.timeoutMS, f.hash)
	head = append(f.id.Append(head), f.prefix...)
	both := proto.FinishRequestWithout(f.finish(head, mark), mark, len(f.args))
	return both[:len(head)], both[len(head):]
}

func (f *frame) finish(dst []byte, mark int) []byte {
	if f.local {
		proto.MarkLocalRead(dst, mark)
	}
	if f.target != nil {
		return proto.FinishDetour(dst, mark, f.user, *f.target)
	}
	return proto.FinishRelayed(dst, mark, f.user)
}

// peerConn is a peer.Link that takes frames.
type peerConn struct{ *peer.Link }

const (
	dialWorkers = 16
	dialQueue   = 4096
)

// connect makes the connection of a link. Relays have a dialer of their own, so that attempts to
// reach vanished hosts do not delay those of replication.
func (r *Relays) connect(l *link) connection {
	if r.dialer == nil {
		r.dialer = peer.NewDialerBy(dialWorkers, dialQueue, r.Dial)
	}
	config := peer.Config{Addr: l.address, DialTimeout: r.DialTimeout, MaxUnsent: r.Replies.MaxOutbound / 2}
	return peerConn{peer.New(r.loop, r.dialer, config, l)}
}

// Write takes a value, because a function that is passed through an interface is allocated.
func (c peerConn) Write(f frame) error {
	if !largebuf.Is(f.args) {
		return c.Send(f.appendTo)
	}
	head, tail := f.around()
	return c.SendAround(head, f.args, tail)
}
