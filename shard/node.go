package shard

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus/mutlog"
	"pegasus/engine/rocks"
	"pegasus/netcore/access"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/health/certhealth"
	"pegasus/netcore/health/clockhealth"
	"pegasus/netcore/health/namehealth"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/lane"
	"pegasus/netcore/loop"
	"pegasus/netcore/peer"
	"pegasus/netcore/proto"
	"pegasus/shard/admin"
	"pegasus/shard/internal/copies/backup"
	"pegasus/shard/internal/copies/bulkload"
	"pegasus/shard/internal/copies/catchup"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/copies/transfer"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/network/identity"
	"pegasus/shard/internal/network/metalink"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/observability/health"
	"pegasus/shard/internal/observability/loopstall"
	"pegasus/shard/internal/observability/monitor"
	"pegasus/shard/internal/observability/portcheck"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/redis/redisport"
	"pegasus/shard/internal/request/auth"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/transactions"
	"pegasus/shard/internal/request/writepath"
	"pegasus/shard/internal/storage/compaction"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/encrypt"
	"pegasus/shard/internal/storage/filterpass"
	"pegasus/shard/internal/storage/watchdog"
)

// Node is a replica server: its shards, what they share, and the link to the meta group.
type Node struct {
	opts        Options
	logger      *zap.Logger
	id          proto.NodeID
	incarnation int64
	address     proto.RPCAddress // advertised at the start; Shard.replies has the current one
	advertised  proto.HostPort
	server      []byte // advertised host:port, as replies carry it
	started     time.Time
	clock       *clustertime.Clock

	disks         *datadir.Set
	space         *datadir.Health
	logSpeed      watchdog.LogSpeed
	cleaner       *datadir.Cleaner
	quarantined   *datadir.QuarantineWatch
	logsApart     bool                // on a disk of their own; set before the loops run
	scattered     map[proto.GPID]bool // those that only a start can bring back; see restore.Node
	shared        *rocks.Shared
	shards        []*Shard
	link          *metalink.Link
	metas         *metalink.Members
	guard         *access.Guard // who may do what; nil when nobody has to log in
	proving       *lane.Lane    // credentials are looked at here
	aclCache      *auth.ACLCache
	background    *lane.Lane // close, flush; bounded by the number of partitions
	recording     *lane.Lane // ballots and UUIDs made durable
	opening       *lane.Lane // stores made or opened
	compacting    *compaction.Server
	passPace      filterpass.Pace
	dialer        *lane.Lane
	evaluating    *lane.Lane // large transactions and their scripts
	leases        *nodeLeases
	peerDialer    *peer.Dialer
	learning      *lane.Lane // logs read and checkpoints made for learners
	fetching      *lane.Lane // checkpoints fetched as a learner
	checkpointing *lane.Lane // checkpoints of backups
	archiving     *lane.Lane // logs sent to providers of backups
	transfers     *transfer.Server
	backups       *backup.Server
	loads         *bulkload.Server
	remotes       duplicate.Remotes // other clusters
	home          duplicate.Remotes // this one, as a client
	routes        *routes.Routes
	redis         *redisport.Port // nil without one
	brokers       redisport.Brokers
	sentinel      redisport.Sentinel
	life          context.Context // ends when the node stops
	endLife       context.CancelFunc
	watching      sync.WaitGroup // goroutines that end with life

	transferAddress proto.HostPort
	transferBudget  *transfer.Budget // one for all copies in both directions

	slow      *slowlog.Log
	stalls    *loopstall.Recorder
	slowAfter atomic.Int64 // Options.SlowAfter, or what it was changed to
	admin     *admin.Server
	collector *monitor.Collector
	pages     *lane.Lane // HTTP pages are made here

	integrity nodeIntegrity
	problems  problem.Registry // reported to the meta leader with each status
	cluster   identity.Cluster
	readiness health.Readiness
	checks    portcheck.Checker
	files     health.Files
	lookups   namehealth.Reporter
	complete  atomic.Bool // all loops exist; until then sessions wait, as their requests may be for any shard

	activity fairshare.Activity
}

