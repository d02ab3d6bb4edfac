package conf

import (
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/conf/internal/machine"
)

// Replica is the configuration of a replica server. pegasus-replica.toml explains every key.
type Replica struct {
	ClusterName string      `toml:"cluster_name" allow:"name"`
	Metas       []string    `toml:"metas" allow:"address"`
	Node        ReplicaNode `toml:"node"`
	Log         ShardLog    `toml:"log"`
	Store       Store       `toml:"store"`
	Limits      Limits      `toml:"limits"`
	Requests    Requests    `toml:"requests"`
	MetaLink    MetaLink    `toml:"meta_link"`
	Replication Replication `toml:"replication"`
	Scrub       Scrub       `toml:"scrub"`
	Redis       Redis       `toml:"redis"`
	Backup      Backup      `toml:"backup"`
	Security    Security    `toml:"security"`
	Login       Login       `toml:"login"`
	Encryption  Encryption  `toml:"encryption"`
	Logging     Logging     `toml:"logging"`
	Debug       Debug       `toml:"debug"`
}

// ReplicaNode says where a replica server listens, keeps data, and how many event loops it runs.
type ReplicaNode struct {
	Listen        string   `toml:"listen" allow:"listen"`
	Advertise     string   `toml:"advertise" allow:"address?"`
	DataDirs      []string `toml:"data_dirs" allow:"path"`
	BlackList     []string `toml:"data_dirs_black_list" allow:"path"`
	KeepErrors    Duration `toml:"keep_error_replicas" allow:"0s..8760h"`
	KeepGarbage   Duration `toml:"keep_garbage_replicas" allow:"0s..8760h"`
	Shards        int      `toml:"shards" allow:"0..256"`
	Scheduling    string   `toml:"scheduling" allow:"auto|normal"`
	ShardPortBase int      `toml:"shard_port_base" allow:"0..65535"`
	Zone          string   `toml:"zone" allow:"name?"`
}

// ShardLog is the write-ahead log of each shard.
type ShardLog struct {
	Sync         string `toml:"sync" allow:"group|os"`
	Writer       string `toml:"writer" allow:"auto|lane"`
	Dir          string `toml:"dir" allow:"path?"`
	SegmentSize  Size   `toml:"segment_size" allow:"1MiB..1GiB"`
	MaxTotalSize Size   `toml:"max_total_size" allow:"4MiB..16TiB"`
	MaxPending   Size   `toml:"max_pending" allow:"1MiB..512MiB"`
}

// Store holds what all RocksDB instances of the server share, and how each is shaped.
type Store struct {
	BlockCache          Size `toml:"block_cache" allow:"auto|1MiB..16TiB"`
	RowCache            Size `toml:"row_cache" allow:"auto|0B..1TiB"`
	WriteBuffer         Size `toml:"write_buffer" allow:"auto|64KiB..4GiB"`
	WriteBufferTotal    Size `toml:"write_buffer_total" allow:"auto|1MiB..1TiB"`
	MaxBackgroundJobs   int  `toml:"max_background_jobs" allow:"0..256"`
	CompactionRateLimit Size `toml:"compaction_rate_limit" allow:"0B..1TiB"`
}

// Limits bound memory: past each of them a request is refused or a session is closed.
type Limits struct {
	MaxFrame           Size `toml:"max_frame" allow:"1MiB..1GiB"`
	MaxWrite           Size `toml:"max_write" allow:"auto|1KiB..256MiB"`
	MaxRedisWrite      Size `toml:"max_redis_write" allow:"auto|1KiB..256MiB"`
	MaxSessions        int  `toml:"max_sessions" allow:"16..1000000"`
	MaxInbound         Size `toml:"max_inbound" allow:"1MiB..2GiB"`
	MaxOutbound        Size `toml:"max_outbound" allow:"1MiB..2GiB"`
	MaxMemory          Size `toml:"max_memory" allow:"auto|32MiB..2TiB"`
	MaxReplies         Size `toml:"max_replies" allow:"auto|16MiB..1TiB"`
	MaxReceipts        Size `toml:"max_receipts" allow:"auto|1MiB..1TiB"`
	PrepareWindowCount int  `toml:"prepare_window_count" allow:"1..65536"`
	PrepareWindowBytes Size `toml:"prepare_window_bytes" allow:"1MiB..1GiB"`
	MaxScanContexts    int  `toml:"max_scan_contexts" allow:"1..1000000"`
	MinFreeDisk        Size `toml:"min_free_disk" allow:"0B..16TiB"`
}

