package shard

import (
	"sync/atomic"

	"go.uber.org/zap"

	"pegasus/engine/rrdb"
	"pegasus/netcore/loop"
	"pegasus/netcore/loop/lag"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/catchup"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/turnqueue"
	"pegasus/shard/internal/network/relay"
	"pegasus/shard/internal/network/transport"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/redis/redisport"
	"pegasus/shard/internal/request/apply"
	"pegasus/shard/internal/request/logwriter"
	"pegasus/shard/internal/request/lookup"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/transactions"
	"pegasus/shard/redisserver"
)

// Shard is one event loop of a node and the sole owner of the partitions that Placement gives it.
// All its methods run on that loop. It is the loop's handler: Opened, Data, Closed (session.go),
// Message and Turn.
type Shard struct {
	id     proto.ShardID
	node   *Node
	opts   *Options
	logger *zap.Logger
	loop   *loop.Loop[message]
	lag    *lag.Meter // of the loop
	phase             // from the start to the end of the server

	partitions map[proto.GPID]*partition
	lost       lostReplicas
	assigned                // what meta has said
	touched    []*partition // that have work to do at the end of this turn

	applying    apply.Shard       // what is committed, into the stores
	log         *logwriter.Writer // of all partitions
	logPause    logPause
	peers       *transport.Links
	learning    catchup.Env         // what replicas serve learners with
	relays      *relay.Relays       // requests that others answer for this node
	invitations catchup.Invitations // for replicas that are not open yet

	replies      session.Replies
	forwards     session.Forwards // requests for other shards
	writing                       // what becomes mutations
	reading                       // gets, ranges and scans
	ticks        replicaTicks
	features     // the packages beside the data path
	upkeep       // what no event reminds it of
	tally        // what it counts
	delayed      delayedRequests
	ledger       *fairshare.Ledger
	queues       turnqueue.Queues // work that waits for its table's share of the loop
	warm         warmer
	redis        []*redisClient // that have requests to make
	writeIDs     redisserver.WriteIDs
	pubsub       *redisport.Broker
	transactions transactions.Shard
	arrived      proto.ReplMessage // the one being taken
	denying      bool              // clients get no answers; see remote command replica.deny-client

	seen        int64 // what the node's clock said when it was read last; see clock
	clockOffset int64 // of the node's clock against the loop's
}

// phase is where a shard is between the start of its server and the end.
type phase struct {
	started           bool          // all loops of the node exist, and Shard.loop is set
	draining, stopped bool          // see Node.Stop
	silent            bool          // replicas take no more steps
	closing           bool          // requests are no longer read; see closeClients
	drained           chan struct{} // closed when a drain has come to its end
}

// assigned is what meta has described.
type assigned struct {
	apps   map[int32]proto.AppInfo       // tables
	tables map[int32]proto.TableSettings // and what else it said of them
}

// reading is what reads share.
type reading struct {
	gets  lookup.Gets[getCall]
	reads *readlane.Reads // those that may have to wait for storage

	earlierEnv rrdb.Env // see partition.envAt
}

// tally is what a shard counts. A copy of its stats is published once a second.
type tally struct {
	stats     Stats
	logMeter  meter.Log
	published atomic.Pointer[Stats]
}

// Message delivers one message from the mailbox.
func (sh *Shard) Message(m *message) {
	(*m).deliver(sh)
	if a, ok := (*m).(*assignment); ok {
		for i := range a.apps {
			sh.relays.NoteTable(&a.apps[i], sh.tables[a.apps[i].AppID].Splitting)
		}
	}
}

