package admin

import (
	"context"
	"errors"
	"strings"

	"pegasus/netcore/proto"
)

// VersionStatus has the cluster version, and the newest one that the meta leader supports.
type VersionStatus = proto.VersionStatus

// ClusterVersion asks the meta leader for the cluster version. The result is zero if the leader
// runs a release before 1.4.0.
func (a Admin) ClusterVersion(ctx context.Context) (VersionStatus, error) {
	answer, err := a.leaderQuery(ctx, "meta.cluster_version")
	switch {
	case isUnknownCommand(err):
		return VersionStatus{}, nil
	case err != nil:
		return VersionStatus{}, err
	}
	return answer.ClusterVersion, nil
}

// FinalizeUpgrade raises the cluster version to the newest one, after which the cluster cannot be
// downgraded. It is refused unless every server is running and supports that version. It does
// nothing if the cluster has that version already.
func (a Admin) FinalizeUpgrade(ctx context.Context) error {
	_, err := a.leaderCommand(ctx, "meta.finalize_upgrade")
	if isUnknownCommand(err) {
		return refusal("the meta leader runs a release before 1.4.0: upgrade all servers first")
	}
	return err
}

func isUnknownCommand(err error) bool {
	return errors.Is(err, errGarbled) && strings.Contains(err.Error(), "unknown command")
}
