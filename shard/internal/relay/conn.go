package relay

import (
	"net"

	"pegasus/clientlib/route"
	"pegasus/netcore/loop"
	"pegasus/netcore/peer"
)

// connection is the transport of a link: a peerConn, except in tests.
type connection interface {
	route.Path
	Start()
	Stop()
	Hurry()
	Drop(cause error)
	Send(add func(dst []byte) []byte) error
}

// peerConn is a peer.Link that knows the state of its socket.
type peerConn struct {
	*peer.Link
	session *loop.Session // the latest; nil before the first
}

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
	c := new(peerConn)
	config := peer.Config{Addr: l.address, DialTimeout: r.DialTimeout, MaxUnsent: r.Replies.MaxOutbound / 2}
	c.Link = peer.New(recordingHost{r.loop, c}, r.dialer, config, l)
	return c
}

func (c *peerConn) Retransmissions() int {
	if c.State() != peer.Up {
		return 0
	}
	return c.session.Retransmissions()
}

// recordingHost and recordingSink give a peerConn the sessions of its peer.Link.
type recordingHost struct {
	peer.Host
	conn *peerConn
}

type recordingSink struct {
	loop.Sink
	conn *peerConn
}

func (h recordingHost) Adopt(conn net.Conn, state any) error {
	return h.Host.Adopt(conn, recordingSink{state.(loop.Sink), h.conn})
}

func (s recordingSink) Opened(session *loop.Session) error {
	err := s.Sink.Opened(session)
	if err == nil {
		s.conn.session = session
	}
	return err
}