// Start opens what is on the data directories, replays the shard logs, and serves. It returns when the ports are open; the
// partitions serve once meta has confirmed them.
func Start(opts Options) (*Node, error) {
	opts.Limits.fillDefaults()
	opts.plain()
	if opts.StatusInterval == 0 {
		opts.StatusInterval = defaultStatusInterval
	}
	if opts.Logger == nil {
		opts.Logger = zap.NewNop()
	}
	if opts.Shards < 1 || len(opts.DataDirs) == 0 || len(opts.Metas) == 0 {
		return nil, errors.New("a node needs at least one shard, one data directory and one meta address")
	}
	if err := opts.Timing.Validate(); err != nil {
		return nil, err
	}
	n := &Node{opts: opts, logger: opts.Logger, started: time.Now(), slow: &slowlog.Log{Logger: opts.Logger.Named("slow"), OmitKeys: opts.Encrypt}}
	n.clock = clustertime.New()
	n.problems.Clock = n.clock
	opts.TimeSource.Use(n.clock.Now)
	n.slowAfter.Store(int64(opts.SlowAfter))
	n.stalls = loopstall.New(loopstall.Config{Clock: n.clock, SlowAfter: &n.slowAfter, Throttled: opts.Throttled, Logger: n.slow.Logger}, opts.Shards)
	if opts.Login != nil && opts.Login.Mode() != access.Off {
		n.guard = opts.Login.Guard
		opts.TLS.UseDirectory(n.serverAddresses)
	}
	n.remotes.Dial, n.home.Dial = opts.Login.DialRemoteCluster(opts.connect), opts.dialer()
	n.remotes.Resolve, n.home.Resolve = opts.resolver().LookupHost, opts.resolver().LookupHost
	n.disks = datadir.NewSet(opts.DataDirs)
	n.disks.FS = cmp.Or(opts.FS, n.disks.FS)
	n.metas = &metalink.Members{Configured: opts.Metas, Dirs: n.disks.Present, Logger: n.logger}
	n.quarantined = datadir.NewQuarantineWatch(n.disks, n.statusChanged)
	n.cleaner = datadir.NewCleaner(n.disks, datadir.Retention{Failed: opts.KeepErrors, Garbage: opts.KeepGarbage, Originals: opts.KeepErrors}, n.clock, n.logger)
	if err := n.start(); err != nil {
		return nil, errors.Join(err, n.stopLoops(), n.release())
	}
	return n, nil
}

// stopLoops ends the loops of a node that could not start.
func (n *Node) stopLoops() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var errs []error
	for _, sh := range n.shards {
		if sh.loop != nil {
			errs = append(errs, sh.loop.Stop(ctx))
		}
	}
	return errors.Join(errs...)
}

