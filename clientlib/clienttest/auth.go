package clienttest

import (
	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
)

// SetDoor makes d authenticate and authorize all connections opened from now on.
func (c *Cluster) SetDoor(d *login.Authenticator) { c.door.Store(d) }

// connAuth is the authentication state of one connection.
type connAuth struct {
	door   *login.Authenticator
	dialog login.Dialog
	who    *access.Principal
}

// user returns the authenticated name, or "".
func (v *connAuth) user() string {
	if v.who == nil {
		return ""
	}
	return v.who.Name
}

// authorize returns the reply to an authentication step or to a denied request, and nil for any other
// request.
func (v *connAuth) authorize(req *proto.Request, table string) ([]byte, Action) {
	if v.door == nil {
		return nil, Serve
	}
	if v.who != nil && !v.door.Rules().LoginValid(v.who) {
		v.who = nil
	}
	if req.Code != proto.CodeNegotiation {
		may := func(c proto.Code) bool { return v.door.May(v.who, c.Need(), access.Table{Name: table}) }
		if may(req.Code) && (!revealsData(req) || may(proto.CodeTransactionRead)) {
			return nil, Serve
		}
		return proto.AppendErrorReply(nil, req, proto.ErrACLDeny, 0), Serve
	}
	var q proto.NegotiationRequest
	if proto.UnmarshalArgs(req.Args, &q) != nil {
		return nil, Close
	}
	answer, who, err := v.door.Answer(&v.dialog, &q)
	if who != nil {
		v.who = who
	}
	out, mark := proto.AppendReply(nil, &proto.ReplyTo{Framing: req.Framing, Code: req.Code, Seq: req.Seq}, proto.ErrOK, 0)
	out = proto.AppendResult(out, answer)
	proto.FinishReply(out, mark)
	if err != nil {
		return out, Close
	}
	return out, Serve
}
