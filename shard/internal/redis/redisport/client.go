package redisport

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/observability/readiness"
	"pegasus/shard/internal/redis/inspect"
	"pegasus/shard/internal/redis/pubsub"
	"pegasus/shard/internal/request/auth"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/redisserver"
)

// connectionIDs numbers the connections of the process from a random start, so that the IDs differ
// between servers and after a restart. They stay exact as floating-point numbers, for JavaScript.
var connectionIDs atomic.Int64

func init() { connectionIDs.Store(rand.Int64N(1 << 52)) }

// Client is the front of a Redis client's session. It implements redisserver.Host, except for the
// methods that route requests and read the loop's clock.
type Client struct {
	Conn    *redisserver.Conn
	Session *loop.Session
	State   *session.State

	port    *Port
	replies *session.Replies
	broker  *Broker
	auth    *auth.Shard
	known   bool // the connection's certificate has been checked

	sentinel bool // it arrived at the Sentinel listener
}

// Open starts a connection on the loop of a broker. host embeds the Client.
func (r *Client) Open(p *Port, b *Broker, replies *session.Replies, s *loop.Session, host redisserver.Host) {
	*r = Client{Session: s, State: s.State.(*session.State), port: p, replies: replies, broker: b, auth: b.Auth}
	r.sentinel = p.config.Sentinel.accepted(s)
	r.Conn = redisserver.New(p.Server, host, connectionIDs.Add(1), rand.Uint64())
	if r.sentinel {
		r.Conn.RestrictToSentinel()
	}
	s.AllowHalfClose(r.Conn)
}

// Reply implements session.Front.
func (r *Client) Reply(frame []byte) { r.Conn.Reply(frame) }

// Result implements session.Front.
func (r *Client) Result(seq int32, result []byte) { r.Conn.Result(seq, result) }

// ReplyProgress implements session.Front.
func (r *Client) ReplyProgress() { r.Conn.ReplyProgress() }

// IsolatedAge is how long a connection to an isolated server may stay open. It lets a health check
// read the reply to PING.
const IsolatedAge = time.Second

var errIsolated = errors.New(readiness.Isolated.String())

// Isolated closes the connection to an isolated server, so that the client moves to another one.
func (r *Client) Isolated() {
	if r.Conn.Age() >= IsolatedAge {
		r.Session.Close(errIsolated)
	}
}

// Data passes input to the connection, after its certificate has been checked.
func (r *Client) Data(in []byte) (consumed, need int, err error) {
	if !r.known && r.auth.Guard != nil {
		if err := r.auth.Identify(r.Session, r.State); err != nil {
			return 0, 0, err
		}
	}
	r.known = true
	return r.Conn.Data(in)
}

// Out returns the output buffer.
func (r *Client) Out() []byte { return r.Session.Out() }

// SetOut replaces the output buffer.
func (r *Client) SetOut(b []byte) {
	r.broker.inspection.OutputBytes += int64(len(b) - len(r.Session.Out()))
	r.Session.SetOut(b)
}

// Attach appends large, immutable bytes to the output.
func (r *Client) Attach(b []byte) {
	r.broker.inspection.OutputBytes += int64(len(b))
	r.Session.Attach(b)
}

// Time is the cluster time.
func (r *Client) Time() time.Time { return r.port.config.Clock.Now() }

// Hold pauses the input.
func (r *Client) Hold() { r.Session.Hold() }

// Release resumes the input.
func (r *Client) Release() { r.Session.Release() }

// Departed reports whether replies can no longer reach the client.
func (r *Client) Departed() bool { return r.Session.Departed() }

// Silence returns for how long the connection has had no input.
func (r *Client) Silence() time.Duration { return r.Session.Silence() }

// Close ends the connection when everything has been sent.
func (r *Client) Close(why error) {
	if errors.Is(why, redisserver.ErrUnknownOutcome) || errors.Is(why, redisserver.ErrStoppedByOutage) { // input may be unread
		r.Session.CloseAcknowledged(why)
		return
	}
	r.Session.Close(why)
}

