package duplicate

import (
	"errors"
	"fmt"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

// refusal is an error that persists until an operator acts.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// explained rewrites an error from another cluster for this cluster's operators, who see it in
// `query_dup`.
func explained(err error, d *proto.TableDuplication, own uint8) error {
	var op *clientlib.OpError
	switch {
	case !errors.As(err, &op) || err != error(op):
		return err
	case errors.Is(err, clientlib.ErrNoTable):
		return refusal{fmt.Errorf("cluster %s has no table %s: create it there, or remove the duplication and add it again", d.Cluster, d.Table)}
	case errors.Is(err, proto.ErrOperationDisabled):
		return refusal{fmt.Errorf("cluster %s refuses the writes: `ls_clusters` there must show another ID than that of this cluster, %d, and the one that it is known with, %d; "+
			"the logs of its servers say more", d.Cluster, own, d.ClusterID)}
	case errors.Is(err, proto.ErrACLDeny):
		return refusal{errNoGrant(d)}
	case errors.Is(err, proto.ErrBusy):
		return fmt.Errorf("cluster %s is overloaded, or the clock of this one is ahead of its clock: %w", d.Cluster, op.Cause)
	}
	return fmt.Errorf("cluster %s: %w", d.Cluster, op.Cause)
}

func errNoGrant(d *proto.TableDuplication) error {
	return fmt.Errorf("cluster %s denies access to table %s: run `grant cluster:NAME read,write,create %s` there, with the cluster_name of this cluster; "+
		"its audit log shows the principal that was refused", d.Cluster, d.Table, d.Table)
}
