package journal

import (
	"context"
	"encoding/binary"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// stream is Raft's way to the other members: an open listener, so that whoever made it knows the
// port, and a way to dial.
type stream struct {
	net.Listener
	open context.Context // until the journal is closed
	dial func(ctx context.Context, address string) (net.Conn, error)
	// self is this member's configured address. A new member calls the leader back at it, and
	// verifies the certificate against it, so the listener's IP address would not do.
	self string
}

// Addr implements net.Listener.
func (s stream) Addr() net.Addr { return hostPort(s.self) }

type hostPort string

func (hostPort) Network() string  { return "tcp" }
func (a hostPort) String() string { return string(a) }

// Dial implements raft.StreamLayer.
func (s stream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.open, timeout)
	defer cancel()
	if s.dial != nil {
		return s.dial(ctx, string(address))
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", string(address))
}

// Refusal is an answer of Raft's for who may not speak here, whatever was asked: an error, as
// MessagePack, and no result.
func Refusal(text string) []byte {
	const str16, null = 0xda, 0xc0
	out := binary.BigEndian.AppendUint16([]byte{str16}, uint16(len(text)))
	return append(append(out, text...), null)
}