func (n *Node) start() error {
	n.life, n.endLife = context.WithCancel(context.Background())
	advertise := cmp.Or(n.opts.Advertise, n.opts.Listen)
	own, err := identity.Resolve(advertise, n.opts.resolver(), n.logger)
	if err != nil {
		return err
	}
	n.address, n.advertised, n.server = own.IP, own.HostPort, []byte(advertise)
	n.routes = n.newRoutes()
	logs := n.logs()
	found, err := n.disks.Open(datadir.Opening{Logs: logs, Server: string(n.server), Fresh: randomNodeID, Logger: n.logger,
		Masters: n.opts.Masters, Encrypt: n.opts.Encrypt})
	if err != nil {
		return err
	}
	n.id = found.Node
	n.cluster.Init(n.disks, found.Cluster, found.Version)
	n.incarnation = n.started.UnixNano()
	n.aclCache = &auth.ACLCache{Guard: n.guard, Dirs: n.disks, Encrypt: n.opts.Encrypt, Logger: n.logger}
	n.aclCache.Restore()
	n.restoreMetas()
	if found.Key != nil {
		n.opts.Shared.Key, n.opts.Shared.Encrypt = found.Key[:], n.opts.Encrypt
	}
	n.space = datadir.NewHealth(n.disks.FS, n.opts.MinFree, n.disks, logs, n.logger)
	n.space.OnFailure, n.space.OnChange = n.diskFailed, n.statusChanged
	if n.shared, err = rocks.NewShared(n.opts.Shared); err != nil {
		return err
	}
	n.clock.Watch(func(t clustertime.Time) { n.shared.SetTime(t.Micros, t.Confirmed) })
	n.leases = n.newLeases()
	n.logSpeed.LogDisk = watchdog.LogDisk{FS: n.disks.FS, Dir: logs, Syncs: n.opts.Log.Sync == mutlog.SyncGroup, Clock: n.leases.now}
	n.readiness.Server = n.readinessServer()
	n.background = lane.New("background", backgroundWorkers, backgroundQueue)
	n.recording = lane.New("recording", recordingWorkers, backgroundQueue)
	n.opening = lane.New("opening", openingWorkers, backgroundQueue, lane.Nice(openingNice), lane.Simulated(n.opts.simulated()))
	n.compacting = compaction.NewServer(backgroundQueue, n.clock, n.statusChanged, n.logger)
	n.learning = lane.New("learning", learningWorkers, backgroundQueue)
	n.fetching = lane.New("fetching", transfer.DefaultTransfers, backgroundQueue)
	n.checkpointing = lane.New("checkpointing", backup.CheckpointsAtATime, backup.CheckpointsAtATime)
	n.archiving = lane.New("archiving", n.opts.Shards, n.opts.Shards)
	n.peerDialer = peer.NewDialerBy(peerDialers, peerDialQueue, n.opts.dialer())
	if err := n.listenTransfers(); err != nil {
		return err
	}
	n.backups, n.loads = n.newBackups(), n.newLoads()
	n.integrity.verifying = lane.New("verifying", verifyingWorkers, backgroundQueue)
	n.dialer = lane.New("dialer", 1, 1)
	n.evaluating = transactions.NewLane(n.opts.Shards)
	n.pages = admin.NewPageLane()
	n.proving = auth.NewLane()
	for i := range n.opts.Shards {
		sh := n.newShard(proto.ShardID(i))
		n.shards = append(n.shards, sh)
		rows, err := newRowCache(n.opts.Rows, n.opts.Shards)
		if err != nil {
			return fmt.Errorf("row cache of %d bytes: %w", n.opts.Rows, err)
		}
		sh.gets = sh.newGets(rows)
	}
	if err := n.recover(found.FormerLogs); err != nil {
		return err
	}
	n.space.LookAll()
	n.logsApart = n.space.LogsApart()
	for _, r := range n.space.Dirs() {
		n.watching.Go(func() { n.space.Watch(r, n.life.Done()) })
	}
	n.watching.Go(func() { n.cleaner.Run(n.life.Done()) })
	if err := n.listen(); err != nil {
		return err
	}
	n.link = n.newMetaLink()
	n.collector = n.newCollector()
	n.watching.Go(func() { n.collector.Run(n.life.Done()) })
	n.watchStalls()
	n.admin = n.newAdmin()
	for _, sh := range n.shards {
		sh.peers.Start(sh.loop)
		sh.relays.Start(sh.loop)
	}
	n.leases.Use(n.shards[0].peers)
	n.complete.Store(true)
	for _, d := range n.disks.All() {
		if d.Away() != "" {
			n.watching.Go(func() { n.awaitDisk(d) })
		}
	}
	n.watching.Go(func() { n.leases.stalls.Run(n.life) })
	n.watching.Go(func() { n.logSpeed.Run(n.life.Done()) })
	n.integrity.start(n, n.opts.ScrubPeriod, n.opts.ScrubRate)
	n.watching.Go(func() { n.files.Run(n.life.Done()) })
	n.watching.Go(func() { n.quarantined.Run(n.life.Done()) })
	n.startPortChecks()
	certhealth.Report(n.opts.TLS, &n.problems, n.collector.Export)
	n.watching.Go(func() { clockhealth.Watch(n.life, n.clock, &n.problems, n.collector.Export, n.logger) })
	n.watching.Go(func() { n.opts.TLS.Watch(n.life) })
	n.watching.Go(func() { n.opts.Login.Watch(n.life) })
	if n.opts.Encrypt {
		rewriter := encrypt.Rewriter{Dirs: n.disks, Logs: logs, Borrow: n.borrowStore, Problems: &n.problems, Logger: n.logger}
		n.watching.Go(func() { rewriter.Run(n.life, n.collector.Export) })
	}
	for _, sh := range n.shards {
		sh.deliverLater(&startShard{})
	}
	n.logger.Info("replica server started", zap.Stringer("node", n.id), zap.String("address", n.opts.Listen),
		zap.Int("shards", len(n.shards)), zap.Duration("took", time.Since(n.started)))
	return nil
}

const (
	// learningWorkers read logs and make checkpoints; two, so that a large checkpoint does not hold up log reads.
	learningWorkers = 2
	// peerDialers bound the attempts to reach other nodes that are under way at once.
	peerDialers   = 4
	peerDialQueue = 1 << 12
	// backgroundWorkers flush and close stores, and make log files; two, so that one slow disk does not
	// hold up the other work.
	backgroundWorkers = 2
	// recordingWorkers write the records of replicas. A partition does not serve until its new ballot
	// is durable, so these writes must not queue behind background jobs, which can take seconds.
	recordingWorkers = 2
	// openingWorkers make and open stores. That is mostly waiting for the disk, one sync after the
	// other, and a server that comes back or a large new table needs thousands of them. What it takes
	// of the processor is time that nobody else wants.
	openingWorkers = 6
	openingNice    = 10
	// backgroundQueue exceeds the jobs that all partitions of a node can ask for at once: each has at most two.
	backgroundQueue = 1 << 17
)

