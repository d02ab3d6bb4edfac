package scenario

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/perf"
)

// benchTable is the table of scenarios. It has eight partitions with a member on every server.
const benchTable = "bench"

// cluster is a cluster that has benchTable. change, unless nil, alters how it is made. Loads go to
// its first table.
func (s *session) cluster(name string, change func(*onebox.Options)) contender {
	return func() []*target {
		o := onebox.Options{
			Dir: s.tempDir(), Bin: s.bin, FreePorts: true, DieWithParent: true, Debug: true, Shards: s.shards, Steady: s.steady, Progress: s.stderr,
			Replicas: s.servers, Tables: []onebox.Table{{Name: benchTable, Partitions: 8, Replicas: s.servers}},
			// The default is more than a test machine may have left.
			ReplicaExtra: "[limits]\nmin_free_disk = \"64MiB\"\n" + s.replicaExtra,
		}
		if change != nil {
			change(&o)
		}
		cluster, err := onebox.Up(s.ctx, o)
		if err != nil {
			s.check(err)
			return nil
		}
		s.onStop(func() error {
			defer cluster.Release()
			return cluster.Stop()
		})
		t := &target{name: name, config: s.config, cluster: cluster}
		c := &t.config
		c.Metas, c.Table = cluster.Metas(), o.Tables[0].Name
		if o.TLS || o.Logins {
			c.Driver = &perf.Pegasus{Metas: c.Metas, Table: c.Table, Admit: cluster.AsAdministrator}
		}
		c.Processes, err = perf.ProcessesOf(cluster.Dir)
		s.check(err)
		for _, table := range o.Tables {
			s.awaitHealthy(t, table.Name, table.Replicas)
		}
		return []*target{t}
	}
}

// givenCluster is the cluster of --metas, or else one with the tables of pegasus-onebox.
func (s *session) givenCluster() contender {
	return func() []*target {
		if !s.ownCluster {
			return []*target{{name: "cluster", config: s.config}}
		}
		targets := s.cluster("cluster", func(c *onebox.Options) { c.Tables = onebox.DefaultTables })()
		for _, t := range targets {
			t.config.Table, t.config.Processes = s.config.Table, append(t.config.Processes, s.config.Processes...)
		}
		return targets
	}
}

// partitioned returns a cluster for each number of partitions. With the memtables of a small
// machine, 1,024 partitions would be near the limit of their total, and one put in 200 would flush.
func (s *session) partitioned(counts []int) (list []contender) {
	for _, n := range counts {
		list = append(list, s.cluster(strconv.Itoa(n), func(c *onebox.Options) {
			c.Tables[0].Partitions = n
			c.ReplicaExtra += store("16MiB", "1GiB") + "block_cache = \"256MiB\"\nmax_background_jobs = 2\n"
		}))
	}
	return list
}

// floor is three C programs that only carry, log, sync and acknowledge requests.
func (s *session) floor(name string, o perf.FloorGroupOptions) (*target, error) {
	o.Dir, o.ValueSize = s.tempDir(), s.config.Work.ValueSize
	group, err := perf.StartFloorGroup(s.ctx, o)
	if err != nil {
		return nil, err
	}
	s.onStop(group.Close)
	t := &target{name: name, config: s.config}
	t.config.Metas, t.config.Processes = group.Metas(), group.Processes()
	return t, nil
}

// redisServer is a Redis or Kvrocks. The error is an exec.ErrNotFound if it is not installed.
func (s *session) redisServer(name string, start func(context.Context, string) (*perf.RedisServer, error)) (*target, error) {
	server, err := start(s.ctx, s.tempDir())
	if err != nil {
		return nil, err
	}
	s.onStop(server.Close)
	s.footnote(server.Version(s.ctx))
	t := &target{name: name, config: s.config, redis: server.Target()}
	t.config.Driver, t.config.Processes = server.Driver(), t.redis.Processes
	return t, nil
}

// store begins the table [store] of a replica server's configuration.
func store(memtable, allMemtables string) string {
	return fmt.Sprintf("\n[store]\nwrite_buffer = %q\nwrite_buffer_total = %q\n", memtable, allMemtables)
}

// caches continues it with a block cache, and a row cache of an eighth of that, as by default.
func caches(block conf.Size) string {
	return fmt.Sprintf("block_cache = \"%v\"\nrow_cache = \"%v\"\n", block, block/8)
}

// smallMemtables makes stores flush and compact within seconds.
func smallMemtables(block conf.Size) string {
	return store("1MiB", "128MiB") + "max_background_jobs = 2\n" + caches(block)
}

func (o *options) cacheOr(fallback conf.Size) conf.Size { return cmp.Or(o.blockCache, fallback) }

// watchReplicasOnly removes the meta servers from the watched processes.
func watchReplicasOnly(t *target) {
	t.config.Processes = slices.DeleteFunc(t.config.Processes, func(p perf.Process) bool {
		return !strings.HasPrefix(p.Name, onebox.Replica.String())
	})
}

// patience bounds the copy of a node's data, and a compaction.
const patience = 30 * time.Minute

// withClient calls f with a client of the target, which is closed afterwards.
func (s *session) withClient(t *target, f func(context.Context, *clientlib.Client) error) {
	dial := func() (*clientlib.Client, error) { return clientlib.Dial(clientlib.Options{Metas: t.config.Metas}) }
	if t.cluster != nil {
		dial = t.cluster.Client
	}
	client, err := dial()
	if err == nil {
		defer client.Close()
		ctx, cancel := context.WithTimeout(s.ctx, patience)
		defer cancel()
		err = f(ctx, client)
	}
	s.check(err)
}

// withTable calls f with the table of the target.
func (s *session) withTable(t *target, f func(*clientlib.Table) error) {
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		table, err := client.OpenTable(ctx, t.config.Table)
		if err != nil {
			return err
		}
		return f(table)
	})
}

// awaitHealthy waits until every partition of a table has all its members.
func (s *session) awaitHealthy(t *target, table string, members int) {
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		return client.WaitHealthy(ctx, table, members)
	})
}

// compact moves all records of the target's table into files of the last level.
func (s *session) compact(t *target) {
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		a := admin.New(client)
		if err := a.StartManualCompact(ctx, t.config.Table, admin.CompactSpec{Bottommost: true}); err != nil {
			return err
		}
		return s.retry(ctx, func() error {
			done, err := a.ManualCompactProgress(ctx, t.config.Table)
			if err == nil && done < 100 {
				err = fmt.Errorf("the table is not compacted in time, only %d %%", done)
			}
			return err
		})
	})
}

// retry calls try until it succeeds or ctx ends.
func (s *session) retry(ctx context.Context, try func() error) (err error) {
	for s.sleep(200 * time.Millisecond) {
		if err = try(); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}
