package duplicate

import (
	"context"
	"errors"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// Forward sends the records of a DUPLICATE to the partitions that own them. Apache Pegasus routes a
// request by one of its keys, which is wrong for the others unless its partition count is a
// multiple of this table's. metas are this cluster's meta servers, and id is the table ID.
func (r *Remotes) Forward(ctx context.Context, metas []string, table string, id int32, args []byte) error {
	t, err := r.OpenTable(ctx, metas, table)
	if err != nil {
		return err
	}
	var o outbox
	o.begin(t.Partitions(), false)
	records := rrdb.ReadIncomings(args)
	for records.Next() {
		rec := records.Record()
		o.add(rec.Key, &engine.Value{Timetag: rec.Timetag, Expire: uint32(rec.Expire), User: rec.Value}, 0)
	}
	if err := records.Err(); err != nil {
		return err
	}
	o.table = id
	return o.send(ctx, t)
}

// QueryRouting queries this cluster's meta servers for a table's routing. A missing table is
// reported in the response, not as an error.
func (r *Remotes) QueryRouting(ctx context.Context, metas []string, table string) (*proto.QueryCfgResponse, error) {
	c, err := r.client(metas)
	if err != nil {
		return nil, err
	}
	resp, err := c.QueryConfig(ctx, table)
	var refused *clientlib.ServerError
	if errors.As(err, &refused) {
		return &proto.QueryCfgResponse{Err: refused.Code}, nil
	}
	return resp, err
}