func randomNodeID() proto.NodeID {
	var id proto.NodeID
	rand.Read(id[:])
	return id
}

func (n *Node) newShard(id proto.ShardID) *Shard {
	limits := &n.opts.Limits
	sh := &Shard{
		id: id, node: n, opts: &n.opts, logger: n.logger.Named("shard" + strconv.Itoa(int(id))),
		partitions: map[proto.GPID]*partition{}, invitations: catchup.Invitations{},
		assigned: assigned{apps: map[int32]proto.AppInfo{}, tables: map[int32]proto.TableSettings{}},
		replies: session.NewReplies(session.Config{
			Shard: id, Shards: n.opts.Shards, Address: n.address, MaxOutbound: limits.MaxOutbound, Clock: n.leases.now,
		}),
		forwards: session.NewForwards(id, n.opts.Shards), ledger: fairshare.NewLedger(&n.activity),
	}
	sh.ledger.Owners = limits.memory.Owners()
	sh.queues = newTurnQueues(sh)
	sh.reads = readlane.New(readlane.Config{
		Ledger: sh.ledger, Memory: limits.memory, MaxWait: limits.Time.Queue,
		Name: strconv.Itoa(int(id)), Workers: limits.ReadWorkers, Queue: limits.ReadQueue, Share: limits.ScanShare,
		Clock: n.leases.now, Back: func(r *readlane.Read) { sh.deliverLater((*laneRead)(r)) },
		After: func(d time.Duration, fn func()) { sh.loop.After(d, fn) }, Requests: sh.requests, Simulated: n.opts.simulated(),
	})
	sh.mutations = writepath.Shard{
		Replies: &sh.replies, Wall: func() int64 { return sh.loop.WallMicros() }, Lane: func(j readlane.Job) { sh.reads.Submit(j) },
		Yield:       func(w *writepath.Writer, served bool) { sh.queues.Yield(w.Flow, w, served) },
		MaxMutation: limits.MaxMutation, MaxWindow: n.opts.Window.Bytes, MaxQueued: limits.MaxQueuedWrites,
		Now: sh.recent, After: func(d time.Duration, fn func()) { sh.loop.After(d, fn) }, Memory: limits.memory,
	}
	sh.mutations.Budget.Limit = limits.MaxReceipts / n.opts.Shards
	sh.applying.Clock, sh.applying.Plain = sh.clock, n.opts.Plain.Has(PlainApply)
	sh.peers = sh.newLinks()
	sh.relays = sh.newRelays()
	sh.transactions = sh.newTransactions()
	sh.pubsub = newRedisBroker(sh)
	sh.drained = make(chan struct{})
	sh.lost = lostReplicas{sh: sh, all: map[proto.GPID]*partition{}}
	sh.log = sh.newLogWriter("log" + strconv.Itoa(int(id)))
	sh.learning = sh.learningEnv()
	sh.features = sh.newFeatures()
	return sh
}

// loopAddresses returns the addresses that all event loops share, followed by the address of each
// loop if there is a base port.
func (o *Options) loopAddresses() (addrs []string, shared int, err error) {
	host, _, err := net.SplitHostPort(o.Listen)
	if err != nil {
		return nil, 0, err
	}
	if addrs = []string{o.Listen}; o.Redis.Listen != "" {
		addrs = append(addrs, o.Redis.Listen)
	}
	if o.Redis.SentinelListen != "" {
		addrs = append(addrs, o.Redis.SentinelListen)
	}
	if shared = len(addrs); o.ShardPort > 0 {
		for i := range o.Shards {
			addrs = append(addrs, net.JoinHostPort(host, strconv.Itoa(o.ShardPort+i)))
		}
	}
	return addrs, shared, nil
}

