package replay

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"pegasus/netcore/proto"
)

// Command is the remote command of the meta servers that Serve implements.
const Command = "login.claim"

const (
	replyFresh    = "fresh"
	replyRepeated = "repeated"
	claimTimeout  = 5 * time.Second
	maxReply      = 4 << 10
)

// Serve answers Command, whose arguments are a digest and a claimant in hexadecimal.
func (c *Cache) Serve(args []string, now time.Time) string {
	const usage = "invalid arguments: want a digest and a claimant"
	if len(args) != 2 {
		return usage
	}
	digest, badDigest := hex.DecodeString(args[0])
	by, badClaimant := strconv.ParseUint(args[1], 16, 64)
	if badDigest != nil || badClaimant != nil || len(digest) != len(Digest{}) {
		return usage
	}
	switch err := c.Add(Digest(digest), Claimant(by), now); {
	case errors.Is(err, ErrRepeated):
		return replyRepeated
	case err != nil:
		return err.Error()
	}
	return replyFresh
}

// Dial connects to a meta server as a member of the cluster.
type Dial = func(ctx context.Context, address string) (net.Conn, error)

// Client registers authenticators at the meta servers. It is safe for concurrent use.
type Client struct {
	life  context.Context
	dial  Dial
	metas func() []string
	log   *zap.Logger
	warn  rate.Sometimes
	id    Claimant
	links sync.Map // *link by address
}

// NewClient returns a client that connects on demand and disconnects when life ends.
func NewClient(life context.Context, dial Dial, metas func() []string, log *zap.Logger) *Client {
	return &Client{
		life: life, dial: dial, metas: metas, log: log,
		warn: rate.Sometimes{Interval: time.Minute}, id: Claimant(rand.Uint64() | 1),
	}
}

// Claim registers an authenticator at all meta servers, and returns ErrRepeated if another server
// has done so before. It waits for a majority, so any two claims meet at one meta server at least.
// Without a majority it logs a warning and succeeds: an outage or an upgrade of the meta servers
// must not lock clients out of the replica servers.
func (c *Client) Claim(authenticator []byte) error {
	digest, metas := DigestOf(authenticator), c.metas()
	cmd := &proto.Command{
		Cmd:       Command,
		Arguments: []string{hex.EncodeToString(digest[:]), strconv.FormatUint(uint64(c.id), 16)},
	}
	results := make(chan error, len(metas))
	for _, address := range metas {
		go func() { results <- c.claimAt(address, cmd) }()
	}
	var failures error
	accepted := 0
	for range metas {
		switch err := <-results; {
		case errors.Is(err, ErrRepeated):
			return err
		case err != nil:
			failures = errors.Join(failures, err)
		default:
			if accepted++; accepted > len(metas)/2 {
				return nil
			}
		}
	}
	c.warn.Do(func() {
		c.log.Warn("accepted a Kerberos login without the replay check of a majority of the meta servers",
			zap.Error(failures))
	})
	return nil
}

func (c *Client) claimAt(address string, cmd *proto.Command) error {
	ctx, cancel := context.WithTimeout(c.life, claimTimeout)
	defer cancel()
	stored, _ := c.links.LoadOrStore(address, &link{busy: make(chan struct{}, 1)})
	switch reply, err := c.call(ctx, stored.(*link), address, cmd); {
	case err != nil:
		return fmt.Errorf("%s: %w", address, err)
	case reply == replyRepeated:
		return ErrRepeated
	case reply != replyFresh:
		return fmt.Errorf("%s: %s", address, reply)
	}
	return nil
}

// link is the connection to one meta server, which carries one request at a time.
type link struct {
	busy    chan struct{} // a lock whose wait can time out
	conn    net.Conn
	unwatch func() bool
}

func (c *Client) call(ctx context.Context, l *link, address string, cmd *proto.Command) (string, error) {
	select {
	case l.busy <- struct{}{}:
		defer func() { <-l.busy }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	for {
		reused := l.conn != nil
		if !reused {
			conn, err := c.dial(ctx, address)
			if err != nil {
				return "", err
			}
			l.conn, l.unwatch = conn, context.AfterFunc(c.life, func() { _ = conn.Close() })
		}
		reply, err := roundTrip(ctx, l.conn, cmd)
		if err == nil {
			return reply, nil
		}
		l.unwatch()
		_ = l.conn.Close() // err has the cause
		l.conn = nil
		if !reused { // an idle connection may have been closed, so that gets a retry
			return "", err
		}
	}
}

func roundTrip(ctx context.Context, conn net.Conn, cmd *proto.Command) (text string, err error) {
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return "", err
	}
	out, mark := proto.AppendRequest(nil, proto.CodeCLICall, proto.GPID{}, 1, 0, 0)
	if _, err := conn.Write(proto.FinishRequest(proto.AppendArgs(out, cmd, 1), mark)); err != nil {
		return "", err
	}
	var reply proto.Reply
	for in := []byte(nil); ; {
		n, need, err := proto.ParseReply(in, maxReply, &reply)
		if err != nil {
			return "", err
		}
		if n > 0 {
			break
		}
		more := make([]byte, max(need-len(in), 1))
		if _, err := io.ReadFull(conn, more); err != nil {
			return "", err
		}
		in = append(in, more...)
	}
	if code := reply.Code(); code != proto.ErrOK {
		return "", code
	}
	err = proto.UnmarshalArgs(reply.Body, &text)
	return text, err
}
