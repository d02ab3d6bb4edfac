package records

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
)

const (
	// Timeout bounds the reading of a page.
	Timeout  = 20 * time.Second
	maxReply = 64 << 20
)

// Relay returns a Sender whose requests are authorized as those of viewer, who is nil if anonymous.
// Replica servers accept the viewer's name because dial authenticates this server as a member. The
// connections close when ctx ends.
func Relay(ctx context.Context, dial login.Dial, viewer *access.Principal) Sender {
	user := ""
	switch {
	case viewer == nil:
	case viewer.Member:
		user = login.MemberName
	default:
		user = viewer.RelayName()
	}
	return relay(ctx, dial, user, Timeout)
}

// relay returns a Sender for a user. ctx must end after timeout.
func relay(ctx context.Context, dial login.Dial, user string, timeout time.Duration) Sender {
	conns := map[string]net.Conn{}
	return func(address string, req *proto.Request) (result []byte, err error) {
		conn := conns[address]
		if conn == nil {
			if conn, err = dial(ctx, address); err != nil {
				return nil, err
			}
			conns[address] = conn
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
		frame, mark := proto.AppendRequest(nil, req.Code, req.GPID, 1, int32(timeout.Milliseconds()), req.Hash)
		_, err = conn.Write(proto.FinishRelayed(append(frame, req.Args...), mark, user))
		if err == nil && req.Code != proto.CodeClearScanner {
			result, err = receive(conn)
		}
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("no answer within %v", timeout)
		}
		return result, err
	}
}

// receive reads one reply and returns its result.
func receive(conn io.Reader) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size > maxReply {
		return nil, proto.ErrFrameTooLarge
	}
	frame := make([]byte, max(int(size), len(head)))
	if _, err := io.ReadFull(conn, frame[copy(frame, head[:]):]); err != nil {
		return nil, err
	}
	var reply proto.Reply
	if _, _, err := proto.ParseReply(frame, maxReply, &reply); err != nil {
		return nil, err
	}
	switch code := reply.Code(); code {
	case proto.ErrOK:
		return reply.Body, nil
	case proto.ErrACLDeny, proto.ErrUnauthenticated:
		return nil, ErrDenied
	default:
		return nil, code
	}
}
