package admin

import (
	"context"
	"errors"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// maxAttempts is how often a command is sent, each time to the leader of the moment.
const maxAttempts = 16

var (
	// errDeposed is the result of an attempt whose leader stepped down before it was committed.
	errDeposed error = failure{clientlib.ErrUnknownOutcome,
		proto.ErrTimeout.String() + ": the meta leader changed, and the command may or may not have been applied"}
	// errNoReceipt is the result of a repeat if the meta servers cannot tell the first result.
	errNoReceipt error = failure{clientlib.ErrUnknownOutcome,
		proto.ErrExpired.String() + ": the meta servers cannot tell whether the command was applied"}
)

// leaderQuery runs a remote command that changes nothing at the meta leader. Its answer is JSON.
func (a Admin) leaderQuery(ctx context.Context, name string, args ...string) (*leaderAnswer, error) {
	return a.askLeader(ctx, leaderRequest{command: proto.Command{Cmd: name, Arguments: args}, query: true})
}

// leaderCommand is leaderQuery for a change, which it executes at most once.
func (a Admin) leaderCommand(ctx context.Context, name string, args ...string) (*leaderAnswer, error) {
	id, err := a.client.NewRequestID(ctx)
	if err != nil {
		return nil, err
	}
	return a.askLeader(ctx, leaderRequest{command: proto.Command{Cmd: name, Arguments: args}, id: id})
}

type leaderRequest struct {
	command proto.Command
	id      proto.RequestID
	query   bool
}

// repeatable reports whether the request may be sent again after a lost answer.
func (r *leaderRequest) repeatable() bool { return r.query || !r.id.IsZero() }

// askLeader sends a request until a leader has answered it.
func (a Admin) askLeader(ctx context.Context, r leaderRequest) (answer *leaderAnswer, err error) {
	var doubt error // of the first attempt that may have been executed
	for range maxAttempts {
		var leader string
		if leader, err = a.client.MetaLeader(ctx); err != nil {
			break
		}
		if answer, err = a.attempt(ctx, leader, &r); err == nil {
			if answer.Error == "ok" {
				return answer, nil
			}
			err = refusal(answer.Error)
			if precedesReceipt(answer.Error) {
				break
			}
			return nil, err
		}
		again := errors.Is(err, clientlib.ErrRetriable)
		if errors.Is(err, clientlib.ErrUnknownOutcome) {
			again = r.repeatable() && !errors.Is(err, errNoReceipt)
			if doubt == nil && !r.query {
				doubt = err
			}
		}
		// A timeout of the client has used up the caller's time, even if ctx has no deadline.
		if !again || errors.Is(err, clientlib.ErrTimeout) || ctx.Err() != nil {
			break
		}
	}
	if doubt != nil && !errors.Is(err, clientlib.ErrUnknownOutcome) { // it must not hide a lost answer
		err = failure{doubt, doubt.Error() + "; then: " + err.Error()}
	}
	return nil, err
}

// precedesReceipt reports whether a refusal says nothing about an earlier attempt.
func precedesReceipt(text string) bool {
	return strings.HasPrefix(text, proto.ErrACLDeny.String()) || strings.HasPrefix(text, proto.ErrBusy.String())
}

// attempt sends a request to the presumed leader once.
func (a Admin) attempt(ctx context.Context, leader string, r *leaderRequest) (*leaderAnswer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if r.repeatable() {
		go a.cancelOnSuccessor(ctx, leader, cancel)
	}
	text, err := a.client.CommandWithID(ctx, leader, r.id, &r.command)
	answer, err := parseAnswer(leader, r.command.Cmd, text, err)
	if err != nil {
		return nil, err
	}
	switch answer.Error {
	// An elected leader may not be ready yet. A disabled feature adds a hint to that code.
	case proto.ErrForwardToOthers.String(), proto.ErrServiceNotActive.String():
		return nil, errNoLeader
	case proto.ErrTimeout.String():
		return nil, errDeposed
	case proto.ErrExpired.String():
		return nil, errNoReceipt
	}
	return answer, nil
}

// cancelOnSuccessor ends an attempt once another meta server leads. A time limit could not tell a
// silent leader from a slow command, such as one that waits for a backup provider.
func (a Admin) cancelOnSuccessor(ctx context.Context, leader string, cancel func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(route.MetaPatience):
		}
		if current, err := a.client.MetaLeader(ctx); err == nil && current != leader {
			cancel()
		}
	}
}
