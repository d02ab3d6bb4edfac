package admin

import (
	"context"

	"pegasus/netcore/proto"
)

// Split starts doubling a table's partition count; partitions is the new count.
func (a Admin) Split(ctx context.Context, table string, partitions int32) error {
	_, err := meta[proto.StartPartitionSplitResponse](ctx, a, proto.CodeCMStartPartitionSplit,
		&proto.StartPartitionSplitRequest{AppName: table, NewPartitionCount: partitions})
	return err
}

// SplitTowards is like Split, for one step of a series that ends at the count final. It fails if
// the cluster lacks the capacity for that count.
func (a Admin) SplitTowards(ctx context.Context, table string, partitions, final int32) error {
	_, err := meta[proto.StartPartitionSplitResponse](ctx, a, proto.CodeCMStartPartitionSplit,
		&proto.StartPartitionSplitRequest{AppName: table, NewPartitionCount: partitions, FinalPartitionCount: &final})
	return err
}

// ControlSplit pauses or resumes the split of one parent partition (-1 for all), or cancels the
// split. before is the partition count before the split, and is needed only to cancel.
func (a Admin) ControlSplit(ctx context.Context, table string, t proto.SplitControlType, parent, before int32) error {
	_, err := meta[proto.ControlSplitResponse](ctx, a, proto.CodeCMControlPartitionSplit,
		&proto.ControlSplitRequest{AppName: table, ControlType: t, ParentPidx: parent, OldPartitionCount: &before})
	return err
}

// SplitStatus returns the parents that are not split yet, by index, and how many partitions the
// table will have. The error is proto.ErrInvalidState when it is not being split.
func (a Admin) SplitStatus(ctx context.Context, table string) (partitions int32, parents map[int32]proto.SplitStatus, err error) {
	resp, err := meta[proto.QuerySplitResponse](ctx, a, proto.CodeCMQueryPartitionSplit, &proto.QuerySplitRequest{AppName: table})
	return resp.NewPartitionCount, resp.Status, err
}
