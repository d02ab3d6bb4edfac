package admincmd

import (
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
)

// cmdProblems answers with a list that was computed after the request arrived.
func (s *Commands) cmdProblems(args []string, reply func(string)) {
	a := &s.Watch.Assessor
	poll := len(args) == 0 || args[0] != "no-poll" // a poll waits for meta servers that are unreachable
	err := s.Surveys.Submit(func() {
		if v, ok := a.View(); ok && v.Responsible() && poll {
			a.Poll(v)
		}
		text := ""
		if h := a.List(true); h != nil {
			text = server.Pretty(map[string]any{"error": "ok", "health": h})
		}
		// It fails only when the loop has stopped; then no caller waits.
		_ = s.Loop.PostMust(func() {
			if text == "" {
				text = server.Pretty(map[string]string{"error": proto.ErrForwardToOthers.String(), "leader": s.LeaderAddress()})
			}
			reply(text)
		})
	})
	if err != nil {
		reply(server.Failure("%v: too many pending requests", proto.ErrBusy))
	}
}
