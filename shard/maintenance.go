package shard

import (
	"runtime/debug"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/observability/health"
	"pegasus/shard/internal/storage/datadir"
)

// tickInterval is how often a shard looks after what no event reminds it of: expired scans, flushed decrees, log space.
const tickInterval = time.Second

// unregisteredTime is how long a replica stays open that no configuration names.
const unregisteredTime = time.Minute

// upkeep is the background work of a shard.
type upkeep struct {
	relieving, choring bool // a job of that kind is under way
	flushed            survey[proto.Decree]
	sizes              survey[health.Size]
	flushes            uint64        // of all stores, when they were last asked for them
	retries            []func()      // what lacked space; see retryLater
	retryTold          time.Time     // when that was logged last
	membersShortage    atomic.Uint32 // the result of shortageOfMembers at the last tick
	postponedMoves     map[proto.GPID]postponedMove
	replies            membudget.Watch
	compiled           membudget.Account // the cache of compiled scripts; on the first shard
}

// tick does the periodic work of a shard and comes back.
func (sh *Shard) tick() {
	now, wall := sh.loop.Now(), sh.loop.Wall()
	sh.retry()
	sh.mutations.Budget.Sweep(now)
	sh.publish()
	if sh.id == 0 {
		sh.upkeep.countCompiledScripts(sh.opts.Limits.memory)
	}
	if sh.id == 0 && sh.upkeep.replies.Look(sh.opts.Limits.memory, time.Now(), sh.logger) {
		sh.background(func() message {
			debug.FreeOSMemory()
			return onLoop(func() {})
		})
	}
	records, rows := recordsPerTick, false
	sh.gradually(sh.everyPartition(nil), func(p *partition) {
		p.scanners.Expire(now)
		if p.idle(now) {
			p.close()
		}
		p.tune()
		p.local.updateOffer()
		p.integrity.tick()
		p.receipts.tick()
		if p.txns != nil {
			p.txns.Refresh()
		}
		resumeMove(p)
		p.reaper.Tick(sh.node.redis != nil)
		p.compact.StartIfDue(&p.settings.Compaction, wall)
		p.tickFilterPass(wall)
		p.hotReads.Look(now)
		p.hotWrites.Look(now)
		if records > 0 && p.assigned.refresh() {
			records--
		}
		rows = rows || p.awaitsRows()
	}, func() {
		if flushes := rocks.Flushes(); !sh.flushed.running && (flushes != sh.flushes || rows) {
			sh.flushes = flushes
			sh.surveyFlushes()
		}
		sh.log.AllowStranded(sh.isStranded)
		sh.relieveLog()
		sh.startChore()
		sh.archiver.Tick()
		sh.reportDuplications()
		sh.loop.AtMultiple(tickInterval, sh.tick)
	})
}

// counters are those of the shard, with what its parts count.
func (sh *Shard) counters() Stats {
	s := sh.stats
	s.ColdReads += sh.mutations.ColdReads
	s.Receipts, s.RepeatsAnswered, s.WritesExpired = sh.mutations.Budget.Stats(), sh.mutations.Repeats.Answered, sh.mutations.Repeats.Expired
	s.Unnamed = sh.auth.Anonymous()
	s.Rows, s.PeerDrops = sh.gets.Rows.Stats(), sh.peers.Drops
	return s
}

// publish makes the counters of the shard those that Node.Stats returns.
func (sh *Shard) publish() {
	stats := sh.counters()
	log := sh.log.Stats()
	stats.LogWrites, stats.LogSyncs, stats.LogBytes = log.Writes, log.Syncs, log.Bytes
	sh.published.Store(&stats)
}

// idle reports whether the replica is one that no configuration names, and that nobody has invited
// to learn for a while: what it has prepared would hold the log for ever.
//
// Nor is a replica needed for long that no configuration has ever named: a child whose split was
// given up. It is opened again if one does. Until the meta servers have described its table it stays
// open, because a recovery of their state may need it.
func (p *partition) idle(now int64) bool {
	if p.life.Open() && p.replica.Role() == consensus.Inactive && p.replica.Ballot() == 0 && p.assigned.Wanted().Ballot == 0 {
		_, described := p.shard.apps[p.gpid.App]
		return described && now-p.opened >= int64(unregisteredTime)
	}
	return p.assigned.Unneeded(&p.life, p.replica) && now-p.idleSince >= int64(p.shard.opts.Timing.Grace)
}

