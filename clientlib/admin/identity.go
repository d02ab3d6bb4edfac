package admin

import (
	"context"
	"strconv"

	"pegasus/netcore/proto"
)

// Identity has the UUIDs of a cluster and its tables, and the servers and replicas that do not
// match them.
type Identity = proto.ClusterIdentity

// Identity asks the meta leader for the identity of the cluster. A UUID is zero until it has been
// assigned; all are zero if the meta servers run a release without UUIDs.
func (a Admin) Identity(ctx context.Context) (Identity, error) {
	answer, err := a.leaderQuery(ctx, "meta.identity")
	switch {
	case isUnknownCommand(err):
		return Identity{}, nil
	case err != nil:
		return Identity{}, err
	}
	return answer.Identity, nil
}

// DiscardUnknownTable gives up the replicas of a table that Identity reports as unknown. They are
// then discarded like those of an expired table.
func (a Admin) DiscardUnknownTable(ctx context.Context, appID int32) error {
	_, err := a.leaderCommand(ctx, "meta.discard_unknown_table", strconv.Itoa(int(appID)))
	return err
}
