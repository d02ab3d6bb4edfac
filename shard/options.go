package shard

import (
	"cmp"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine/encryption"
	"pegasus/engine/geoindex"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/disk"
	"pegasus/netcore/login"
	"pegasus/netcore/loop"
	"pegasus/netcore/timelimit"
	"pegasus/netcore/tlsconn"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/network/transport"
	"pegasus/shard/internal/storage/datadir"
)

// Options configure a node. The zero value is not usable; package conf holds the defaults and their reasons.
type Options struct {
	ClusterName string
	Listen      string         // host:port that clients dial; every shard listens on it
	Advertise   string         // host:port that is told to others; Listen when empty
	DataDirs    []datadir.Spec // each holds the node's identity; the first one also the shard logs, unless LogDir is set
	LogDir      string
	MinFree     int64         // bytes that a disk must have available, at most a tenth of it, for writes to be taken; 0 = any
	KeepErrors  time.Duration // how long failed replicas that were moved aside stay on disk; 0 = for ever
	KeepGarbage time.Duration // the same of replicas that meta had no use for
	Shards      int           // event loops, >= 1
	ShardPort   int           // port of shard 0, shard i listens on ShardPort+i; 0 = none
	Metas       []string
	Zone        string // rack or zone that meta spreads copies over; empty if none

	Agreed map[string]string // the settings on which servers must agree, by key; meta compares them

	Limits       Limits
	Reads        rrdb.Limits
	Log          mutlog.Options
	Plain        Plain // what is not done for speed; see plain.go
	NormalPolicy bool  // loops never let what runs on their processor finish first; see loop.Config
	Store        rocks.Options
	Shared       rocks.SharedOptions
	Rows         uint64 // bytes of records read lately that all shards keep together, in equal parts of at least rowcache.MinBytes; 0 = none

	Window consensus.Limits       // of prepared, uncommitted mutations per partition
	Timing consensus.Timing       // of leases, repetitions and hand-overs
	Crowd  transport.LargeCluster // from when on fewer beacons are sent

	TransferListen string // host:port where checkpoints are handed out to learners; port 0 picks one
	TransferRate   int64  // bytes per second that learning may read and write, 0 = no limit

	// CheckInterval is the pause between rounds of port checks; 0 = default, negative = none.
	CheckInterval time.Duration

	ScrubPeriod time.Duration // within which every file is verified; 0 = no background scrub
	ScrubRate   int64         // bytes per second that the scrub reads, 0 = no limit

	// Masters unlock the key of encrypted data; with Encrypt what is written from now on is
	// encrypted.
	Masters encryption.Masters
	Encrypt bool

	TLS   *tlsconn.Server      // for all ports and connections; nil = none
	Login *login.Authenticator // who may come in, and do what; nil = everybody, everything
	Audit *audit.Log           // of who was refused; nil = none

	Backup objstore.Backups // where backups go and come from

	// TimeSource is the clock of TLS, Login, Audit and Backup. The node sets it to the cluster time.
	TimeSource *timesource.Source

	Redis Redis // the port for clients of Redis

	SlowAfter time.Duration // from which on a request is explained in the slow log, unless its table says otherwise; 0 = off
	// Throttled, if set, returns for how long CPU quotas have stopped the process.
	Throttled func() time.Duration

	BeaconInterval time.Duration // between beacons to meta
	AckTimeout     time.Duration // a meta that answers no beacon for so long is left for the next
	DialTimeout    time.Duration
	StatusInterval time.Duration // between reports of disks and loads to meta; 0 = three seconds
	ConfigText     string        // the effective configuration, for remote command config-dump
	Logger         *zap.Logger

	// Network and FS replace those of the operating system in a simulation; see simulated.go.
	Network loop.Network
	FS      disk.FS

	// OnFatal is called, from any goroutine, when the node cannot go on (an event loop ended); the process should exit.
	OnFatal func(error)
}

// Redis is the port for clients of Redis. Without Listen there is none.
type Redis struct {
	Listen string   // host:port
	Tables []string // the numbered databases
	Flush  bool     // clients may empty them

	Advertise string // host:port for clients; "": derived from Listen

	SentinelNames     []string // of the master
	SentinelListen    string   // host:port of the Sentinel listener, which needs Listen; "": none
	SentinelAdvertise string   // as Advertise

	Indexes map[string]string // of the tables of points
	Layout  geoindex.Layout
}

// Limits bound what a node holds for its callers. Past a limit the caller gets ERR_BUSY or the session is closed.
type Limits struct {
	MaxFrame        int           // bytes of one request frame; a longer one closes the session
	MaxWrite        int           // bytes of a write request's body, 0 = off; a longer one gets ERR_INVALID_DATA
	MaxRedisWrite   int           // MaxWrite for Redis commands, without their framing; 0 = MaxWrite
	MaxSessions     int           // per shard
	MaxInbound      int           // unparsed bytes per session, at least MaxFrame
	MaxOutbound     int           // unsent bytes per session; a slower reader is closed
	MaxReplies      int           // bytes that all replies of the server together may hold; large reads wait for room. Default 1 GiB
	MaxMemory       int           // bytes that the server may hold for its clients, including MaxReplies. Default 4 times MaxReplies, at least 256 MiB
	MaxReceipts     int           // bytes of the receipts of writes, divided among the shards. Default receipt.DefaultLimit for each
	MaxInFlight     int           // unanswered requests per session; more get ERR_BUSY. Default 16384
	MaxMutation     int           // bytes of one mutation; a larger turn makes several. Default 1 MiB
	MaxQueuedWrites int           // writes per partition that wait behind an atomic operation's read. Default 4096
	MaxScanners     int           // open scan contexts per partition; the oldest goes when one more is opened. Default 1000
	ScannerExpiry   time.Duration // of a scan context that nobody fetches. Default 5 minutes, as Apache Pegasus
	IdleTimeout     time.Duration // of a session without traffic; 0 = never, as Apache Pegasus does
	ReadWorkers     int           // goroutines per shard for reads that must touch storage. Default 4
	ReadQueue       int           // reads per shard that wait for them. Default 8192
	ScanShare       int           // percent of a shard's time that long reads may take beside short requests, 1 to 100. Default 10

	Time timelimit.Limits // default timelimit.Default

	memory *membudget.Budget // of MaxMemory and MaxReplies; all shards share it
}

func (l *Limits) fillDefaults() {
	fill := func(v *int, def int) {
		if *v == 0 {
			*v = def
		}
	}
	l.Time = cmp.Or(l.Time, timelimit.Default())
	fill(&l.MaxInFlight, 16384)
	fill(&l.MaxMutation, 1<<20)
	fill(&l.MaxQueuedWrites, 4096)
	fill(&l.ReadWorkers, 4)
	fill(&l.ReadQueue, 8192)
	fill(&l.ScanShare, 10)
	fill(&l.MaxScanners, 1000)
	fill(&l.MaxReplies, 1<<30)
	each := l.MaxReplies / 4
	if l.MaxOutbound > 0 { // a connection whose client reads is not to be taken for a slow one
		each = min(each, l.MaxOutbound/2)
	}
	fill(&l.MaxMemory, max(4*l.MaxReplies, 256<<20))
	l.memory = membudget.New(membudget.Limits{Total: int64(l.MaxMemory), Replies: int64(l.MaxReplies), RepliesEach: int64(each)})
	if l.ScannerExpiry == 0 {
		l.ScannerExpiry = 5 * time.Minute
	}
}

// redisWrite is the limit of a Redis value.
func (l *Limits) redisWrite() int { return cmp.Or(l.MaxRedisWrite, l.MaxWrite) }
