package datacmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// keySource is the part of a table that a command has selected, read as Redis keys and native
// records. The hash keys of a table with a layout mean nothing to its users, so there the filter on
// hash keys applies to the names of the Redis keys.
type keySource struct {
	table    *clientlib.Table
	request  sweep.Request
	parts    []int // These are the indexes of the selected partitions.
	parallel int   // It bounds the concurrent partitions; 0 or less means sweep.Parallel.
}

// splitsKeys reports whether a filter may pass only some records of a key.
func (s *keySource) splitsKeys() bool {
	return s.request.SortKey.Match != sweep.Any || s.request.Value.Match != sweep.Any
}

// eachPartition runs f for the partitions in parallel, until the first error.
func (s *keySource) eachPartition(ctx context.Context, f func(ctx context.Context, part int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(cmp.Or(max(s.parallel, 0), sweep.Parallel))
	for _, part := range s.parts {
		group.Go(func() error {
			if err := f(ctx, part); err != nil {
				return fmt.Errorf("partition %d: %w", part, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// describeRedisContent returns the reason to treat the selection as Redis keys. It is empty if the
// table has no layout and the selection has no Redis key of several records.
func (s *keySource) describeRedisContent(c *cli.Call) (string, error) {
	if layout := s.table.RedisLayout(); layout != "" {
		return fmt.Sprintf("table %s has %s=%s", s.table.Name(), proto.EnvRedisLayout, layout), nil
	}
	heads := sweep.Request{Batch: 1, Filters: sweep.Filters{
		HashKey: s.request.HashKey, SortKey: sweep.Filter{Match: sweep.Postfix, Pattern: []byte(keystore.HeadSuffix)},
	}}
	found := make(chan []byte, 1)
	ctx, cancel := context.WithCancel(c.Ctx)
	defer cancel()
	err := sweep.Table(ctx, s.table, heads, s.parts, s.parallel, func(_ int, rows []*clientlib.Record) error {
		if name, ok := wholekey.CollectionOf(rows[0]); ok {
			select {
			case found <- name:
			default:
			}
			cancel()
		}
		return nil
	}, func(int) {})
	if len(found) > 0 {
		return fmt.Sprintf("table %s has Redis keys of several records, such as %.100q", s.table.Name(), <-found), nil
	}
	return "", err
}

// refuseCollections fails if options that act on single records could tear a Redis key.
func (s *keySource) refuseCollections(c *cli.Call, options string) error {
	content, err := s.describeRedisContent(c)
	if content != "" {
		return cli.Usagef("%s, which %s would tear: select keys with the filter on hash keys, or pass --raw to act on records", content, options)
	}
	return err
}

// newScan prepares the scan of the selection. Scripts are part of it only if there is no filter.
func (s *keySource) newScan(ctx context.Context) (*wholekey.Scan, error) {
	r, byName := &s.request, s.table.RedisLayout() != ""
	o := r.Options()
	if byName {
		o.HashKeyFilter = clientlib.Filter{}
	}
	scan, err := wholekey.NewScan(ctx, s.table, o)
	if err != nil || r.Unfiltered() && !r.NoValue {
		return scan, err
	}
	scan.Accept = func(record *clientlib.Record) bool {
		role, name, _ := keystore.RoleOf(record.HashKey, record.SortKey)
		if !byName {
			name = record.HashKey
		}
		accept := role != keystore.RoleScript && r.HashKey.Keeps(name) && r.SortKey.Keeps(record.SortKey) && r.Value.Keeps(record.Value)
		if r.NoValue {
			record.Value = nil
		}
		return accept
	}
	return scan, nil
}

// isVisibleToRedis reports whether a key is stored under the hash key at which the table's Redis
// clients look for it.
func isVisibleToRedis(t *clientlib.Table, k *wholekey.Key) bool {
	return bytes.Equal(k.HashKey, keystore.LayoutNamed(t.RedisLayout()).HashKey(k.Name))
}

// recordBatch collects records, and passes them to write when it has size of them or is flushed.
type recordBatch struct {
	size  int
	write func([]*clientlib.Record) error
	rows  []*clientlib.Record
}

func (b *recordBatch) add(r *clientlib.Record) error {
	if b.rows = append(b.rows, r); len(b.rows) < b.size {
		return nil
	}
	return b.flush()
}

func (b *recordBatch) flush() error {
	rows := b.rows
	b.rows = nil
	if len(rows) == 0 {
		return nil
	}
	return b.write(rows)
}
