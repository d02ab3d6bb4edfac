package admin

import (
	"context"
	"errors"
	"slices"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

// maxElections is the number of leader changes that a command waits for.
const maxElections = 5

// queries are the remote commands that change nothing, whatever their arguments.
var queries = []string{
	"access.list", "backup.cluster", "backup.list", "job", "jobs", "meta.cluster_version", "meta.identity", "meta.problems",
	"node.list", "user.list",
}

// errDeposed is the result of a command whose leader stepped down before the command was committed.
var errDeposed error = failure{clientlib.ErrUnknownOutcome,
	proto.ErrTimeout.String() + ": the meta leader changed, and the command may or may not have been applied"}

// leaderCommand runs a remote command whose answer is JSON at the meta leader. If the leader changes
// meanwhile, it waits for the successor, unless the command may have been applied.
func (a Admin) leaderCommand(ctx context.Context, name string, args ...string) (*leaderAnswer, error) {
	for elections := 0; ; elections++ {
		leader, err := a.client.MetaLeader(ctx)
		if err != nil {
			return nil, err
		}
		answer, err := a.followRedirects(ctx, leader, name, args)
		again := errors.Is(err, clientlib.ErrRetriable)
		if errors.Is(err, clientlib.ErrUnknownOutcome) {
			again = slices.Contains(queries, name)
		}
		// A timeout of the client has used up the caller's time, even if ctx has no deadline.
		if !again || errors.Is(err, clientlib.ErrTimeout) || ctx.Err() != nil || elections == maxElections {
			return answer, err
		}
	}
}

// followRedirects sends a command to the presumed leader, and then to the other meta servers. A
// server that another names as the leader is asked next. It also continues after a lost answer, so
// a command can be applied twice.
func (a Admin) followRedirects(ctx context.Context, leader, name string, args []string) (*leaderAnswer, error) {
	addresses := append([]string{leader}, a.client.Metas()...)
	last := errNoLeader
	for hops := 0; len(addresses) > 0 && hops < maxMetasAsked; hops++ {
		address := addresses[0]
		addresses = addresses[1:]
		answer, err := a.metaCommand(ctx, address, name, args...)
		switch {
		case errors.Is(err, errGarbled):
			return nil, err
		case err != nil:
			if !errors.Is(last, clientlib.ErrUnknownOutcome) { // a later error must not hide a lost answer
				last = err
			}
			if errors.Is(err, clientlib.ErrUnknownOutcome) && ctx.Err() != nil {
				return nil, last
			}
			continue
		}
		switch answer.Error {
		case "ok":
			return answer, nil
		case proto.ErrForwardToOthers.String():
			if answer.Leader != "" {
				addresses = append([]string{answer.Leader}, addresses...)
			}
		case proto.ErrServiceNotActive.String(): // elected but not ready; a disabled feature adds a hint
		case proto.ErrTimeout.String():
			return nil, errDeposed
		default:
			return nil, refusal(answer.Error)
		}
	}
	return nil, last
}
