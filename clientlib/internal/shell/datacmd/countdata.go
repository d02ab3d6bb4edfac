package datacmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/netcore/proto"
)

// countFlags are the options of count_data beyond those of all whole-table commands.
type countFlags struct {
	precise, distinct, sizes bool
	top                      int
	runSeconds               int64
}

func CountDataCommand(s *cli.Shell) *cobra.Command {
	var w WholeFlags
	var k countFlags
	cmd := s.Command(cli.GroupWhole, "count_data", "count the records of a table; an estimate unless --precise is given",
		func(c *cli.Call, _ []string) error {
			needsRows := k.distinct || k.sizes || k.top > 0 || wantsRedis(c)
			filtered := w.Hash.kind != "" || w.Sort.kind != "" || w.Value.kind != ""
			if !k.precise && !needsRows && !filtered {
				return estimate(c, w.Partition)
			}
			return countData(c, &w, &k, needsRows)
		})
	f := cmd.Flags()
	f.BoolVarP(&k.precise, "precise", "c", false, "count exactly, by reading the whole table")
	f.BoolVarP(&k.distinct, "diff_hash_key", "d", false, "count hash keys too")
	f.BoolVarP(&k.sizes, "stat_size", "a", false, "show the sizes of keys and values")
	f.IntVarP(&k.top, "top_count", "n", 0, "show this many of the largest records")
	f.Int64VarP(&k.runSeconds, "run_seconds", "r", 0, "stop after this many seconds, 0 for no limit")
	redisFlag(cmd, "count Redis keys too")
	w.batchFlag(cmd)
	w.Add(cmd)
	return cmd
}

// estimate adds up what the stores of the primaries think they hold.
func estimate(c *cli.Call, partition int) error {
	if c.Table == "" {
		return cli.UsageError{Err: cli.ErrNoTable}
	}
	counts, err := Estimates(c)
	if cli.MissingTableName(err) != "" {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w; use --precise to count by reading", err)
	}
	var d report.Doc
	t := d.Table("partitions", "pidx", "estimated_count")
	total := int64(0)
	for i, n := range counts {
		if partition >= 0 && partition != i {
			continue
		}
		total += n
		t.Row(i, n)
	}
	d.Fields("summary").Set("estimated_count", total)
	return c.Print(&d)
}

// Estimates are the numbers of records that the stores of the primaries of the table in use think they hold, by partition.
func Estimates(c *cli.Call) ([]int64, error) {
	var cfg *proto.QueryCfgResponse
	err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
		cfg, err = a.Client().QueryConfig(ctx, c.Table)
		return err
	})
	if err != nil {
		return nil, err
	}
	held := map[string]*clustercmd.Holdings{}
	clustercmd.Tally(held, cfg)
	r, err := clustercmd.ReadTwice(c, cli.SortedKeys(held), []string{"rdb_estimated_keys"}, false, 0)
	if err != nil {
		return nil, err
	}
	byPart := r.Sum(func(address string, e *clustercmd.Entity) string {
		app, part, ok := clustercmd.TableOf(e)
		if !ok {
			return ""
		}
		for i := range cfg.Partitions {
			p := &cfg.Partitions[i]
			if p.PID.String() == app+"."+part && clustercmd.PrimaryOf(p) == address {
				return part
			}
		}
		return ""
	})
	counts := make([]int64, len(cfg.Partitions))
	for i := range counts {
		counts[i] = int64(byPart[fmt.Sprint(i)]["rdb_estimated_keys"][1])
	}
	return counts, nil
}

// large is a record among the largest.
type large struct {
	size          int
	hash, sort    string
	keyLen, value int
}

// tallyRows is what a count finds out about one partition.
type tallyRows struct {
	rows, hashKeys int64
	lastHash       string
	hash, sort     sizeStat
	value, row     sizeStat
	top            []large
	redis          keyCounter
}

// sizeStat are the sizes of one part of records.
type sizeStat struct{ sum, max int64 }

func (s *sizeStat) add(n int) {
	s.sum += int64(n)
	s.max = max(s.max, int64(n))
}

func (s *sizeStat) merge(o sizeStat) {
	s.sum += o.sum
	s.max = max(s.max, o.max)
}

