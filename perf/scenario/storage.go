package scenario

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os/exec"
	"time"

	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/perf"
)

// The storage scenario writes compressible values through the Redis protocol, overwrites them and
// reads them. It reports disk space, bytes written and CPU time for each copy of the data. The
// stores run one after the other, so that the disk has to hold only one.

const (
	storageCache = 256 * conf.MiB
	storageConns = 8
	// Each connection has storageBytes in flight, in 1 to storageDepth commands.
	storageBytes, storageDepth = 256 << 10, 32
	// storageReadShare divides the number of records to give the number of reads.
	storageReadShare = 10
	// defaultSettle exceeds the time after which a store without writes flushes and compacts.
	defaultSettle = 90 * time.Second
	// settleChecks is how often the files are listed during --settle.
	settleChecks = 20

	filesHead, writtenHead, cpuHead = "files/data", "written/byte", "CPU s/GiB"
)

// kvrocksVariants are the settings of Kvrocks that are measured. Its default is no compression.
var kvrocksVariants = []struct {
	name string
	args []string
}{
	{"Kvrocks, default", nil},
	{"Kvrocks, zstd", []string{"--rocksdb.compression", "zstd"}},
	{"Kvrocks, blobs with zstd", []string{"--rocksdb.compression", "zstd", "--rocksdb.enable_blob_files", "yes", "--rocksdb.min_blob_size", "512"}},
}

// storageRun is one store with one size of values.
type storageRun struct {
	*session
	work   perf.Workload
	dir    string // holds the files of all copies
	copies int
}

func storageStages(s *session) (stages []stage) {
	for _, kib := range s.counts {
		work := s.config.Work
		work.ValueSize, work.Documents = kib<<10, true
		work.Records = max(uint64(s.sizeMiB)<<10/uint64(kib), 1)
		pegasus := &storageRun{session: s, work: work, copies: s.servers}
		stages = append(stages, pegasus.stage("Pegasus", pegasus.startPegasus))
		for _, v := range kvrocksVariants {
			kvrocks := &storageRun{session: s, work: work, copies: 1}
			stages = append(stages, kvrocks.stage(v.name, func() []*target { return kvrocks.startKvrocks(v.args) }))
		}
	}
	return stages
}

func (r *storageRun) startPegasus() []*target {
	targets := r.cluster("", func(c *onebox.Options) {
		// The table replaces the small memtables of a local cluster with the defaults of a server.
		c.Redis, c.ReplicaExtra = true, c.ReplicaExtra+"\n[store]\n"+caches(storageCache)
	})()
	for _, t := range targets {
		watchReplicasOnly(t)
		if ports, err := t.cluster.Redis(); r.check(err) {
			r.dir, t.config.Driver = t.cluster.Dir, &perf.Redis{Address: ports[0]}
		}
	}
	return targets
}

func (r *storageRun) startKvrocks(args []string) []*target {
	t, err := r.redisServer("", func(ctx context.Context, dir string) (*perf.RedisServer, error) {
		r.dir = dir
		// By default it keeps up to 16 GiB of old logs for replicas.
		return perf.StartKvrocks(ctx, dir, append([]string{
			"--rocksdb.block_cache_size", fmt.Sprint(int64(storageCache / conf.MiB)), "--rocksdb.wal_ttl_seconds", "0", "--rocksdb.wal_size_limit_mb", "0",
		}, args...)...)
	})
	if errors.Is(err, exec.ErrNotFound) {
		r.footnote("not measured: " + err.Error())
	} else if r.check(err) {
		return []*target{t}
	}
	return nil
}

// stage has a load for each phase. All have the store's name, so that --only selects them together.
func (r *storageRun) stage(store string, start contender) stage {
	st := stage{contenders: []contender{start}}
	for i, phase := range []struct {
		name  string
		kind  perf.Kind
		order perf.Distribution
		ops   uint64
	}{
		{"load", perf.Put, perf.Scattered, r.work.Records},
		{"overwrite", perf.Put, perf.Uniform, r.work.Records},
		{"read", perf.Get, perf.Uniform, max(r.work.Records/storageReadShare, 1)},
	} {
		st.loads = append(st.loads, load{
			name: fmt.Sprintf("%v, %s", conf.Size(r.work.ValueSize), store),
			set: func(c *perf.Config) {
				c.Work, c.Warmup, c.Duration, c.Ops = r.work, 0, 0, int64(phase.ops)
				c.Work.Mix, c.Work.Distribution = perf.Mix{phase.kind: 1}, phase.order
				c.Conns, c.Depth = storageConns, min(max(storageBytes/r.work.ValueSize, 1), storageDepth)
				c.Seed += uint64(i * c.Conns * c.Depth) // each lane has a seed of its own
			},
			measure: func(_ *target, c perf.Config) *sample {
				m := r.phase(c)
				m.note = phase.name
				return m
			},
		})
	}
	return st
}

// phase runs a load. The cost of writes includes the flushes and compactions that follow them, and
// is divided among the copies.
func (r *storageRun) phase(c perf.Config) *sample {
	writes := c.Work.Mix[perf.Put] > 0
	driver := &perf.Retrying{Driver: c.Driver} // Pegasus refuses writes while flushes lag
	c.Driver = driver
	var m *sample
	var files int64
	used, err := perf.Observe(c.Processes, func() error {
		m = r.perform(c)
		if writes {
			files = r.settledFiles()
		}
		return nil
	})
	if !r.check(err) {
		return &sample{}
	}
	var cpu, written float64
	for _, p := range used.Processes {
		cpu, written = cpu+p.CPU.Total().Seconds(), written+float64(p.Written)
	}
	record := float64(r.work.KeySize + r.work.ValueSize)
	moved := float64(m.Ops) * record
	if writes {
		moved *= float64(r.copies)
		m.extra[filesHead] = float64(files) / (float64(r.work.Records) * record * float64(r.copies))
		m.extra[writtenHead] = written / moved
	}
	m.extra["retries"] = float64(driver.Retries.Load())
	m.extra[cpuHead] = cpu / (moved / float64(conf.GiB))
	return m
}

// settledFiles waits until no store file has changed for --settle, and returns their total size.
func (r *storageRun) settledFiles() (total int64) {
	defer r.limit(patience+r.settle, ": flushes and compactions do not end")()
	var last map[string]int64
	for since := time.Now(); r.sleep(r.settle / settleChecks); {
		files := map[string]int64{}
		for _, pattern := range []string{"*.sst", "*.blob"} {
			r.check(perf.EachFile(r.dir, pattern, func(path string, info fs.FileInfo) error {
				files[path] = info.Size()
				return nil
			}))
		}
		if !maps.Equal(files, last) {
			last, since = files, time.Now()
		} else if time.Since(since) >= r.settle {
			break
		}
	}
	for _, size := range last {
		total += size
	}
	return total
}
