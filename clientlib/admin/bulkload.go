package admin

import (
	"context"

	"pegasus/netcore/proto"
)

// StartBulkLoad starts a bulk load into a table.
func (a Admin) StartBulkLoad(ctx context.Context, r *proto.StartBulkLoadRequest) error {
	_, err := meta[proto.StartBulkLoadResponse](ctx, a, proto.CodeCMStartBulkLoad, r)
	return err
}

// ControlBulkLoad pauses, resumes or cancels a bulk load.
func (a Admin) ControlBulkLoad(ctx context.Context, table string, t proto.BulkLoadControlType) error {
	_, err := meta[proto.ControlBulkLoadResponse](ctx, a, proto.CodeCMControlBulkLoad,
		&proto.ControlBulkLoadRequest{AppName: table, Type: t})
	return err
}

// BulkLoadStatus returns the progress of a table's bulk load, or the result of the last one. For a
// failed load it returns both the response and the load's error.
func (a Admin) BulkLoadStatus(ctx context.Context, table string) (*proto.QueryBulkLoadResponse, error) {
	return meta[proto.QueryBulkLoadResponse](ctx, a, proto.CodeCMQueryBulkLoadStatus, &proto.QueryBulkLoadRequest{AppName: table})
}

// ClearBulkLoad clears the stored result of a table's last bulk load.
func (a Admin) ClearBulkLoad(ctx context.Context, table string) (hint string, err error) {
	resp, err := meta[proto.ClearBulkLoadStateResponse](ctx, a, proto.CodeCMClearBulkLoad, &proto.ClearBulkLoadStateRequest{AppName: table})
	return resp.HintMsg, err
}
