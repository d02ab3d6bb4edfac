package main

import (
	"fmt"
	"net"
	"time"

	"pegasus/conf"
	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/shard"
	"pegasus/shard/internal/storage/datadir"
)

func windowOf(c *conf.Replica) consensus.Limits {
	return consensus.Limits{Mutations: c.Limits.PrepareWindowCount, Bytes: int(c.Limits.PrepareWindowBytes), Largest: engine.MaxMutationLen}
}

// logOptions also checks what the log alone knows about its sizes.
func logOptions(c *conf.Replica) (mutlog.Options, error) {
	sync, err := mutlog.ParseSyncMode(c.Log.Sync)
	if err != nil {
		return mutlog.Options{}, err
	}
	o := mutlog.Options{
		Sync:        sync,
		SegmentSize: int64(c.Log.SegmentSize),
		TotalSize:   max(int64(c.Log.MaxTotalSize)/int64(c.Node.Shards), 3*int64(c.Log.SegmentSize)),
		MaxPending:  int(c.Log.MaxPending),
		MaxRecord:   min(windowOf(c).Bytes, int(c.Log.MaxPending)/2),
		MaxLarge:    engine.MaxMutationLen,
	}
	// Every segment reserves room for a list of the partitions, so small segments hold fewer.
	o.MaxPartitions = 1 << 16
	for o.MaxPartitions > 1<<12 && o.Validate() != nil {
		o.MaxPartitions /= 2
	}
	if err := o.Validate(); err != nil {
		return o, fmt.Errorf("log.segment_size %v, log.max_pending %v: %w", c.Log.SegmentSize, c.Log.MaxPending, err)
	}
	return o, nil
}

// mostReply is what the records of one reply come to at most. A reply that is larger than its
// client accepts ends the connection, and every call on it. Clients of this project accept 64 MiB
// unless they are told otherwise; the Apache Pegasus clients for Go, Java and Python accept 2 GiB.
const mostReply = 64<<20 - 64<<10

// options turns the configuration file's words into the node's.
func options(c *conf.Replica) (shard.Options, error) {
	log, err := logOptions(c)
	if err != nil {
		return shard.Options{}, err
	}
	shards, window := c.Node.Shards, windowOf(c)
	timing := consensus.DefaultTiming()
	timing.Beacon = time.Duration(c.Replication.BeaconInterval)
	timing.Lease, timing.Grace = time.Duration(c.Replication.Lease), time.Duration(c.Replication.Grace)
	transfers := c.Replication.TransferListen
	if transfers == "" {
		host, _, err := net.SplitHostPort(c.Node.Listen)
		if err != nil {
			return shard.Options{}, err
		}
		transfers = net.JoinHostPort(host, "0")
	}
	var dirs []datadir.Spec
	for _, d := range c.Dirs() {
		dirs = append(dirs, datadir.Spec{Tag: d.Tag, Path: d.Path})
	}
	keys, err := masters(&c.Encryption)
	if err != nil {
		return shard.Options{}, err
	}
	clock := new(timesource.Source)
	backup, err := openBackups(c, clock)
	if err != nil {
		return shard.Options{}, err
	}
	key, err := keyFrom("encryption.backup_key", c.Encryption.BackupKey, "")
	if err != nil {
		return shard.Options{}, err
	}
	keyID := ""
	if key != nil {
		keyID = key.String()
	}
	return shard.Options{
		ClusterName:  c.ClusterName,
		Agreed:       c.Agreed(keyID),
		TimeSource:   clock,
		Listen:       c.Node.Listen,
		Advertise:    c.Node.Advertise,
		DataDirs:     dirs,
		ScrubPeriod:  time.Duration(c.Scrub.Period),
		ScrubRate:    int64(c.Scrub.Rate),
		KeepErrors:   time.Duration(c.Node.KeepErrors),
		KeepGarbage:  time.Duration(c.Node.KeepGarbage),
		LogDir:       c.Log.Dir,
		NormalPolicy: c.Node.Scheduling == "normal",
		MinFree:      int64(c.Limits.MinFreeDisk),
		Shards:       shards,
		ShardPort:    c.Node.ShardPortBase,
		Metas:        c.Metas,
		Zone:         c.Node.Zone,
		Limits: shard.Limits{
			MaxFrame:      int(c.Limits.MaxFrame),
			MaxWrite:      int(c.Limits.MaxWrite),
			MaxRedisWrite: int(c.Limits.MaxRedisWrite),
			MaxSessions:   max(1, c.Limits.MaxSessions/shards),
			MaxInbound:    int(c.Limits.MaxInbound),
			MaxOutbound:   int(c.Limits.MaxOutbound),
			MaxMemory:     int(c.Limits.MaxMemory),
			MaxReceipts:   int(c.Limits.MaxReceipts),
			MaxReplies:    int(c.Limits.MaxReplies),
			MaxScanners:   c.Limits.MaxScanContexts,
			ScannerExpiry: time.Duration(c.Requests.ScanContextExpiry),
			ScanShare:     c.Requests.ScanShare,
		},
		Reads: rrdb.Limits{
			MultiGetMaxIterCount: c.Requests.MultiGetMaxIterationCount,
			MultiGetMaxIterBytes: int(c.Requests.MultiGetMaxIterationSize),
			ScanMaxIter:          c.Requests.ScanMaxIteration,
			MaxReplyBytes:        min(int(c.Limits.MaxOutbound)/2, mostReply),
			ScanMaxBytes:         rrdb.DefaultLimits.ScanMaxBytes,
			IterationTime:        time.Duration(c.Requests.IterationTime),
		},
		Log:       log,
		SlowAfter: time.Duration(c.Requests.SlowThreshold),
		Throttled: conf.CPUThrottling(),

		Window: window,
		Timing: timing,

		Masters: keys,
		Encrypt: c.Encryption.AtRest == "on",

		TransferListen: transfers,
		TransferRate:   int64(c.Replication.TransferRate),
		Backup:         backup,
		Redis:          redisOptions(&c.Redis),
		Store:          rocks.Options{WriteBufferBytes: uint64(c.Store.WriteBuffer)},
		Shared: rocks.SharedOptions{
			BlockCacheBytes:  uint64(c.Store.BlockCache),
			MemtableBytes:    uint64(c.Store.WriteBufferTotal),
			IOBytesPerSecond: int64(c.Store.CompactionRateLimit),
			Reclaim:          true,
			FlushThreads:     max(1, c.Store.MaxBackgroundJobs/4),
			CompactThreads:   max(1, c.Store.MaxBackgroundJobs-c.Store.MaxBackgroundJobs/4),
		},
		Rows:           uint64(c.Store.RowCache),
		BeaconInterval: time.Duration(c.MetaLink.BeaconInterval),
		AckTimeout:     time.Duration(c.MetaLink.AckTimeout),
		DialTimeout:    time.Duration(c.MetaLink.DialTimeout),
	}, nil
}

func redisOptions(r *conf.Redis) shard.Redis {
	o := shard.Redis{Listen: r.Listen, Tables: r.Tables, Flush: r.Flush == "yes", Indexes: r.Indexes(), SentinelNames: r.SentinelNames}
	o.Advertise, o.SentinelListen, o.SentinelAdvertise = r.Advertise, r.SentinelListen, r.SentinelAdvertise
	o.Layout.Level, o.Layout.LatField, o.Layout.LngField = r.GeoLevel, r.GeoLatitude, r.GeoLongitude
	return o
}