func (y *tallyRows) take(c *cli.Call, rows []*clientlib.Record, k *countFlags) {
	for i, r := range rows {
		// Records of one hash key are neighbours.
		if string(r.HashKey) != y.lastHash || y.rows == 0 && i == 0 {
			y.hashKeys++
			y.lastHash = string(r.HashKey)
		}
		size := len(r.HashKey) + len(r.SortKey) + len(r.Value)
		y.hash.add(len(r.HashKey))
		y.sort.add(len(r.SortKey))
		y.value.add(len(r.Value))
		y.row.add(size)
		if k.top > 0 && (len(y.top) < k.top || size > y.top[len(y.top)-1].size) {
			y.top = append(y.top, large{size, c.Shown(cli.HashKey, r.HashKey), c.Shown(cli.SortKey, r.SortKey), len(r.HashKey) + len(r.SortKey), len(r.Value)})
			slices.SortStableFunc(y.top, func(a, b large) int { return b.size - a.size })
			y.top = y.top[:min(len(y.top), k.top)]
		}
	}
}

// maxTop bounds --top_count, of which each partition keeps as many.
const maxTop = 10000

func countData(c *cli.Call, w *WholeFlags, k *countFlags, needsRows bool) error {
	if k.top > maxTop {
		return cli.Usagef("top_count %d: want at most %d", k.top, maxTop)
	}
	t, r, parts, release, err := w.begin(c)
	if err != nil {
		return err
	}
	defer release()
	r.NoValue, r.WholeStrings = !k.sizes && k.top == 0 && !wantsRedis(c), true
	ctx := c.Ctx
	if k.runSeconds > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(k.runSeconds)*time.Second)
		defer cancel()
	}
	var mu sync.Mutex // for complete; each partition's tally has one writer
	found := make([]tallyRows, t.Partitions())
	complete := make([]bool, t.Partitions())
	bar := Bar(c, "counting", parts, &r, false)
	done := func(part int) {
		mu.Lock()
		complete[part] = true
		mu.Unlock()
		bar.Part()
	}
	if !needsRows && r.Countable() {
		err = sweep.Count(ctx, t, r, parts, w.Parallel, func(part, n int) {
			found[part].rows += int64(n)
			bar.Items(n)
		}, done)
	} else {
		err = sweep.Table(ctx, t, r, parts, w.Parallel, func(part int, rows []*clientlib.Record) error {
			found[part].take(c, rows, k)
			if wantsRedis(c) {
				found[part].redis.take(t.RedisLayout(), rows)
			}
			found[part].rows += int64(len(rows))
			bar.Items(len(rows))
			return nil
		}, done)
	}
	bar.Stop()
	if errors.Is(err, context.DeadlineExceeded) && k.runSeconds > 0 && c.Ctx.Err() == nil {
		err = nil // the time that was asked for is over
	}
	return errors.Join(printCount(c, parts, found, complete, k, bar.Elapsed()), err)
}

func printCount(c *cli.Call, parts []int, found []tallyRows, complete []bool, k *countFlags, took time.Duration) error {
	var d report.Doc
	heads := []string{"pidx", "count"}
	if k.distinct {
		heads = append(heads, "hash_keys")
	}
	heads = append(heads, "complete")
	t := d.Table("partitions", heads...)
	var sum tallyRows
	whole := true
	for _, p := range parts {
		f := &found[p]
		row := []any{p, f.rows}
		if k.distinct {
			row = append(row, f.hashKeys)
		}
		t.Row(append(row, complete[p])...)
		whole = whole && complete[p]
		sum.rows += f.rows
		sum.hashKeys += f.hashKeys
		sum.redis.keys += f.redis.keys
		sum.hash.merge(f.hash)
		sum.sort.merge(f.sort)
		sum.value.merge(f.value)
		sum.row.merge(f.row)
		sum.top = append(sum.top, f.top...)
	}
	s := d.Fields("summary").Set("count", sum.rows)
	if k.distinct {
		s.Set("hash_key_count", sum.hashKeys)
	}
	if wantsRedis(c) {
		s.Set("redis_key_count", sum.redis.keys)
	}
	s.Set("complete", whole).Set("seconds", took.Seconds())
	if k.sizes {
		sizes := d.Table("sizes", "part", "total_bytes", "average", "max")
		for _, x := range []struct {
			name string
			stat sizeStat
		}{{"hash_key", sum.hash}, {"sort_key", sum.sort}, {"value", sum.value}, {"record", sum.row}} {
			sizes.Row(x.name, x.stat.sum, float64(x.stat.sum)/float64(max(sum.rows, 1)), x.stat.max)
		}
	}
	if k.top > 0 {
		slices.SortStableFunc(sum.top, func(a, b large) int { return b.size - a.size })
		top := d.Table("largest", "hash_key", "sort_key", "key_bytes", "value_bytes")
		for _, l := range sum.top[:min(len(sum.top), k.top)] {
			top.Row(l.hash, l.sort, l.keyLen, l.value)
		}
	}
	return c.Print(&d)
}
