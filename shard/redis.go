package shard

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/auth"
	"pegasus/shard/internal/readiness"
	"pegasus/shard/internal/routes"
	"pegasus/shard/internal/session"
	"pegasus/shard/redisserver"
)

// Redis clients have their own port on the loops. Their commands become ordinary requests, which go
// to the loop or the server that owns the partition.

// redisIDs numbers the connections of the process.
var redisIDs atomic.Int64

// redisPort is the port for Redis clients.
type redisPort struct {
	*redisserver.Server
	port string
}

func (n *Node) newRedis() *redisPort {
	ask := func(ctx context.Context, table string) (*proto.QueryCfgResponse, error) {
		return n.home.QueryRouting(ctx, n.opts.Metas, table)
	}
	tables := n.opts.Redis.Tables
	if len(tables) == 0 {
		tables = []string{"temp"}
	}
	server := &redisserver.Server{
		Routes: routes.New(n.life, ask), Tables: tables, Most: n.opts.Limits.MaxInFlight, MaxBytes: n.opts.Limits.MaxFrame,
		Flush: n.opts.Redis.Flush, Self: redisID(n.id), Release: Version,
		Indexes: n.opts.Redis.Indexes, Layout: n.opts.Redis.Layout, Readiness: n.readiness.State,
	}
	port := portOf(n.opts.Redis.Listen)
	own, _ := strconv.Atoi(port)
	server.Address, server.Port, server.Apart = n.address.String(), own, own-int(n.advertised.Port)
	return &redisPort{Server: server, port: port}
}