// listen starts the event loops. All of them share the node port; each has its own port besides, if there is a base.
func (n *Node) listen() error {
	addrs, common, err := n.opts.loopAddresses()
	if err != nil {
		return err
	}
	if n.opts.Redis.Listen != "" {
		n.redis = n.newRedis()
		n.redis.Sentinel.Names = n.opts.Redis.SentinelNames
		n.sentinel = redisport.NewSentinel(n.redis, &n.brokers, n.leases.Leases, n.leases.now, n.opts.Timing.Grace, n.opts.Timing.Beacon)
	}
	if err := n.opts.checkPortsFree(addrs); err != nil {
		return err
	}
	for i, sh := range n.shards {
		cfg := loop.Config{
			Name: "shard" + strconv.Itoa(i), Addrs: addrs[:common:common], Clock: n.clock, Network: n.opts.Network,
			MaxSessions: n.opts.Limits.MaxSessions, MaxSessionsKey: maxSessionsKey, Vital: proto.Vital, TLS: n.opts.TLS.Gate(), MaxInbound: n.opts.Limits.MaxInbound,
			MaxOutbound: n.opts.Limits.MaxOutbound, IdleTimeout: n.opts.Limits.IdleTimeout,
			InputMemory: n.opts.Limits.newInputClaim, OnBehind: sh.replies.Behind, MaxKernelUnsent: maxKernelUnsent, Blocked: isBlocked,
			NormalPolicy: n.opts.NormalPolicy, LibraryWaits: n.opts.Plain.Has(PlainWait), OnFatal: n.opts.OnFatal, Logger: sh.logger,
		}
		if n.opts.ShardPort > 0 {
			cfg.Addrs = append(cfg.Addrs, addrs[common+i])
		}
		l, err := loop.Start[message](cfg, sh)
		if err != nil {
			return err
		}
		sh.use(l)
	}
	return nil
}

// use gives the shard its loop. No request comes before all loops of the node exist.
func (sh *Shard) use(l *loop.Loop[message]) { sh.loop, sh.replies.Sessions, sh.lag = l, l, l.Lag() }

// maxSessionsKey is what the configuration file calls the limit of connections.
const maxSessionsKey = "limits.max_sessions"

// returnTime is how much longer than usual replicas stay open after a start that no configuration
// names: their groups went on without this server, and are about to take them back one by one.
const returnTime = time.Minute

// startShard runs on every loop once all of them exist.
type startShard struct{}

func (*startShard) deliver(sh *Shard) {
	sh.started = true
	sh.log.Owner = sh.loop.Owner()
	sh.lag.TableName = func(id int32) string { return sh.apps[id].AppName }
	sh.alignClock()
	sh.tick()
	sh.tickReplicas()
	sh.loop.EachSession((*loop.Session).Release)
	for _, p := range sh.partitions {
		p.idleSince = sh.loop.Now() + int64(returnTime)
	}
	if sh.id == 0 {
		sh.node.leases.Beat()
		sh.node.link.Start()
		sh.node.readiness.Start(sh.loop, sh.node.collector.Export)
		sh.node.sentinel.Start(sh.loop)
		sh.node.watchNames()
	}
}

// listenTransfers opens the port at which checkpoints are handed out.
func (n *Node) listenTransfers() error {
	later, _, err := n.opts.loopAddresses()
	if err != nil {
		return err
	}
	ln, err := n.opts.listenAvoiding(n.opts.TransferListen, later)
	if err != nil {
		return fmt.Errorf("transfer port: %w", err)
	}
	n.transferAddress = proto.NewHostPort(n.advertised.Host, uint16(ln.Addr().(*net.TCPAddr).Port))
	n.transferBudget = transfer.NewBudget(n.opts.TransferRate, transfer.DefaultTransfers)
	n.transfers = transfer.NewServer(n.opts.Login.Listen(n.opts.TLS.Listen(ln), transfer.Refusal), transfer.Options{Budget: n.transferBudget, FS: n.disks.Files(), Cluster: n.cluster.UUID})
	return nil
}

func (n *Node) owner(g proto.GPID) *Shard { return n.shards[proto.Placement(g, len(n.shards))] }

// logins reports whether authentication is on.
func (n *Node) logins() bool { return n.guard != nil }

// Addr is the address that the node listens on, with the real port.
func (n *Node) Addr() string { return n.shards[0].loop.Addrs()[0] }

// ID is the node's identity.
func (n *Node) ID() proto.NodeID { return n.id }

// logs is the directory that has the folder of the logs.
func (n *Node) logs() string { return filepath.Dir(filepath.Dir(n.logDir(0))) }

func (n *Node) logDir(shard int) string {
	base := n.opts.LogDir
	if base == "" {
		base = n.opts.DataDirs[0].Path
	}
	return datadir.LogDir(base, shard)
}
