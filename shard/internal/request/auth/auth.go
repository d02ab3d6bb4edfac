// Package auth authenticates the connections of a replica server, by certificate, by login or by
// HTTP header, and caches the users and grants on disk. The mechanisms are those of netcore/login.
//
// Credentials are checked off the loop, and the connection is not read meanwhile. The package also
// authorizes requests and audits denials (authorize.go). It does not know where a partition is.
package auth

import (
	"errors"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"pegasus/engine/redis"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/lane"
	"pegasus/netcore/login"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/tlsconn"
	"pegasus/shard/internal/request/session"
)

// Loop is the event loop that owns the connections. Only Post may be called from other goroutines.
type Loop interface {
	Now() int64
	After(d time.Duration, fn func())
	Post(fn func())
	Session(ref loop.Ref) *loop.Session
	EachSession(fn func(*loop.Session))
}

// Shard authenticates the connections of one loop. Its methods run on that loop.
type Shard struct {
	ID      proto.ShardID
	Other   func(proto.ShardID) *Shard // returns that of any loop
	Loop    Loop
	Replies *session.Replies
	Login   *login.Authenticator
	Guard   *access.Guard // nil if authentication is off
	TLS     *tlsconn.Server
	Audit   *audit.Log
	Flush   bool       // redis.flush
	Checks  *lane.Lane // from NewLane; shared by all loops
	Logger  *zap.Logger

	anonymous uint64
	audited   map[repeatable]int64 // loop time at which each record was last written
	redis     redis.Inspector
}

// Anonymous returns the number of open connections that are in use without a login.
func (a *Shard) Anonymous() uint64 { return a.anonymous }

// Identify checks a connection's certificate at its first message, and admits other servers.
func (a *Shard) Identify(s *loop.Session, st *session.State) (err error) {
	if st.Who == nil {
		st.Who = a.Login.CertificatePrincipal(s.Certificate(), a.TLS.Identify)
	}
	if st.Dialect == proto.DialectPeer {
		if st.Visit, err = a.Login.Admit(s.RemoteAddr, st.Who); st.Visit != (login.UnauthenticatedPeer{}) {
			a.anonymous++
		}
	}
	return err
}

// MayBeMember reports whether a connection passes the checks that logins and TLS apply to servers.
func (a *Shard) MayBeMember(s *loop.Session, st *session.State) bool {
	return a.TLS.Member(s.Certified()) && (st.Who != nil && st.Who.Member || a.Guard.May(st.Who, proto.NeedMember, access.Table{}))
}

// MaxPreLoginFrame is the frame limit in bytes before a required login. An incomplete frame holds
// memory.
const MaxPreLoginFrame = 64 << 10

// MaxFrame returns the longest frame that a connection may send, given the configured limit.
func (a *Shard) MaxFrame(st *session.State, limit int) int {
	if st.Who == nil && a.Guard.Mode() == access.Required {
		return min(MaxPreLoginFrame, limit)
	}
	return limit
}

// PrincipalOf returns the principal of a request, which another server may have relayed for a
// client.
func (a *Shard) PrincipalOf(s *loop.Session, st *session.State, req *proto.Request) *access.Principal {
	who := st.Who
	if who == nil && req.Code != proto.CodeNegotiation {
		a.TrackAnonymous(s, st)
	}
	if req.Relayed && who != nil && !who.Member && who.How == "certificate" {
		// A server that was not recognized during the handshake must connect again.
		s.Close(login.ErrNoMember)
		return who
	}
	if !req.Relayed || who == nil || !who.Member {
		return who
	}
	switch name := string(req.User); name {
	case "":
		return nil
	case login.MemberName:
		return who
	default:
		return a.Login.RelayedPrincipal(name)
	}
}

// TrackAnonymous counts, once, a connection that sends requests without a login.
func (a *Shard) TrackAnonymous(s *loop.Session, st *session.State) {
	if !st.Unnamed {
		st.Unnamed = true
		a.anonymous++
		a.Login.AddUnauthenticated(s.RemoteAddr)
	}
}

// UntrackAnonymous undoes TrackAnonymous, after a login or when the connection closes.
func (a *Shard) UntrackAnonymous(s *loop.Session, st *session.State) {
	if st.Unnamed {
		st.Unnamed = false
		a.anonymous--
		a.Login.RemoveUnauthenticated(s.RemoteAddr)
	}
}

// Closed updates the counters for a closed connection.
func (a *Shard) Closed(s *loop.Session) {
	st, ok := s.State.(*session.State)
	if !ok {
		return
	}
	a.UntrackAnonymous(s, st)
	if st.Visit != (login.UnauthenticatedPeer{}) {
		a.anonymous--
		st.Visit.End()
	}
}

var errRevoked = errors.New("the user was removed, or has another password")

// CloseRevoked closes the connections of users who were removed or whose password has changed.
func (a *Shard) CloseRevoked() {
	rules := a.Guard.Rules()
	a.Loop.EachSession(func(s *loop.Session) {
		if st, ok := s.State.(*session.State); ok && !rules.LoginValid(st.Who) {
			s.Close(errRevoked)
		}
	})
}

// MaySendPassword reports whether a connection uses TLS or comes from this machine.
func MaySendPassword(s *loop.Session) bool {
	if s.Secure() {
		return true
	}
	from, err := netip.ParseAddrPort(s.RemoteAddr)
	return err == nil && from.Addr().Unmap().IsLoopback()
}
