package shard

import (
	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/archive"
	"pegasus/shard/internal/copies/catchup"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/observability/health"
	"pegasus/shard/internal/observability/hotkey"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/redis/reaper"
	"pegasus/shard/internal/request/apply"
	"pegasus/shard/internal/request/auth"
	"pegasus/shard/internal/request/lookup"
	"pegasus/shard/internal/request/tableenv"
	"pegasus/shard/internal/request/transactions"
	"pegasus/shard/internal/request/writepath"
	"pegasus/shard/internal/storage/compaction"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/filterpass"
)

// partition is everything the owning shard keeps of one replica. Only its loop touches it. Lane
// jobs have what they need of it (the store, an iterator) between Hold and Release, see life.
type partition struct {
	// What every request needs comes first, in few cache lines; see warm.go, which names one field
	// of each.
	gpid      proto.GPID
	shard     *Shard
	replica   *consensus.Replica
	account   *fairshare.Account
	throttles *rateLimits           // nil when the table has none
	split     *parentSplit          // nil unless one is under way
	waits     *redisWaits           // nil unless Redis commands are blocked on its keys
	caches    *clientCaches         // nil unless Redis clients track its keys
	txns      *transactions.Primary // nil unless it is a primary that has or may have transactions
	held      *heldReads            // nil unless reads have had to wait for overdue writes
	local     *localReads           // nil unless its table has had local reads
	life      driver.Life
	pending   pendingWork
	role      consensus.Role // at the last change
	ticking   bool           // listed in Shard.ticking
	pinning   bool           // a digest waits for integrity.pinned to be committed
	tuning    bool           // the options of the store are being changed

	writes    writepath.Writer
	committed apply.Queue // the store, and what it lacks
	slowAfter int64       // nanoseconds from which on a request is explained in the slow log
	hotReads  hotkey.Counter
	hotWrites hotkey.Counter
	meter     meter.Meter
	records   lookup.Source
	env       rrdb.Env // as of this turn; see FreshEnv
	settings  tableenv.Settings
	permits   auth.TableACL

	app     proto.AppInfo
	tuned   engine.Tuning // what the store has
	compact compaction.Replica
	dir     datadir.Replica

	tasks    taskRunner
	assigned configured
	flushed  proto.Decree // the store survives without the log up to here

	integrity replicaIntegrity
	receipts  replicaReceipts

	migrating *move // to another data directory
	backlog   backlog

	// As one of several members.
	reigns    int   // how often it ceased to be primary
	idleSince int64 // loop time in nanoseconds; when it became inactive
	removal   removal
	learners  catchup.Learners
	install   installation
	archived  archive.Position
	shared    duplicationState
	// checkpointing: one that is to be kept is being made.
	checkpointing bool

	own     int32        // see partitions
	splitAt proto.Decree // the last mutation that it has in common with its other half
	half    memberSplit
	opened  int64 // loop time

	heldUntil int64 // loop time until which commands of Redis are held back; see keepRedisOrder

	pass     filterpass.Pass
	reaper   reaper.Reaper
	told     health.Replica
	scanners rrdb.Scans

	throttled struct{ reads, writes meter.Throttled }
	oversized oversizedRequests
	txnStats  transactions.Stats
}

// pendingWork says which lists of the shard's turn the partition is on.
type pendingWork uint8

const (
	workCommit pendingWork = 1 << iota
	workWrite
	workRead
	workPersist
)

func newPartition(sh *Shard, g proto.GPID, dir datadir.Replica) *partition {
	p := &partition{gpid: g, shard: sh, dir: dir, life: driver.New()}
	p.account = sh.ledger.Account(g.App)
	p.writes.Flow = &p.account.Writes
	p.committed.Shard, p.committed.TimeOf = &sh.applying, p.writes.TimeOf
	p.learners.Env = &sh.learning
	p.compact.GPID, p.compact.Server, p.compact.Host = g, sh.node.compacting, p
	p.install.p, p.half.p, p.shared.p, p.assigned.p, p.backlog.p = p, p, p, p, p
	p.assigned.Self, p.integrity.p, p.tasks.p = sh.node.id, p, p
	p.records.Owner = p
	p.reaper.Loop, p.reaper.Replica = featureHost{sh}, featureReplica{p}
	p.pass = filterpass.Pass{Loop: featureHost{sh}, Replica: featureReplica{p}, Pace: &sh.node.passPace, Ended: sh.node.statusChanged}
	p.writes.Shard, p.writes.Replica = &sh.mutations, p
	p.writes.Receipts.Budget = &sh.mutations.Budget
	p.receipts.p, p.receipts.Table = p, &p.writes.Receipts
	p.cacheRows()
	p.setSlowAfter()
	p.env = rrdb.Env{GPID: g, Server: sh.node.server, PartitionVersion: -1, Limits: sh.opts.Reads, MaxWrite: sh.opts.Limits.redisWrite()}
	p.env.NewClaim, p.env.MaxMemory = p.newScriptClaim, sh.opts.Limits.maxMemory()
	p.env.ScriptTime, p.env.CountOversized = sh.opts.Limits.Time.Script, p.oversized.add
	return p
}