// Requests bound the work of one request. The defaults are those of Apache Pegasus: clients see them.
type Requests struct {
	MultiGetMaxIterationCount int      `toml:"multi_get_max_iteration_count" allow:"1..1000000"`
	MultiGetMaxIterationSize  Size     `toml:"multi_get_max_iteration_size" allow:"1KiB..512MiB"`
	ScanMaxIteration          int      `toml:"scan_max_iteration" allow:"1..1000000"`
	IterationTime             Duration `toml:"iteration_time" allow:"1ms..1h"`
	ScanContextExpiry         Duration `toml:"scan_context_expiry" allow:"1s..24h"`
	ScanShare                 int      `toml:"scan_share" allow:"1..100"`
	SlowThreshold             Duration `toml:"slow_threshold" allow:"0s..1h"`
}

// MetaLink is the connection that a replica server keeps to the meta group.
type MetaLink struct {
	BeaconInterval Duration `toml:"beacon_interval" allow:"10ms..1m"`
	AckTimeout     Duration `toml:"ack_timeout" allow:"20ms..5m"`
	DialTimeout    Duration `toml:"dial_timeout" allow:"10ms..1m"`
}

// Replication is the traffic between replica servers.
type Replication struct {
	BeaconInterval Duration `toml:"beacon_interval" allow:"10ms..10s"`
	Lease          Duration `toml:"lease" allow:"50ms..1m"`
	Grace          Duration `toml:"grace" allow:"100ms..5m"`
	TransferListen string   `toml:"transfer_listen" allow:"listen?"`
	TransferRate   Size     `toml:"transfer_rate" allow:"0B..1TiB"`
}

// Scrub is the background verification of stored files.
type Scrub struct {
	Period Duration `toml:"period" allow:"0s..8760h"`
	Rate   Size     `toml:"rate" allow:"0B..1TiB"`
}

// DefaultReplica returns the configuration of an empty file.
func DefaultReplica() *Replica {
	return &Replica{
		ClusterName: "pegasus",
		Scrub:       Scrub{Period: Duration(7 * 24 * time.Hour), Rate: 16 << 20},
		Metas:       []string{"127.0.0.1:34601"},
		Node: ReplicaNode{
			Listen:    "127.0.0.1:34801",
			DataDirs:  []string{"data"},
			BlackList: []string{},

			Scheduling: "auto",

			KeepErrors:  Duration(7 * 24 * time.Hour),
			KeepGarbage: Duration(24 * time.Hour),
		},
		Log: ShardLog{
			Sync:         "group",
			Writer:       "auto",
			SegmentSize:  64 * MiB,
			MaxTotalSize: 4 * GiB,
			MaxPending:   32 * MiB,
		},
		Store: Store{
			BlockCache:          Auto,
			RowCache:            Auto,
			WriteBuffer:         Auto,
			WriteBufferTotal:    Auto,
			CompactionRateLimit: 500 * MiB,
		},
		Limits: Limits{
			MaxFrame:           65 * MiB,
			MaxWrite:           Auto,
			MaxRedisWrite:      Auto,
			MaxSessions:        20000,
			MaxInbound:         96 * MiB,
			MaxOutbound:        128 * MiB,
			MaxMemory:          Auto,
			MaxReplies:         Auto,
			MaxReceipts:        Auto,
			PrepareWindowCount: 1024,
			PrepareWindowBytes: 16 * MiB,
			MaxScanContexts:    1000,
			MinFreeDisk:        1 * GiB,
		},
		Requests: Requests{
			MultiGetMaxIterationCount: 3000,
			MultiGetMaxIterationSize:  30 * MiB,
			ScanMaxIteration:          1000,
			IterationTime:             Duration(30 * time.Second),
			ScanContextExpiry:         Duration(5 * time.Minute),
			ScanShare:                 10,
			SlowThreshold:             Duration(100 * time.Millisecond),
		},
		MetaLink: MetaLink{
			BeaconInterval: Duration(time.Second),
			AckTimeout:     Duration(3 * time.Second),
			DialTimeout:    Duration(time.Second),
		},
		Replication: Replication{
			BeaconInterval: Duration(300 * time.Millisecond),
			Lease:          Duration(1500 * time.Millisecond),
			Grace:          Duration(2500 * time.Millisecond),
			TransferRate:   100 * MiB,
		},
		Redis:    Redis{Tables: []string{}, Flush: "no", SentinelNames: []string{"mymaster"}, Geo: []string{}, GeoLevel: 12, GeoLatitude: 5, GeoLongitude: 4},
		Backup:   defaultBackup(),
		Security: defaultSecurity(),
		Login:    defaultLogin(),

		Encryption: defaultEncryption(),
		Logging:    defaultLogging(),
	}
}

