package admincmd

import (
	"cmp"
	"crypto/rand"
	"strings"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
)

// Ask passes a command's request ID to the core. This file has the receipts of the answers that the
// core does not decide.

// record stores a text under an ID, unless that has a receipt, and passes on the core's answer.
func (s *Commands) record(id proto.RequestID, text string, then func(*core.Reply)) {
	s.Request(&core.RecordRequest{Text: text}, server.Call{ID: id, Render: then})
}

// recordedText returns the text in the answer to record.
func recordedText(r *core.Reply) (text string, ok bool) {
	if resp, ok := r.Body.(*core.AdminResponse); ok && resp.Err == proto.ErrOK {
		return resp.Hint, true
	}
	return "", false
}

// refuse answers with a refusal that depends on the state, which an earlier attempt may have
// changed. That attempt's answer has precedence.
func (s *Commands) refuse(reply func(string), format string, args ...any) {
	s.record(s.id, server.Failure(format, args...), func(r *core.Reply) {
		text, _ := recordedText(r)
		reply(cmp.Or(text, s.format(r, JustDone)))
	})
}

// atMostOnce wraps a command whose effect is no journal command, and so cannot share an entry with
// its receipt. One receipt is stored before it runs, and another with its answer. If the leader
// fails between the two, a repeat has an unknown outcome.
func atMostOnce(run func(*Commands, []string, func(string))) func(*Commands, []string, func(string)) {
	return func(s *Commands, args []string, reply func(string)) {
		if s.id.IsZero() {
			run(s, args, reply)
			return
		}
		attempt, answerID := rand.Text(), s.id
		answerID.Random = -s.id.Random
		s.record(s.id, attempt, func(r *core.Reply) {
			first, ok := recordedText(r)
			switch {
			case !ok:
				reply(s.format(r, JustDone))
			case first == attempt:
				s.running[s.id] = []func(string){reply}
				run(s, args, func(text string) { s.finish(answerID, text) })
			case s.running[s.id] != nil:
				s.running[s.id] = append(s.running[s.id], reply)
			default:
				s.record(answerID, errUnknown, func(r *core.Reply) {
					text, _ := recordedText(r)
					reply(cmp.Or(text, s.format(r, JustDone)))
				})
			}
		})
	}
}

var errUnknown = server.Failure("%v", proto.ErrExpired)

// finish answers the attempts of a command that atMostOnce has run, even if the answer cannot be
// stored: the leader may have removed itself.
func (s *Commands) finish(answerID proto.RequestID, text string) {
	if strings.Contains(text, proto.ErrForwardToOthers.String()) { // the next leader would not run it
		text = errUnknown
	}
	s.record(answerID, text, func(*core.Reply) {
		for _, reply := range s.running[s.id] {
			reply(text)
		}
		delete(s.running, s.id)
	})
}
