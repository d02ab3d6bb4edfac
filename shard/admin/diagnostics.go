package admin

import (
	"slices"
	"strings"

	"pegasus/netcore/health/diagnose"
	"pegasus/shard/internal/request/session"
)

// diagnosticsCommand supplies this server's part of a support bundle.
var diagnosticsCommand = Command{control, diagnose.Help, diagnose.Usage, (*Server).diagnostics}

func (s *Server) diagnostics(home Loop, c *session.Call, args []string) {
	call, args := *c, slices.Clone(args)
	for i := range args {
		args[i] = strings.Clone(args[i]) // the request's buffer is reused
	}
	err := s.Pages.Submit(func() {
		text := diagnose.Answer(args, func() []byte { return s.prometheus(false).Body })
		home.Post(func() { answerText(home, &call, text) })
	})
	if err != nil {
		answerText(home, c, diagnose.Failure(err))
	}
}