// backgroundJobs is the default number of flush and compaction threads: one for each CPU, since
// compression bounds them and they yield to the loops, but no more than the disks can keep busy.
// Each disk gets at least two, which mostly wait for it.
func backgroundJobs(cpus, disks int) int {
	const leastPerDisk, mostPerDisk, least, most = 2, 8, 4, 256
	return min(max(min(cpus, mostPerDisk*disks), leastPerDisk*disks, least), most)
}

// jobsWithinQuota limits background threads to half of a CPU quota, but keeps one for flushes and
// one for compactions. Their low priority does not help there: when they have used up the quota,
// the kernel stops the loops too.
func jobsWithinQuota(jobs int, quota float64, hostCPUs int) int {
	if quota >= float64(hostCPUs) {
		return jobs
	}
	return min(jobs, max(int(quota/2), 2))
}

// cpuQuota is a variable for tests.
var cpuQuota = machine.CPUQuota

// DataDir is an element of node.data_dirs taken apart.
type DataDir struct{ Tag, Path string }

// Dirs are the data folders that are to be used: those of node.data_dirs that are not on the black list. One without a tag gets
// disk1, disk2 and so on, by its place in node.data_dirs.
func (c *Replica) Dirs() []DataDir {
	var dirs []DataDir
	for i, s := range c.Node.DataDirs {
		tag, path := splitTag(s)
		if tag == "" {
			tag = "disk" + strconv.Itoa(i+1)
		}
		if !slices.Contains(c.Node.BlackList, path) {
			dirs = append(dirs, DataDir{Tag: tag, Path: path})
		}
	}
	return dirs
}

// splitTag takes "tag:path" apart. What stands before a colon and is no name is a part of the path.
func splitTag(s string) (tag, path string) {
	if tag, path, ok := strings.Cut(s, ":"); ok && isName(tag) && path != "" {
		return tag, path
	}
	return "", s
}

// AdvertiseAddress is the address that others dial: node.advertise, or node.listen when that is empty.
func (c *Replica) AdvertiseAddress() string {
	if c.Node.Advertise != "" {
		return c.Node.Advertise
	}
	return c.Node.Listen
}

// The sizes of writes for Auto.
const (
	autoWrite      = 1 * MiB
	autoRedisWrite = 64 * MiB
)

// writes returns the limits of native and of Redis writes. Unless it is set, the second follows an
// explicit limits.max_write, and leaves room in a frame.
func (l *Limits) writes() (native, redis Size) {
	if native, redis = l.MaxWrite, l.MaxRedisWrite; native != Auto && redis == Auto {
		return native, native
	}
	if native == Auto {
		native = autoWrite
	}
	if redis == Auto {
		redis = max(min(autoRedisWrite, l.MaxFrame-MiB), native)
	}
	return native, redis
}

// fitDefaults lowers the defaults of log.max_pending and limits.max_frame to suit small segments and
// input buffers.
func (c *Replica) fitDefaults(tree map[string]any) {
	if limits, _ := tree["limits"].(map[string]any); limits["max_frame"] == nil {
		c.Limits.MaxFrame = min(c.Limits.MaxFrame, max(c.Limits.MaxInbound, autoRedisWrite))
	}
	if log, _ := tree["log"].(map[string]any); log["max_pending"] == nil {
		c.Log.MaxPending = min(c.Log.MaxPending, c.Log.SegmentSize/2)
	}
}

