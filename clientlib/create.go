package clientlib

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"pegasus/netcore/proto"
)

// The meta servers' limits for a table.
const (
	maxPartitionCount = 1 << 16
	maxTableName      = 1 << 10
)

// CreateTable asks the meta leader for a table and returns its app id. The table can be used when
// WaitHealthy returns.
func (c *Client) CreateTable(ctx context.Context, spec TableSpec) (appID int32, err error) {
	if spec.Name == "" { // the servers would accept an empty name
		return 0, &OpError{Op: opName(proto.CodeCMCreateApp), Partition: -1, Class: ErrRefused, Cause: argument("the table has no name")}
	}
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	defaulted := spec.Replicas == 0
	if err := c.completeSpec(ctx, &spec); err != nil {
		return 0, err
	}
	req := proto.CreateAppRequest{AppName: spec.Name, Options: proto.CreateAppOptions{
		PartitionCount: spec.Partitions, ReplicaCount: spec.Replicas, SuccessIfExist: spec.IfMissing,
		AppType: "pegasus", IsStateful: true, Envs: spec.Envs,
	}}
	if len(spec.Envs) > 0 {
		check := true
		req.CheckEnvs = &check
	}
	if spec.AtomicIdempotent {
		req.Options.AtomicIdempotent = &spec.AtomicIdempotent
	}
	var resp proto.CreateAppResponse
	err = c.ask(ctx, &question{
		code: proto.CodeCMCreateApp, table: spec.Name, request: &req, response: &resp,
		verdict: func() (proto.ErrCode, *string) { return resp.Err, resp.Hint },
	})
	var answer *ServerError
	if errors.As(err, &answer) && answer.Hint == "" {
		explained := *answer
		if explained.Hint = c.whyNotCreated(ctx, &spec, defaulted, answer.Code); explained.Hint != "" {
			return resp.AppID, &explained
		}
	}
	return resp.AppID, err
}

// The defaults of TableSpec.
const (
	defaultPartitions = 4
	defaultReplicas   = 3
)

// completeSpec fills in the numbers that the caller has left out.
func (c *Client) completeSpec(ctx context.Context, spec *TableSpec) error {
	if spec.IfMissing && (spec.Partitions == 0 || spec.Replicas == 0) {
		// On an error, assume that the table is missing; the creation reports any other cause.
		if existing, err := c.QueryConfig(ctx, spec.Name); err == nil {
			spec.Partitions = cmp.Or(spec.Partitions, existing.PartitionCount)
			spec.Replicas = cmp.Or(spec.Replicas, existing.Partitions[0].MaxReplicaCount)
		}
	}
	if spec.Partitions == 0 {
		spec.Partitions = defaultPartitions
		if spec.Envs[proto.EnvRedisLayout] == proto.LayoutSingle {
			spec.Partitions = 1
		}
	}
	if spec.Replicas != 0 {
		return nil
	}
	var err error
	if spec.Replicas, err = c.defaultReplicaCount(ctx); errors.Is(err, proto.ErrACLDeny) {
		spec.Replicas, err = defaultReplicas, nil
	}
	return err
}

// localClusterName is the cluster_name of the development clusters of pegasus-onebox.
const localClusterName = "onebox"

// defaultReplicaCount is lower than defaultReplicas only in a small development cluster. Any other
// cluster with few servers may still be starting, and must not get a table with fewer copies.
func (c *Client) defaultReplicaCount(ctx context.Context) (int32, error) {
	// Dead servers count, so that an outage cannot lower the replication of a new table.
	nodes, err := c.ListNodes(ctx, proto.NodeInvalid)
	if err != nil || len(nodes) == 0 || len(nodes) >= defaultReplicas {
		return defaultReplicas, err
	}
	var info proto.ClusterInfoResponse
	err = c.ask(ctx, &question{
		code: proto.CodeCMClusterInfo, request: &proto.ClusterInfoRequest{}, response: &info,
		verdict: func() (proto.ErrCode, *string) { return info.Err, nil },
	})
	i := slices.Index(info.Keys, "cluster_name")
	if err != nil || i < 0 || i >= len(info.Values) || info.Values[i] != localClusterName {
		return defaultReplicas, err
	}
	return int32(len(nodes)), nil
}

// whyNotCreated diagnoses a failed creation for which the server returned only an error code.
func (c *Client) whyNotCreated(ctx context.Context, spec *TableSpec, defaulted bool, code proto.ErrCode) string {
	switch {
	case code == proto.ErrAppExist:
		return fmt.Sprintf("table %q exists", spec.Name)
	case code == proto.ErrStateFreezed:
		return c.whyFrozen(ctx, spec)
	case code != proto.ErrInvalidParameters:
		return ""
	case spec.Partitions < 1 || spec.Partitions > maxPartitionCount:
		return fmt.Sprintf("%d partitions: want 1 to %d", spec.Partitions, maxPartitionCount)
	case spec.Replicas < 1:
		return fmt.Sprintf("%d replicas: want at least 1, usually 3", spec.Replicas)
	}
	// If the tables cannot be listed, fall back to the generic reason.
	tables, _ := c.ListTables(ctx, proto.AppAvailable)
	for i := range tables {
		if t := &tables[i]; t.AppName == spec.Name {
			return fmt.Sprintf("table %q exists and differs: it has %d partitions, %d replicas and %d environment variables", t.AppName,
				t.PartitionCount, t.MaxReplicaCount, len(t.Envs))
		}
	}
	if len(spec.Name) > maxTableName {
		return fmt.Sprintf("the name has %d bytes: want at most %d", len(spec.Name), maxTableName)
	}
	if nodes, err := c.ListNodes(ctx, proto.NodeAlive); err == nil && len(nodes) < int(spec.Replicas) {
		return tooFewServers(spec, defaulted, len(nodes))
	}
	return fmt.Sprintf("%d replicas: want a number between cluster.min_replica_count and cluster.max_replica_count of the meta servers", spec.Replicas)
}

func tooFewServers(spec *TableSpec, defaulted bool, alive int) string {
	hint := fmt.Sprintf("%d replicas: only %d replica servers are alive", spec.Replicas, alive)
	if defaulted {
		hint += "; start the others, or give a lower replica count explicitly"
	}
	return hint
}

// whyFrozen returns "" if an operator has set the function level. The meta leader also freezes the
// cluster by itself while too few servers are alive.
func (c *Client) whyFrozen(ctx context.Context, spec *TableSpec) string {
	nodes, err := c.ListNodes(ctx, proto.NodeInvalid)
	if err != nil {
		return ""
	}
	all := len(nodes)
	alive := len(slices.DeleteFunc(nodes, func(n proto.NodeInfo) bool { return n.Status != proto.NodeAlive }))
	switch {
	case all == 0:
		return "no replica server has joined the cluster: start the replica servers, or see their logs"
	case alive < int(spec.Replicas):
		return tooFewServers(spec, false, alive) + "; start the others"
	}
	var level proto.MetaControlResponse
	err = c.ask(ctx, &question{
		code: proto.CodeCMControlMeta, request: &proto.MetaControlRequest{Level: proto.LevelInvalid}, response: &level,
		verdict: func() (proto.ErrCode, *string) { return level.Err, nil },
	})
	if err == nil && level.OldLevel <= proto.LevelFreezed || err != nil && alive == all {
		return ""
	}
	return fmt.Sprintf("%d of %d replica servers are alive, fewer than cluster.live_percentage or cluster.min_live_nodes "+
		"of the meta servers requires; start more", alive, all)
}
