package admin

import (
	"context"

	"pegasus/netcore/proto"
)

// Health is the problem list of a cluster, with the states that follow from it.
type Health = proto.Health

// Health asks the meta leader for the problem list. Meta servers that do not compute one, such as
// those of Apache Pegasus, cause clientlib.ErrRefused or proto.ErrHandlerNotFound.
func (a Admin) Health(ctx context.Context) (*Health, error) {
	return a.health(ctx)
}

// QuickHealth is Health without a new poll of the other meta servers, which takes seconds if one is
// unreachable. The entries about them may be five seconds old.
func (a Admin) QuickHealth(ctx context.Context) (*Health, error) {
	return a.health(ctx, "no-poll")
}

func (a Admin) health(ctx context.Context, args ...string) (*Health, error) {
	answer, err := a.leaderQuery(ctx, "meta.problems", args...)
	if err != nil {
		return nil, err
	}
	return &answer.Health, nil
}

// HealthAt asks one meta server for the problem list. It works while there is no leader, and lists
// the problems of the meta group then. A follower of a leader refuses.
func (a Admin) HealthAt(ctx context.Context, address string) (*Health, error) {
	answer, err := a.metaCommand(ctx, address, "meta.problems")
	switch {
	case err != nil:
		return nil, err
	case answer.Error != "ok":
		return nil, refusal(answer.Error)
	}
	return &answer.Health, nil
}