// isRedisSession reports whether a connection arrived at the Redis port.
func (n *Node) isRedisSession(s *loop.Session) bool {
	return n.redis != nil && !s.Dialled && portOf(s.LocalAddr) == n.redis.port
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

// redisID returns a server's ID as Redis Cluster clients expect it: 40 digits.
func redisID(id proto.NodeID) string {
	const digits = 40
	text := strings.ReplaceAll(id.String(), "-", "")
	return (text + strings.Repeat("0", digits))[:digits]
}

// redisClient is the host of a redisport.Conn, and the front of its session.
type redisClient struct {
	sh    *Shard
	s     *loop.Session
	st    *session.State
	conn  *redisserver.Conn
	frame []byte
	known bool // the connection's certificate has been checked
	soon  bool // listed in Shard.redis
}

func (sh *Shard) newRedisClient(s *loop.Session, st *session.State) {
	r := &redisClient{sh: sh, s: s, st: st}
	r.conn = redisserver.New(sh.node.redis.Server, r, redisIDs.Add(1), rand.Uint64())
	st.Front = r
}

func (r *redisClient) data(in []byte) (consumed, need int, err error) {
	if !r.known && r.sh.node.logins() {
		if err := r.sh.auth.Identify(r.s, r.st); err != nil {
			return 0, 0, err
		}
	}
	r.known = true
	return r.conn.Data(in)
}

// Reply implements session.Front.
func (r *redisClient) Reply(frame []byte) { r.conn.Reply(frame) }

func (r *redisClient) Out() []byte     { return r.s.Out() }
func (r *redisClient) SetOut(b []byte) { r.s.SetOut(b) }

// Send routes a request to this loop, another loop or another server.
func (r *redisClient) Send(c *redisserver.Call, g proto.GPID, address string) {
	sh := r.sh
	req := proto.Request{
		Framing: proto.FramingTHFT0, Code: c.Code, GPID: g, Hash: c.Hash, Seq: uint64(uint32(c.Seq)),
		TimeoutMS: int32(redisserver.RequestTimeout / time.Millisecond), Args: c.Args,
	}
	r.st.Received(&req)
	d := session.Dest{Ref: r.s.Ref(), Shard: sh.id, At: sh.turnStart()}
	if sh.node.logins() {
		d.Who = sh.auth.PrincipalOf(r.s, r.st, &req)
	}
	if address != sh.node.redis.Address {
		sh.relays.Ask(address, d, &req)
		return
	}
	owner := proto.Placement(g, len(sh.node.shards))
	if owner == sh.id {
		sh.noteRead(&req)
		sh.serve(d, &req)
		return
	}
	frame, mark := proto.AppendRequest(r.frame[:0], c.Code, g, c.Seq, req.TimeoutMS, c.Hash)
	r.frame = proto.FinishRequest(append(frame, c.Args...), mark)
	sh.stats.Forwarded++
	sh.forwards.Add(owner, &d, false, r.frame)
	if cap(r.frame) > maxKeptFrame {
		r.frame = nil
	}
}

// maxKeptFrame bounds the memory that a connection keeps.
const maxKeptFrame = 16 << 10

// keepRedisOrder delays a Redis command behind earlier ones that table throttling or a split has delayed,
// so that the commands of a connection stay in order.
func (p *partition) keepRedisOrder(req *proto.Request, v throttleVerdict, delayed bool) throttleVerdict {
	if req.Code != proto.CodeRedisWrite || v.After == 0 && (delayed || v.Err != proto.ErrOK) {
		return v
	}
	if now := p.shard.loop.Now(); v.After > 0 || p.heldUntil > now {
		p.heldUntil = max(now+int64(v.After), p.heldUntil+1)
		v.After = time.Duration(p.heldUntil - now)
	}
	return v
}

func (r *redisClient) Soon() {
	if !r.soon {
		r.soon = true
		r.sh.redis = append(r.sh.redis, r)
		r.sh.loop.Again()
	}
}

// resumeRedis resumes the connections that could not continue while a reply was being delivered.
func (sh *Shard) resumeRedis() {
	list := sh.redis
	sh.redis = nil
	for _, r := range list {
		r.soon = false
		r.conn.Resume()
	}
}

func (r *redisClient) After(d time.Duration, fn func()) { r.sh.loop.After(d, fn) }
func (r *redisClient) Now() int64                       { return r.sh.loop.Now() }
func (r *redisClient) Time() time.Time                  { return r.sh.node.clock.Now() }
func (r *redisClient) Hold()                            { r.s.Hold() }
func (r *redisClient) Release()                         { r.s.Release() }
func (r *redisClient) Close(why error)                  { r.s.Close(why) }
func (r *redisClient) Address() string                  { return r.s.RemoteAddr }

func (r *redisClient) Full() bool {
	return r.s.Congested() || r.st.Waits(r.s, r.sh.opts.Limits.MaxOutbound)
}

func (r *redisClient) NeedsLogin() bool {
	return r.sh.node.logins() && r.st.Who == nil && r.sh.node.guard.Mode() == access.Required
}

// MayMonitor reports whether the client may see the connections of other users.
func (r *redisClient) MayMonitor() bool {
	return r.sh.node.guard.May(r.st.Who, proto.NeedMetrics, access.Table{})
}

func (r *redisClient) User() string {
	if r.st.Who == nil {
		return ""
	}
	return r.st.Who.Name
}

var (
	errNoLogins          = errors.New("ERR AUTH called, but authentication is off in this cluster")
	errPlaintextPassword = errors.New("ERR a password is accepted only over TLS, or from this machine")
	errWrongPass         = errors.New("WRONGPASS invalid username-password pair or user is disabled")
	errLater             = errors.New("ERR too many attempts to log in, try again later")
)

// Login checks a password.
func (r *redisClient) Login(name, password string, done func(refused error)) {
	sh, door := r.sh, r.sh.opts.Login
	switch {
	case !sh.node.logins():
		done(errNoLogins)
		return
	case !auth.MaySendPassword(r.s):
		done(errPlaintextPassword)
		return
	}
	ref := r.s.Ref()
	sh.auth.CheckPassword(r.s, door.PasswordAttempt(r.s.RemoteAddr, name, password), func(who *access.Principal, refused error) {
		if sh.loop.Session(ref) == nil {
			return
		}
		switch {
		case errors.Is(refused, auth.ErrBusy):
			refused = errLater
		case refused != nil:
			refused = errWrongPass
		default:
			sh.auth.UntrackAnonymous(r.s, r.st)
			r.st.Who = who
		}
		done(refused)
	})
}

// Audit records a command that changes a whole table.
func (r *redisClient) Audit(command, table, outcome string) {
	r.sh.opts.Audit.Write(audit.Record{
		Who: r.st.Who, From: r.s.RemoteAddr, Action: command, Target: table, Outcome: outcome,
	})
}

// Nodes returns the live servers. It assumes that each has its Redis port at the same offset from
// node.listen as this one.
func (r *redisClient) Nodes() []redisserver.Node {
	sh := r.sh
	at := func(id proto.NodeID, a proto.HostPort) redisserver.Node {
		host := a.Host
		if ip := net.ParseIP(host); host == "localhost" || ip == nil && id == sh.node.id {
			host, _, _ = net.SplitHostPort(sh.node.redis.Address)
		}
		return redisserver.Node{ID: redisID(id), Host: host, Port: int(a.Port) + sh.node.redis.Apart}
	}
	nodes := []redisserver.Node{at(sh.node.id, sh.node.advertised)}
	for _, id := range sh.peers.Nodes() {
		if info, ok := sh.peers.Node(id); ok && info.Alive {
			nodes = append(nodes, at(id, info.Address))
		}
	}
	slices.SortFunc(nodes, func(a, b redisserver.Node) int { return strings.Compare(a.ID, b.ID) })
	return nodes
}

// isolatedConnectionAge is how long a Redis connection to an isolated server may stay open. It lets
// a health check read the reply to PING.
const isolatedConnectionAge = time.Second

var errIsolated = errors.New(readiness.Isolated.String())

// disconnectRedis closes a Redis connection to an isolated server, so that its client moves to
// another one. Native clients follow the routing table instead, and closing their connections would
// only turn refusals into unknown outcomes.
func disconnectRedis(s *loop.Session) {
	if st, ok := s.State.(*session.State); ok {
		if r, ok := st.Front.(*redisClient); ok && r.conn.Age() >= isolatedConnectionAge {
			s.Close(errIsolated)
		}
	}
}
