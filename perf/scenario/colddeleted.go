package scenario

import (
	"context"
	"fmt"
	"time"

	"pegasus/clientlib"
	"pegasus/perf"
)

// Tables that are used as queues have more tombstones than records, and range reads must skip them.

const deletedBatch = 1000 // records per multi_del; the same number is kept

// deletedFor is how many seconds the ranges are read for.
var deletedFor = 10

// deleted writes a hash key with half as many records as the table has, deletes all but the last
// ones, and reads what is left.
func (r *coldRun) deleted(ctx context.Context) error {
	client, err := r.cluster.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	t, err := client.OpenTable(ctx, benchTable)
	if err != nil {
		return err
	}
	rows := max(int(r.base.Work.Records)/2, 2*deletedBatch)
	hashKey := []byte("queue")
	sortKeys := make([][]byte, rows)
	bulk := t.NewBulkWriter(nil)
	for i := range sortKeys {
		sortKeys[i] = fmt.Appendf(nil, "%0*d", perf.SortKeyLen, i)
		if err := bulk.Set(ctx, hashKey, sortKeys[i], []byte("0123456789"), 0); err != nil {
			break // Close returns the error
		}
	}
	if err := bulk.Close(ctx); err != nil {
		return err
	}
	for at := 0; at < rows-deletedBatch; at += deletedBatch {
		if err := t.MultiDel(ctx, hashKey, sortKeys[at:min(at+deletedBatch, rows-deletedBatch)]); err != nil {
			return err
		}
	}
	if err := r.note("of %d records of a hash key all but %d were deleted; seconds later a range read takes, in ms:", rows, deletedBatch); err != nil {
		return err
	}
	out := &stream{w: r.t.w}
	if err := out.row("seconds", "multi_get", "sortkey_count", "  scan"); err != nil {
		return err
	}
	every := time.NewTicker(time.Second)
	defer every.Stop()
	for second := range deletedFor + 1 {
		row := []any{second}
		for _, read := range []func() (int, error){
			func() (int, error) {
				kvs, _, err := t.MultiGet(ctx, hashKey, nil)
				return len(kvs), err
			},
			func() (int, error) {
				n, err := t.SortKeyCount(ctx, hashKey)
				return int(n), err
			},
			func() (int, error) { return firstOf(ctx, t, hashKey) },
		} {
			began := time.Now()
			n, err := read()
			if err != nil {
				return err
			}
			if n == 0 {
				return fmt.Errorf("nothing is left of %d records", deletedBatch)
			}
			row = append(row, ms(time.Since(began)))
		}
		if err := out.row(row...); err != nil {
			return err
		}
		if second == deletedFor {
			break
		}
		select {
		case <-every.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// firstOf scans a hash key up to its first record.
func firstOf(ctx context.Context, t *clientlib.Table, hashKey []byte) (int, error) {
	s, err := t.GetScanner(ctx, hashKey, nil, nil, clientlib.NewScanOptions())
	if err != nil {
		return 0, err
	}
	defer func() { _ = s.Close() }()
	record, err := s.NextRecord(ctx)
	if err != nil || record == nil {
		return 0, err
	}
	return 1, nil
}
