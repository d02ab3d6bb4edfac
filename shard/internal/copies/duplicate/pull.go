package duplicate

import (
	"context"
	"fmt"
	"strings"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// Master is the remote table that a new local table is initially copied from. The other cluster
// then sends later writes itself. Apache Pegasus starts duplications this way.
type Master struct {
	Metas []string
	Table string
}

// MasterOf returns the table in another cluster that a new table is to copy. Apache Pegasus sets
// these envs when it starts to duplicate a non-empty table.
func MasterOf(app *proto.AppInfo) *Master {
	metas, table := app.Envs["duplication.master_metas"], app.Envs["duplication.master_app_name"]
	if metas == "" || app.Envs["duplication.master_cluster"] == "" {
		return nil
	}
	if table == "" {
		table = app.AppName
	}
	return &Master{Metas: strings.Split(metas, ","), Table: table}
}

// scanBatch is how many records are asked for at a time.
const scanBatch = 1000

// Pull passes the records of a partition of the master to write, in batches. Their timestamps are
// unknown, so any write that the master sends later wins. Concurrent writes are safe, because the
// master sends them afterwards.
func (r *Remotes) Pull(ctx context.Context, m *Master, g proto.GPID, partitions int32, write func(batch []byte) error) error {
	t, err := r.OpenTable(ctx, m.Metas, m.Table)
	if err != nil {
		return err
	}
	if t.Partitions() != int(partitions) {
		return fmt.Errorf("table %q has %d partitions there and %d here", m.Table, t.Partitions(), partitions)
	}
	id := t.ID()
	var b engine.BatchBuilder
	last, first := []byte{0, 0}, true // the scan restarts after this key if its context is lost
	for context := proto.ScanNone; context != proto.ScanCompleted; {
		code, args := proto.CodeScan, proto.AppendScanArgs(nil, context)
		if context == proto.ScanNone {
			req := proto.GetScannerRequest{
				Start: last, StartInclusive: first, Stop: []byte{0xff, 0xff}, BatchSize: scanBatch, ReturnExpire: proto.BoolTrue, FullScan: proto.BoolTrue,
				Stored: proto.BoolTrue,
			}
			code, args = proto.CodeGetScanner, req.AppendArgs(nil)
		}
		result, err := t.ExecOn(ctx, id, code, uint64(g.Part), args)
		if err != nil {
			if ctx.Err() == nil && code == proto.CodeScan {
				context = proto.ScanNone
				continue
			}
			return err
		}
		var resp proto.ScanResponse
		if err := resp.DecodeResult(result); err != nil {
			return err
		}
		switch {
		case resp.Error == proto.StorageNotFound && code == proto.CodeScan: // the context has expired there
			context = proto.ScanNone
			continue
		case resp.Error != proto.StorageOK && resp.Error != proto.StorageIncomplete:
			return fmt.Errorf("reading partition %d of %q ends with status %d", g.Part, m.Table, resp.Error)
		}
		b.Reset()
		rows := resp.KVs.Reader()
		for range resp.KVs.N {
			kv := rows.KeyValue()
			if !rrdb.IsReservedKey(kv.Key) {
				b.Put(kv.Key, uint32(kv.Expire), 0, kv.Value)
			}
			last, first = append(last[:0], kv.Key...), false
		}
		if b.Count() > 0 {
			if err := write(b.Bytes()); err != nil {
				return err
			}
		}
		if context = resp.Context; context == proto.ScanNone {
			return nil // the partition is empty
		}
	}
	return nil
}