// Address is the client's address.
func (r *Client) Address() string { return r.Session.RemoteAddr }

// LocalAddress is the announced address of the connection's port. That of the listener may be the
// same on all servers.
func (r *Client) LocalAddress() string {
	if r.sentinel {
		return joinAddress(r.port.offer.Sentinel)
	}
	return joinAddress(r.port.offer.Address)
}

// Full reports backpressure from pending output or expected replies.
func (r *Client) Full() bool {
	return r.Session.Congested() || r.replies.Waits(r.Session, r.State)
}

// Crowded is Full without pausing the input.
func (r *Client) Crowded() bool {
	return r.Session.Congested() || r.replies.Crowded(r.Session, r.State)
}

// Queued counts more or fewer bytes of replies that wait for their turn.
func (r *Client) Queued(bytes int) { r.replies.Queued(r.State, bytes) }

// Owner counts the connection's memory, apart from replies.
func (r *Client) Owner() *fairshare.Owner { return &r.State.Memory }

// ReplyBytes returns the memory of the replies that the client has not read.
func (r *Client) ReplyBytes() int { return r.State.ReplyBytes(r.Session) }

// MayKeep reports whether there is memory for a reply that has arrived.
func (r *Client) MayKeep(bytes int, next bool) bool {
	return r.replies.MayKeep(r.Session, r.State, bytes, next)
}

// Reservation returns an empty reservation for the connection's replies.
func (r *Client) Reservation() membudget.Reservation { return r.replies.Reservation(r.Session) }

// CountOutput counts the unsent output as the memory of replies now, and not when the turn ends.
func (r *Client) CountOutput() { r.replies.Behind(r.Session) }

// NeedsLogin reports whether the client must authenticate first.
func (r *Client) NeedsLogin() bool {
	return r.auth.Guard != nil && r.State.Who == nil && r.auth.Guard.Mode() == access.Required
}

// MayMonitor reports whether the client may see the connections of other users.
func (r *Client) MayMonitor() bool {
	return r.auth.Guard.May(r.State.Who, proto.NeedMetrics, access.Table{})
}

// User returns the authenticated user, or "".
func (r *Client) User() string { return r.State.User() }

var (
	errNoLogins          = errors.New("ERR AUTH called, but authentication is off in this cluster")
	errPlaintextPassword = errors.New("ERR a password is accepted only over TLS, or from this machine")
	errWrongPass         = errors.New("WRONGPASS invalid username-password pair or user is disabled")
	errLater             = errors.New("ERR too many attempts to log in, try again later")
)

// Login checks a password.
func (r *Client) Login(name, password string, done func(refused error)) {
	switch {
	case r.auth.Guard == nil:
		done(errNoLogins)
		return
	case !auth.MaySendPassword(r.Session):
		r.auth.Audit.LoginRefused(r.Session.RemoteAddr, name, errPlaintextPassword)
		done(errPlaintextPassword)
		return
	}
	ref := r.Session.Ref()
	r.auth.CheckPassword(r.Session, r.auth.Login.PasswordAttempt(r.Session.RemoteAddr, name, password), func(who *access.Principal, refused error) {
		if r.auth.Loop.Session(ref) == nil {
			return
		}
		switch {
		case errors.Is(refused, auth.ErrBusy):
			refused = errLater
		case refused != nil:
			refused = errWrongPass
		default:
			r.auth.UntrackAnonymous(r.Session, r.State)
			r.State.Who = who
		}
		done(refused)
	})
}

// maxAuditedTarget bounds the text by which a repeated refusal is recognized.
const maxAuditedTarget = 1 << 10

// Audit records a refusal, or a command that changes a whole table.
func (r *Client) Audit(command, table, outcome string) {
	if outcome == audit.Refused { // a pipeline of these must not crowd out other records
		from := session.Dest{Ref: r.Session.Ref(), Shard: r.auth.ID, Who: r.State.Who}
		r.auth.AuditDenial(&from, command, strings.Clone(table[:min(len(table), maxAuditedTarget)]))
		return
	}
	r.auth.Audit.Write(audit.Record{
		Who: r.State.Who, From: r.Session.RemoteAddr, Action: command, Target: table, Outcome: outcome,
	})
}