func (c *Replica) relations(report reporter) {
	if c.Store.MaxBackgroundJobs == 1 {
		report("store.max_background_jobs", "is 1: want 0, or at least one thread for flushes and one for compactions")
	}
	if len(c.Metas) == 0 || len(c.Metas) > 5 {
		report("metas", "%d addresses: want 1 to 5", len(c.Metas))
	}
	switch dirs := c.Dirs(); {
	case len(c.Node.DataDirs) == 0:
		report("node.data_dirs", "empty: want at least one folder")
	case len(dirs) == 0:
		report("node.data_dirs_black_list", "names every folder of node.data_dirs: want at least one left")
	default:
		tags := map[string]bool{}
		for _, d := range dirs {
			if tags[d.Tag] {
				report("node.data_dirs", "duplicate tag %q", d.Tag)
			}
			tags[d.Tag] = true
		}
	}
	advertised(c.Node.Listen, c.Node.Advertise, report)
	if address := c.AdvertiseAddress(); hasZone(address) {
		key := "node.advertise"
		if c.Node.Advertise == "" {
			key = "node.listen"
		}
		report(key, "%q: want an address without %%, because other machines name their interfaces differently", address)
	}
	if base, last := c.Node.ShardPortBase, c.Node.ShardPortBase+max(c.Node.Shards, 1)-1; base > 0 {
		if port := portOf(c.Node.Listen); last > 65535 || base <= port && port <= last {
			report("node.shard_port_base", "%d: the ports %d to %d of the shards must be valid and must not contain the port of node.listen", base, base, last)
		}
	}
	if c.Log.MaxTotalSize < 4*c.Log.SegmentSize {
		report("log.max_total_size", "%v: want at least four segments of log.segment_size %v", c.Log.MaxTotalSize, c.Log.SegmentSize)
	}
	write, redisWrite := c.Limits.writes()
	if c.Log.MaxPending < 2*write || c.Log.MaxPending > c.Log.SegmentSize/2 {
		report("log.max_pending", "%v: want at least twice limits.max_write %v and at most half of log.segment_size %v", c.Log.MaxPending, write, c.Log.SegmentSize)
	}
	if c.Limits.MaxFrame <= write {
		report("limits.max_frame", "%v: want more than limits.max_write %v", c.Limits.MaxFrame, write)
	} else if c.Limits.MaxFrame <= redisWrite {
		report("limits.max_frame", "%v: want more than limits.max_redis_write %v", c.Limits.MaxFrame, redisWrite)
	}
	if c.Limits.MaxInbound < c.Limits.MaxFrame {
		report("limits.max_inbound", "%v: want at least limits.max_frame %v", c.Limits.MaxInbound, c.Limits.MaxFrame)
	}
	if c.Limits.MaxOutbound < 2*c.Requests.MultiGetMaxIterationSize {
		report("limits.max_outbound", "%v: want at least twice requests.multi_get_max_iteration_size %v", c.Limits.MaxOutbound, c.Requests.MultiGetMaxIterationSize)
	}
	if c.Limits.MaxReplies != Auto && c.Limits.MaxReplies < 2*c.Requests.MultiGetMaxIterationSize {
		report("limits.max_replies", "%v: want at least twice requests.multi_get_max_iteration_size %v", c.Limits.MaxReplies, c.Requests.MultiGetMaxIterationSize)
	}
	if c.Limits.PrepareWindowBytes < write {
		report("limits.prepare_window_bytes", "%v: want at least limits.max_write %v", c.Limits.PrepareWindowBytes, write)
	}
	if c.Store.WriteBufferTotal != Auto && c.Store.WriteBufferTotal < c.Store.WriteBuffer {
		report("store.write_buffer_total", "%v: want at least store.write_buffer %v", c.Store.WriteBufferTotal, c.Store.WriteBuffer)
	}
	if c.Replication.Lease < 2*c.Replication.BeaconInterval {
		report("replication.lease", "%v: want at least twice replication.beacon_interval %v, so that one lost message does no harm", c.Replication.Lease, c.Replication.BeaconInterval)
	}
	if c.Replication.Grace <= c.Replication.Lease {
		report("replication.grace", "%v: want more than replication.lease %v: the old primary must step down before another takes over", c.Replication.Grace, c.Replication.Lease)
	}
	c.Redis.check(&c.Node, report)
	c.Backup.check(report)
	c.Security.check(report)
	c.Login.check(&c.Security, report)
	c.Encryption.check(report)
	c.Debug.check(report)
	if c.MetaLink.AckTimeout < 2*c.MetaLink.BeaconInterval {
		report("meta_link.ack_timeout", "%v: want at least twice meta_link.beacon_interval %v", c.MetaLink.AckTimeout, c.MetaLink.BeaconInterval)
	}
}