// survey asks stores what they may have to read from storage or wait for RocksDB to say, hence not
// on the loop. There is one of each kind under way at a time.
type survey[T any] struct {
	running bool
	asked   []*partition
	answers []T
}

// start has ask called in the background for the store of every partition that want lets through,
// and then take with the answers on the loop. It does nothing while the last one goes on.
func (s *survey[T]) start(sh *Shard, want func(*partition) bool, ask func(engine.Upkeep) T, take func(*partition, T)) {
	if s.running {
		return
	}
	s.asked, s.answers = nil, nil
	var stores []engine.Upkeep
	for _, p := range sh.partitions {
		if want(p) {
			p.Hold()
			s.asked, stores = append(s.asked, p), append(stores, p.committed.Upkeep())
		}
	}
	if len(stores) == 0 {
		return
	}
	s.running = true
	sh.background(func() message {
		for _, store := range stores {
			s.answers = append(s.answers, ask(store))
		}
		return onLoop(func() {
			s.running = false
			for i, p := range s.asked {
				take(p, s.answers[i])
				p.Release()
			}
		})
	})
}

// onLoop is a message that calls a function.
type onLoop func()

func (fn onLoop) deliver(*Shard) { fn() }

// surveyFlushes finds out up to which decree stores survive without the log, so that log segments
// can be freed, and has those whose rows may not be cached yet look whether they are steady.
func (sh *Shard) surveyFlushes() {
	sh.flushed.start(sh, func(p *partition) bool {
		return p.life.Open() && p.flushed < p.replica.Committed() || p.awaitsRows()
	}, func(store engine.Upkeep) proto.Decree {
		decree := store.FlushedDecree()
		store.Steady(true)
		return decree
	}, func(p *partition, d proto.Decree) { p.noteFlushed(d) })
}

// noteFlushed reports whether d is news.
func (p *partition) noteFlushed(d proto.Decree) bool {
	if !p.life.Open() || d <= p.flushed {
		return false
	}
	p.flushed = d
	p.step(&consensus.Event{Kind: consensus.EventFlushed, Decree: d})
	p.shard.log.FlushedUpTo(p.gpid, d)
	return true
}

// isStranded reports whether g has left the ballot of its records without committing the decree upTo.
func (sh *Shard) isStranded(g proto.GPID, upTo proto.Decree, ballot proto.Ballot) bool {
	p := sh.partitions[g]
	return p != nil && p.life.Open() && upTo > p.replica.Committed() && ballot < p.replica.Ballot()
}

// relieveLog flushes the partition that holds the oldest log segment which a flush can free, once the log is half full: a table
// that is hardly written must not keep the log of all others. What is prepared and not committed stays, and keeps its own segments.
func (sh *Shard) relieveLog() {
	if sh.relieving {
		return
	}
	if sh.log.UsedBytes() < sh.opts.Log.TotalSize/2 && !sh.flushesForSpace() {
		return
	}
	g, _, ok := sh.log.OldestHolder(func(g proto.GPID, upTo proto.Decree) bool {
		p := sh.partitions[g]
		return p != nil && (p.life.Failed() || p.life.Open() && upTo <= p.replica.Committed())
	})
	if !ok {
		return
	}
	p := sh.partitions[g]
	if p.life.Failed() {
		sh.salvage(p)
		return
	}
	store := p.settled()
	if store == nil {
		return
	}
	sh.relieving = true
	p.RunAsync(sh.node.background, func() func() {
		decree, err := store.Flush()
		return func() {
			sh.relieving = false
			if err != nil {
				p.StoreFailed(err)
			} else if p.noteFlushed(decree) {
				sh.relieveLog()
				sh.startChore()
			}
		}
	})
}

// startChore lets the background lane make, recycle and remove log files. After an error it is tried again with the next tick.
func (sh *Shard) startChore() {
	if sh.stopped { // while draining writes may still wait for the room that a chore makes
		return
	}
	c := sh.log.NextChore()
	if c == nil {
		return
	}
	sh.choring = true
	sh.background(func() message {
		c.Do()
		return &choreDone{chore: c}
	})
}

type choreDone struct{ chore *mutlog.Chore }

func (m *choreDone) deliver(sh *Shard) {
	sh.choring = false
	if err := sh.log.CompleteChore(m.chore); err != nil {
		sh.logger.Error("cannot create or remove shard log files", zap.Error(err))
		if datadir.NoSpace(err) {
			sh.node.space.MetNoSpace("")
		}
		return
	}
	sh.startChore()
	sh.log.Start()
}
