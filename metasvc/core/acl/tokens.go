package acl

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// LogoutRequest ends a console login, which is identified by its expiry in Unix seconds.
type LogoutRequest struct {
	User   string
	Expiry int64
}

// RotateTokenKeyRequest replaces the key that signs sessions and tokens with a new random one.
type RotateTokenKeyRequest struct{ Key []byte }

// Logout returns the command for a LogoutRequest, or none if the login has ended.
func (c *Controller) Logout(now control.Now, r *LogoutRequest) (state.Body, state.Result) {
	if c.State().Access().LoggedOut(r.User, r.Expiry) {
		return nil, state.Result{}
	}
	// A logout that is forgotten on a wrong time would revive its login once the clocks are right.
	var expired int64
	if now.Settled(c.opt.DeletionDelay) {
		expired = now.Unix
	}
	return state.Logout(r.User, r.Expiry, expired), state.Result{}
}

// RotateTokenKey validates a RotateTokenKeyRequest.
func (c *Controller) RotateTokenKey(now control.Now, r *RotateTokenKeyRequest) (state.Body, state.Result) {
	if len(c.State().Access().Tokens) == 0 {
		return control.Refuse(proto.ErrInvalidState, "the cluster has no token key: logins are off")
	}
	return state.RotateTokenKey(r.Key, now.Unix), state.Result{}
}