// Turn processes the work queued in this iteration, in the order that lets one thing feed the next:
// commits change the stores and free the pipeline, writes become mutations, mutations go to the
// log, gets see every commit, replies and forwards leave. What recovery left to do waits until the
// shard has started: a loop has its first turns before whoever starts it knows the loop.
func (sh *Shard) Turn() {
	if !sh.started {
		return
	}
	if sh.log.PauseOver() {
		sh.resumeLog()
	}
	sh.processTouched()
	for len(sh.redis) > 0 || sh.transactions.Pending() {
		sh.transactions.Resume()
		sh.resumeRedis()
		sh.processTouched()
	}
	sh.startLog()
	sh.lag.Mark(lag.Output, 0)
	sh.peers.Flush()
	sh.sendBatches()
	sh.queues.EndTurn(sh.recent())
	if sh.draining {
		sh.checkDrained()
	}
}

// processTouched ends the turn of every partition that has something to do.
func (sh *Shard) processTouched() {
	for i := 0; i < len(sh.touched); {
		for ; i < len(sh.touched); i++ {
			sh.touched[i].turn()
		}
		sh.runGets() // a store that fails touches its partition once more
	}
	clear(sh.touched)
	sh.touched = sh.touched[:0]
}

// turn does what a partition has to do at the end of a turn. Commits come first: they free the
// pipeline, and atomic operations are evaluated on what they change.
func (p *partition) turn() {
	if p.committed.Len() > 0 {
		p.shard.lag.Mark(lag.Apply, p.gpid.App)
	}
	if !p.life.Open() {
		p.failPending()
	} else {
		p.finish()
	}
	if p.writes.Current != nil || p.writes.Queue.Len() > 0 {
		p.shard.lag.Mark(lag.Writes, p.gpid.App)
	}
	evaluateWrites(p)
	if p.writes.Current != nil && p.shard.log.ShouldHold() && !p.shard.opts.Plain.Has(PlainHold) {
		p.shard.held = append(p.shard.held, p)
	} else {
		p.Propose()
	}
	if p.pending&workPersist != 0 {
		p.assigned.adopt()
	}
	if p.life.Failed() {
		p.failPending() // it may have failed in one of the steps above
	}
	if p.split != nil {
		p.split.advance()
	}
	if p.writes.Tracked() && p.writes.Quiet() {
		p.writes.Untrack()
	}
	reads := p.pending & workRead
	p.pending = 0
	if p.committed.Due() {
		p.note(workCommit) // one of the steps above has committed more
		p.pending |= reads
	}
	if p.held != nil && (p.held.liveUntil != p.writes.LiveUntil() || p.held.unfenced != p.writes.Unfenced()) {
		p.resumeReads()
	}
}

// message is what a shard's mailbox carries. Its deliver method runs on the loop of the receiving
// shard.
type message interface {
	deliver(sh *Shard)
}

// newRun begins to count requests like c, which are answered at now.
func (p *partition) newRun(c *session.Call, now int64) meter.Run {
	r := meter.Run{Meter: &p.meter, Now: now}
	if p.throttles != nil {
		r.Budget = p.throttles.Budget()
	}
	r.Next(c.To.Code, c.Arrived())
	return r
}

// needsExplanation reports whether a request that is answered now needs a latency breakdown,
// because it is slow or traced.
func (p *partition) needsExplanation(c *session.Call, now int64) bool {
	return now-c.Arrived() >= p.slowAfter || c.Trace != 0
}

// clock reads the server's monotonic clock in nanoseconds, which is the same for all shards. The
// reading is cached; see recent.
func (sh *Shard) clock() int64 {
	sh.seen = sh.node.leases.now()
	return sh.seen
}

// recent returns the last clock reading of this turn, or else the start of the turn.
func (sh *Shard) recent() int64 { return max(sh.seen, sh.turnStart()) }

// turnStart is the beginning of this turn on the server's clock.
func (sh *Shard) turnStart() int64 { return sh.loop.Now() + sh.clockOffset }

// alignClock measures the offset between the loop's clock and the server's. Both are monotonic and
// run at the same rate.
func (sh *Shard) alignClock() { sh.clockOffset = sh.node.leases.now() - sh.loop.ReadClock() }