// available reports whether the replica takes part in anything.
func (p *partition) available() bool {
	return p.life.Open() && !p.shard.draining && !p.shard.stopped
}

// Settled applies what is committed, for whoever works on the store for long. It reports false when
// the replica is out of service, or its store about to be replaced.
func (p *partition) Settled() bool {
	if !p.available() || p.life.Waits(driver.Install) || p.life.Waits(driver.Move) {
		return false
	}
	return p.settled() != nil
}

// mayWrite reports whether client writes are taken here.
func (p *partition) mayWrite() bool { return p.available() && p.replica.Role() == consensus.Primary }

// mayRead reports whether a client's read is taken: what it finds is judged again when it has
// finished, see mayReadAt, so this need not read the clock.
func (p *partition) mayRead(backup bool) bool { return p.servesReadsAt(backup, p.shard.recent()) }

// mayReadAt reports whether a client may be given what was found in this store before now, a fresh
// reading of the clock: a lease may have ended since the turn began. A backup read, which the
// client allowed to be old, is answered by a secondary too.
func (p *partition) mayReadAt(backup bool, now int64) bool {
	return p.servesReadsAt(backup, now) && (backup || p.local == nil || !p.local.breaksTerms())
}

func (p *partition) servesReadsAt(backup bool, now int64) bool {
	if !p.available() {
		return false
	}
	if backup && (p.replica.Role() == consensus.Primary || p.replica.Role() == consensus.Secondary) {
		return true
	}
	return p.committed.Readable() && p.replica.MayRead(now)
}

// permission is what mayRead says of both kinds of reads, asked once for all reads that finished
// together.
type permission struct{ strict, backup bool }

func (p *partition) mayAnswer(now int64) permission {
	strict := p.servesReadsAt(false, now)
	if p.local != nil && p.local.breaksTerms() { // mayReadAt would cost each get another call
		strict = false
	}
	return permission{strict: strict, backup: strict || p.mayReadAt(true, now)}
}

func (m permission) read(mode readMode) bool { return m.strict || mode == backupRead && m.backup }

// Readable is the store, if the replica takes part in anything.
func (p *partition) Readable() engine.Store {
	if p.available() {
		return p.settled()
	}
	return nil
}

// Hold keeps the store open until Release.
func (p *partition) Hold() {
	p.shard.log.Owner.Assert("partition")
	if !p.life.Enter() {
		invariant.Assertf(false, "partition %v: its store is used while it is closed", p.gpid)
	}
}

// Release ends what Hold began, and begins what has waited for that.
func (p *partition) Release() {
	p.shard.log.Owner.Assert("partition")
	p.life.Leave()
	p.life.StartReady(&p.tasks)
}

// Pending has the end of the turn look at what is being written.
func (p *partition) Pending() { p.note(workWrite) }

// Store is the store for who evaluates operations on it.
func (p *partition) Store() engine.Store { return p.settled() }

// Upkeep is the store for who does not read it; nil when there is none.
func (p *partition) Upkeep() engine.Upkeep { return p.committed.Upkeep() }

// Timestamp is that of the newest mutation that consensus has heard of.
func (p *partition) Timestamp() int64 { return p.replica.Timestamp() }

// Reign counts how often the replica ceased to be primary.
func (p *partition) Reign() int { return p.reigns }

// FreshEnv returns the partition's environment with the time of this turn.
func (p *partition) FreshEnv() *rrdb.Env {
	now := p.shard.loop.Wall()
	p.env.NowEpoch, p.env.NowMillis = engine.EpochSeconds(now.Micros), uint16(now.Micros/1e3%1e3)
	p.env.Unconfirmed, p.env.Version = !now.Confirmed, p.shard.node.cluster.Version()
	if store := p.committed.Upkeep(); store != nil {
		p.env.UpdateRedisHeads(store.HasRedisKeys())
	}
	return &p.env
}

// note puts the partition on a list of the turn, once.
func (p *partition) note(w pendingWork) {
	if p.pending&w != 0 {
		return
	}
	if p.pending == 0 {
		p.shard.touched = append(p.shard.touched, p)
	}
	p.pending |= w
}

// report describes the replica to meta.
func (p *partition) report() proto.ReplicaReport {
	r := proto.ReplicaReport{GPID: p.gpid}
	if p.replica != nil {
		r = p.replica.Report()
	}
	r.DiskTag, r.Failure, r.Durable, r.Partitions = p.dir.Tag, p.life.Reason(), p.flushed, max(p.partitions(), 0)
	if r.Failure != "" {
		r.Damage = p.tasks.resort.offer()
	}
	return r
}

// status is partition_status of the Apache protocol.
func (p *partition) status() proto.PartitionStatus {
	if p.life.Failed() {
		return proto.PSError
	}
	if p.replica == nil {
		return proto.PSInactive
	}
	switch p.replica.Role() {
	case consensus.Primary:
		return proto.PSPrimary
	case consensus.Secondary:
		return proto.PSSecondary
	case consensus.Learner:
		return proto.PSPotentialSecondary
	default:
		return proto.PSInactive
	}
}
