package admincmd

import "pegasus/netcore/health/diagnose"

// diagnosticsCommand supplies this server's part of a support bundle.
var diagnosticsCommand = command{diagnose.Command, changing, diagnose.Help, diagnose.Usage, (*Commands).cmdDiagnostics}

func (s *Commands) cmdDiagnostics(args []string, reply func(string)) {
	err := s.Pages.Submit(func() {
		text := diagnose.Answer(args, func() []byte { return s.Watch.Metrics(nil, s.Watch.Figures(false), false).Body })
		// It fails only when the loop has stopped; then no caller waits.
		_ = s.Loop.PostMust(func() { reply(text) })
	})
	if err != nil {
		reply(diagnose.Failure(err))
	}
}
