package auth

import (
	"errors"
	"strings"

	"pegasus/netcore/access"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/loop"
	"pegasus/shard/internal/request/session"
)

var errAuthorization = errors.New("the Authorization header is malformed, or its token is no longer valid")

// Unauthorized returns the response that asks an HTTP client for a password.
func Unauthorized(why string) httpfront.Response {
	return httpfront.Response{Status: 401, Authenticate: `Basic realm="pegasus", charset="UTF-8"`, Body: []byte(why + "\n")}
}

// AuthenticateHTTP finds the principal of an HTTP request. Its Authorization header has a user and
// a password, or a token that a meta server's console issued; without one, the connection's
// certificate counts. Either accept or refuse is called, unless the connection closes first. The
// principal is nil for an anonymous client.
func (a *Shard) AuthenticateHTTP(s *loop.Session, authorization string, accept func(*loop.Session, *access.Principal), refuse func(httpfront.Response)) {
	if authorization == "" {
		accept(s, s.State.(*session.State).Who)
		return
	}
	if !MaySendPassword(s) && !strings.HasPrefix(authorization, "Bearer ") {
		refuse(httpfront.Text(403, "a password is accepted only over TLS, or from this machine: use https://\n"))
		return
	}
	who, known := a.Login.Recall(authorization)
	switch {
	case !known:
	case who == nil:
		a.loginFailed(s.RemoteAddr, "", errAuthorization)
		refuse(Unauthorized(errAuthorization.Error()))
		return
	default:
		accept(s, who)
		return
	}
	ref, attempt := s.Ref(), a.Login.BasicAttempt(s.RemoteAddr, authorization)
	if who := attempt.Remembered(); who != nil {
		accept(s, who)
		return
	}
	a.CheckPassword(s, attempt, func(who *access.Principal, refused error) {
		s := a.Loop.Session(ref)
		switch {
		case s == nil:
		case errors.Is(refused, ErrBusy):
			refuse(httpfront.Text(429, refused.Error()+"\n"))
		case refused != nil:
			refuse(Unauthorized(refused.Error()))
		default:
			accept(s, who)
		}
	})
}
