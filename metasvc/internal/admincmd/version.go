package admincmd

import (
	"time"

	"pegasus/metasvc/core"
	"pegasus/metasvc/core/versiongate"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
)

var versionCommands = []command{
	asking("meta.cluster_version", seeing, "Show the cluster version", "",
		func(*Commands, []string) (any, error) { return &versiongate.StatusRequest{}, nil },
		func(r *core.AdminResponse) any { return map[string]any{"error": "ok", "cluster_version": r.Version} }),
	{"meta.finalize_upgrade", changing, "Raise the cluster version once every server supports it", "", (*Commands).cmdFinalize},
}

func (s *Commands) cmdFinalize(args []string, reply func(string)) {
	if len(args) > 0 {
		reply(server.Failure("%v", errArguments))
		return
	}
	s.surveyAndFinalize(s.Now().Mono, reply)
}

// surveyAndFinalize surveys the meta group first, whose members the core does not know.
func (s *Commands) surveyAndFinalize(since int64, reply func(string)) {
	j := s.Journal
	if j == nil {
		reply(server.Failure("%v", proto.ErrServiceNotActive))
		return
	}
	r := &versiongate.FinalizeRequest{Since: since}
	err := s.Surveys.Submit(func() {
		for _, m := range j.Survey(server.AnswerTimeout) {
			r.Metas = append(r.Metas, versiongate.Server{
				Address: m.ID, Reachable: m.Condition != journal.Unreachable, Newest: m.MaxClusterVersion,
			})
		}
		// It fails only when the loop has stopped; then no caller waits.
		_ = s.Loop.PostMust(func() { s.finalize(r, reply) })
	})
	if err != nil {
		reply(server.Failure("%v: too many pending requests", proto.ErrBusy))
	}
}

const finalizeRetry = 100 * time.Millisecond

// finalize starts over while heartbeats are missing, so that the survey is never old. That ends
// within the grace period, after which a silent server counts as down.
func (s *Commands) finalize(r *versiongate.FinalizeRequest, reply func(string)) {
	s.Request(r, server.Call{Render: func(answer *core.Reply) {
		if resp, ok := answer.Body.(*core.AdminResponse); ok && resp.Err == proto.ErrTryAgain {
			s.Loop.After(finalizeRetry, func() { s.surveyAndFinalize(r.Since, reply) })
			return
		}
		reply(s.format(answer, JustDone))
	}})
}