func (c *Replica) resolve(folder string, report reporter) {
	for i, dir := range c.Node.DataDirs {
		tag, path := splitTag(dir)
		place(folder, "node.data_dirs", &path, report)
		if tag != "" {
			path = tag + ":" + path
		}
		c.Node.DataDirs[i] = path
	}
	for i := range c.Node.BlackList {
		place(folder, "node.data_dirs_black_list", &c.Node.BlackList[i], report)
	}
	place(folder, "log.dir", &c.Log.Dir, report)
	if dirs := c.Dirs(); len(dirs) == 0 { // the same folders, written otherwise
		report("node.data_dirs_black_list", "names every folder of node.data_dirs: want at least one left")
	} else if c.Log.Dir == "" {
		c.Log.Dir = dirs[0].Path
	}
	c.Node.Advertise = c.AdvertiseAddress()
	onEveryInterface(&c.Node.Listen, &c.Redis.Listen, &c.Redis.SentinelListen)
	host, _, _ := net.SplitHostPort(c.Node.Listen) // validated
	c.Replication.TransferListen = withHost(c.Replication.TransferListen, host)
	if c.Node.Shards == 0 {
		c.Node.Shards = min(runtime.GOMAXPROCS(0), mostShards)
	}
	checkListeners(report, c.listeners()...) // only now is the number of event loops known
	c.Store.fit(Memory())
	if c.Store.MaxBackgroundJobs == 0 {
		jobs := backgroundJobs(runtime.GOMAXPROCS(0), len(c.Dirs()))
		c.Store.MaxBackgroundJobs = jobsWithinQuota(jobs, cpuQuota(), runtime.NumCPU())
	}
	c.Limits.MaxWrite, c.Limits.MaxRedisWrite = c.Limits.writes()
	c.Limits.fit(Memory(), c.Requests.MultiGetMaxIterationSize)
	if c.Limits.MaxMemory < c.Limits.MaxReplies+leastOthers {
		report("limits.max_memory", "%v: want at least %v more than limits.max_replies %v", c.Limits.MaxMemory, leastOthers, c.Limits.MaxReplies)
	}
	c.Backup.resolve(folder, c.ClusterName, report)
	c.Security.resolve(folder, report)
	c.Login.resolve(folder, report)
	c.Encryption.resolve(folder, report)
	place(folder, "logging.file", &c.Logging.File, report)
}

// listeners returns the addresses that the server binds.
func (c *Replica) listeners() []listener {
	list := []listener{{"node.listen", c.Node.Listen}}
	if host, _, _ := net.SplitHostPort(c.Node.Listen); c.Node.ShardPortBase > 0 {
		for i := range c.Node.Shards {
			list = append(list, listener{"node.shard_port_base", net.JoinHostPort(host, strconv.Itoa(c.Node.ShardPortBase+i))})
		}
	}
	return append(list, listener{"redis.listen", c.Redis.Listen}, listener{"redis.sentinel_listen", c.Redis.SentinelListen},
		listener{"replication.transfer_listen", c.Replication.TransferListen}, listener{"debug.listen", c.Debug.Listen})
}

// mostShards is how many event loops there may be.
const mostShards = 256

// advertised reports a pair of addresses from which nobody could learn where to dial.
func advertised(listen, advertise string, report reporter) {
	switch {
	case advertise == "" && anyHost(listen):
		report("node.advertise", "missing: node.listen %q means every interface, so give the address that others connect to", listen)
	case anyHost(advertise):
		report("node.advertise", "%q: want an address that other machines can connect to", advertise)
	}
}
