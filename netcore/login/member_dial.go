package login

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// Dial makes a connection.
type Dial = func(ctx context.Context, address string) (net.Conn, error)

// Dialer returns the dial function for other servers of the cluster: dial, followed by a login with
// the cluster secret if there is one. The login is skipped if this server's certificate is known to
// identify it, and may fail over TLS, where the peer can still recognize the certificate.
//
// While logins are not required here, it falls back to an unauthenticated connection if the peer
// has logins off, does not support them on the port, or rejects this one: all servers must have the
// secret and allow logins before any requires them. The fallback needs a new connection, because on
// the first one an event loop may be waiting for further client requests.
func (d *Authenticator) Dialer(dial Dial) Dial {
	if d == nil || d.Mode() == access.Off {
		return dial
	}
	return func(ctx context.Context, address string) (net.Conn, error) { return d.cluster.dial(ctx, dial, address) }
}

func (c *memberAuth) dial(ctx context.Context, dial Dial, address string) (net.Conn, error) {
	conn, err := dial(ctx, address)
	r := c.ring.Load()
	if err != nil || r == nil || recognized(conn) {
		return conn, err
	}
	overTLS := certified(conn)
	required := c.mode == access.Required && !overTLS
	joining := ctx
	if !required {
		half, cancel := halfOf(ctx)
		defer cancel()
		joining = half
	}
	if err = logIn(joining, conn, r); err == nil {
		return conn, nil
	}
	_ = conn.Close() // err has the cause
	err = c.failureCause(address, err)
	if required || ctx.Err() != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	if c.shouldLog(address) {
		text := "connecting to another server without a login, which only works until it is required"
		if overTLS {
			text = "connecting to another server without the cluster secret, which only works if it recognizes this server's certificate"
		}
		c.log(text, address, err)
	}
	return dial(ctx, address)
}

// failureCause returns the cause of a failed login at an address. After a rejection, servers delay
// their replies to the same host, so a timeout is attributed to the earlier rejection.
func (c *memberAuth) failureCause(address string, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case errors.Is(err, errSecret):
		if c.refused == nil || len(c.refused) >= maxLogSubjects {
			c.refused = map[string]bool{}
		}
		c.refused[address] = true
	case errors.Is(err, context.DeadlineExceeded) && c.refused[address]:
		return errSecret
	default:
		delete(c.refused, address)
	}
	return err
}

// DialRemoteCluster returns the dial function for servers of other clusters: dial, followed by a
// login as a member if they share the secret, or else with Settings.Abroad.
func (d *Authenticator) DialRemoteCluster(dial Dial) Dial {
	if d == nil || d.Mode() == access.Off {
		return dial
	}
	c := d.cluster
	return func(ctx context.Context, address string) (net.Conn, error) {
		r, subject := c.ring.Load(), "abroad "+address
		if r == nil || c.loggedRecently(subject) {
			return c.dialWithoutSecret(ctx, dial, address)
		}
		conn, err := dial(ctx, address)
		if err != nil || certified(conn) {
			return conn, err
		}
		joining, cancel := halfOf(ctx)
		defer cancel()
		if err = logIn(joining, conn, r); err == nil || errors.Is(err, errOff) {
			return conn, nil
		}
		_ = conn.Close() // err has the cause
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s: %w", address, err)
		}
		c.shouldLog(subject) // so that not every connection tries the secret
		return c.dialWithoutSecret(ctx, dial, address)
	}
}

// halfOf leaves time for a second attempt.
func halfOf(ctx context.Context) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(end)/2)
	}
	return ctx, func() {}
}

// recognized reports whether this server's certificate identifies it on a connection that it made.
func recognized(conn net.Conn) bool {
	c, ok := conn.(interface{ Recognized() bool })
	return ok && c.Recognized()
}

// certified reports whether the peer presented a verified certificate in a completed handshake.
func certified(conn net.Conn) bool {
	c, ok := conn.(interface{ Certified() bool })
	return ok && c.Certified()
}

var (
	errOff                 = errors.New("the server has login.mode = \"off\"")
	errUnexpectedChallenge = errors.New("the server does not know the cluster's secret: login.cluster_secret has to be the same at all servers")
	errSecret              = errors.New("the server does not accept the cluster's secret: login.cluster_secret has to be the same at all servers")
	errLoginUnsupported    = errors.New("the server does not support logins on this port")
)

// logIn authenticates with the cluster secret. Any protocol of the port may follow.
func logIn(ctx context.Context, conn net.Conn, r *secretKeys) (err error) {
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) }) // interrupts pending I/O
	defer func() {
		if !stop() && err == nil { // the deadline is set, or is about to be
			err = ctx.Err()
		}
	}()
	t := negotiationConn{conn: conn}
	known, err := JoinAtOnce(credential{r.shown}, t.ask)
	switch {
	case err == nil && !known:
		return errOff
	case err == nil && len(t.in) > 0:
		return errLoginUnsupported
	case err == nil, errors.Is(err, errUnexpectedChallenge):
		return err
	case errors.Is(err, ErrRefused):
		return errSecret
	case ctx.Err() != nil:
		return fmt.Errorf("no answer to the login: %w", ctx.Err())
	}
	return fmt.Errorf("%w (%v)", errLoginUnsupported, err)
}

// credential is the cluster secret. It refuses a challenge with another salt: such a peer does not
// know the secret, and would force a key derivation on every connection.
type credential struct{ *Password }

// Begin implements Credential.
func (c credential) Begin() Proof { return memberProof{c.Password.Begin()} }

type memberProof struct{ Proof }

var memberChallenge = []byte(",s=" + base64.StdEncoding.EncodeToString(memberSalt[:]) + ",i=" + strconv.Itoa(iterations))

// Step implements Proof.
func (p memberProof) Step(challenge []byte) ([]byte, error) {
	if len(challenge) > 0 && !bytes.HasSuffix(challenge, memberChallenge) {
		return nil, errUnexpectedChallenge
	}
	return p.Proof.Step(challenge)
}

// negotiationConn is the client side of a negotiation on a dedicated connection.
type negotiationConn struct {
	conn net.Conn
	seq  int32
	in   []byte
}

// maxStep bounds a message of the negotiation, in bytes.
const maxStep = 16 << 10

func (t *negotiationConn) ask(all ...*proto.NegotiationRequest) (answers []*proto.NegotiationResponse, err error) {
	var out []byte
	for _, q := range all {
		var mark int
		t.seq++
		out, mark = proto.AppendRequest(out, proto.CodeNegotiation, proto.GPID{}, t.seq, 0, 0)
		out = proto.FinishRequest(append(out, proto.AppendArgs(nil, q, 1)...), mark)
	}
	if _, err := t.conn.Write(out); err != nil {
		return nil, err
	}
	for len(answers) < len(all) {
		var reply proto.Reply
		err := readFrame(t.conn, &t.in, func(in []byte) (n, need int, err error) { return proto.ParseReply(in, maxStep, &reply) })
		if err != nil {
			return answers, err
		}
		r := &proto.NegotiationResponse{Status: proto.SASLAuthDisable}
		if code := reply.Code(); code == proto.ErrOK {
			err = proto.UnmarshalArgs(reply.Body, r)
		} else if code != proto.ErrHandlerNotFound {
			err = code
		}
		if err != nil {
			return answers, err
		}
		answers = append(answers, r)
	}
	return answers, nil
}
