package auth

import (
	"errors"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

var errLoginRefused = errors.New("login refused")

// Negotiate processes a step of a login.
func (a *Shard) Negotiate(d session.Dest, req *proto.Request) {
	c := session.Call{Dest: d, To: req.ReplyTo()}
	s := a.Loop.Session(d.Ref)
	if a.Guard == nil || s == nil {
		a.Replies.Answer(&c, &proto.NegotiationResponse{Status: proto.SASLAuthDisable})
		return
	}
	step := new(proto.NegotiationRequest)
	if err := proto.UnmarshalArgs(req.Args, step); err != nil {
		a.Replies.Fail(&c, proto.ErrInvalidParameters)
		return
	}
	step.Msg = append([]byte(nil), step.Msg...)
	st := s.State.(*session.State)
	if st.Dialog == nil {
		st.Dialog = new(login.Dialog)
	}
	dialog := st.Dialog
	if !login.CarriesCredential(step) {
		answer, who, err := a.Login.Answer(dialog, step)
		if err != nil {
			a.loginFailed(s.RemoteAddr, "", err)
		}
		a.answerStep(&c, answer, who, err)
		return
	}
	s.Hold()
	st.Proving = true
	var answer *proto.NegotiationResponse
	var who *access.Principal
	t := &attempt{Attempt: dialog.Attempt(s.RemoteAddr), blocks: dialog.Blocks()}
	t.check = func() (err error) {
		answer, who, err = a.Login.Answer(dialog, step)
		t.User = dialog.User()
		return err
	}
	t.done = func(refused error) { a.answerStep(&c, answer, who, refused) }
	a.authenticate(s, t)
}

// answerStep replies to a step. After a refusal it closes the connection.
func (a *Shard) answerStep(c *session.Call, answer *proto.NegotiationResponse, who *access.Principal, refused error) {
	if refused != nil {
		if answer == nil {
			answer = &proto.NegotiationResponse{}
		}
		answer.Status = proto.SASLAuthFail
	}
	a.Replies.Answer(c, answer)
	s := a.Loop.Session(c.Ref)
	if s == nil {
		return
	}
	st := s.State.(*session.State)
	switch {
	case refused != nil:
		s.Close(errLoginRefused)
		return
	case who != nil:
		a.UntrackAnonymous(s, st)
		st.Who, st.Dialog = who, nil
		st.Dialect = proto.DialectUnknown // another server continues in the peer protocol
	}
	if st.Proving {
		st.Proving = false
		s.Release()
	}
}