// AuditKill records a CLIENT KILL.
func (r *Client) AuditKill(filter, outcome, detail string) {
	r.auth.Audit.Write(audit.Record{
		Who: r.State.Who, From: r.Session.RemoteAddr, Action: "CLIENT KILL", Target: filter, Outcome: outcome, Detail: detail,
	})
}

// Hub returns the subscriptions of the connection's loop.
func (r *Client) Hub() *pubsub.Hub {
	if r.sentinel {
		return &r.broker.sentinelHub
	}
	return &r.broker.hub
}

// Broadcast passes a request to all hubs of the cluster.
func (r *Client) Broadcast(req *pubsub.Request, done func(*pubsub.Result)) {
	r.broker.cluster.Broadcast(req, done)
}

// Inspection returns the clients and counters of the connection's loop.
func (r *Client) Inspection() *inspect.Loop { return r.broker.inspection }

// Inquire passes a query to all loops of this server, or of the cluster.
func (r *Client) Inquire(q *inspect.Query, everywhere bool, done func([]inspect.Report)) {
	to := &r.broker.ownServer
	if everywhere {
		to = &r.broker.cluster
	}
	to.Broadcast(&pubsub.Request{Table: pubsub.Inquiries, Inquiry: q}, func(sum *pubsub.Result) { done(sum.Reports) })
}

// Restricted reports whether the client's permissions depend on the table.
func (r *Client) Restricted() bool {
	guard := r.auth.Guard
	return !guard.Unrestricted(r.State.Who) && !guard.Rules().IsAdministrator(r.State.Who)
}

// Rights returns the client's permissions on a table.
func (r *Client) Rights(t access.Table) proto.Right { return r.auth.Guard.Rights(r.State.Who, t) }

// MayRead reports whether the client may read a table.
func (r *Client) MayRead(t access.Table) bool { return r.Rights(t)&proto.RightRead != 0 }

// Unsent is the size of the output that the client has not read.
func (r *Client) Unsent() int { return r.Session.Unsent() }

// Abort closes the connection without sending that output.
func (r *Client) Abort(why error) { r.Session.Abort(why) }

var errConfigDenied = errors.New("NOPERM this user has no permissions to change the settings of this table")

// Configure changes a table setting. The server asks the meta servers in its own name, so it checks
// the client's permission and audits the change itself.
func (r *Client) Configure(table, key, value string, done func(error)) {
	p, who := r.port, r.State.Who
	change := func(ctx context.Context) error {
		client, err := p.config.Home.Client(p.config.Metas)
		if err != nil {
			return err
		}
		apps, err := client.ListTables(ctx, proto.AppAvailable)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(apps, func(app proto.AppInfo) bool { return app.AppName == table })
		if i < 0 || !r.auth.Guard.May(who, proto.CodeCMUpdateAppEnv.Need(), access.TableOf(&apps[i])) {
			return errConfigDenied
		}
		return client.UpdateAppEnvs(ctx, table, map[string]string{key: value})
	}
	record := audit.Record{Who: who, From: r.Session.RemoteAddr, Action: "CONFIG SET " + key + "=" + value, Target: table}
	go func() {
		ctx, cancel := context.WithTimeout(p.config.Life, p.Server.Limits.Reply)
		defer cancel()
		err := change(ctx)
		switch {
		case err == nil:
			record.Outcome = audit.Done
		case !errors.Is(err, errConfigDenied):
			record.Outcome, err = err.Error(), errors.New("ERR "+err.Error())
		}
		r.auth.Loop.Post(func() {
			if record.Outcome != "" { // the connection audits a refusal
				r.auth.Audit.Write(record)
			}
			done(err)
		})
	}()
}
