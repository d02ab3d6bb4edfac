// Package monitor exports a replica server's metrics: to Prometheus, and under the names of Apache
// Pegasus to its tools. It runs off the loops.
//
// Once a second the Collector sends every shard a Snapshot through its mailbox. The shard fills it
// with copies of its counters and returns it: nothing is shared, no loop takes a lock, and the
// memory is reused. Each shard has two snapshots, one in flight and one being read. Unchanged
// values are not copied again, so an idle replica costs its loop one comparison per kind of
// request.
//
// A loop that hangs keeps its snapshot. Its metrics then stop changing, and the log reports it.
package monitor

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/receipt"
	"pegasus/engine/rocks"
	"pegasus/engine/rowcache"
	"pegasus/netcore/lane"
	"pegasus/netcore/loop"
	"pegasus/netcore/loop/lag"
	"pegasus/netcore/loop/mailbox"
	"pegasus/netcore/metric"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/network/transport"
	"pegasus/shard/internal/observability/hotkey"
	"pegasus/shard/internal/observability/loopstall"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/request/secondaryread"
	"pegasus/shard/internal/storage/datadir"
)

const (
	collectInterval = time.Second
	earlyRounds     = 30
	// percentilesEvery is the number of rounds in the period that percentiles cover.
	percentilesEvery = 10
	// sizesEveryRounds is the number of rounds between measurements of the stores' sizes, which
	// query every store.
	sizesEveryRounds = 10
)

// Stats count a shard's work since it started.
type Stats struct {
	Gets, Ranges, Writes uint64 // requests answered
	Mutations            uint64 // proposed
	Forwarded            uint64 // frames that arrived on the wrong loop
	CrossLoop            uint64 // batches of requests, replies or replication messages posted to another loop
	ColdReads            uint64 // reads that had to touch storage
	LogReads             uint64 // ranges of the log read for learners
	Checkpoints          uint64 // made for learners
	Installs             uint64 // checkpoints of other nodes that became the store
	PeerDrops            uint64 // frames to other nodes that could not be sent
	LogRefusals          uint64 // mutations of a primary that the log had no room for
	Stalls               uint64 // how often a store took no writes, because its flushes or compactions lag behind
	LogWrites, LogSyncs  uint64 // write calls of the shard log, and how many of them were followed by an fdatasync
	LogBytes             uint64
	Rows                 rowcache.Stats
	Unnamed              uint64 // open sessions of clients that have not logged in

	Receipts        receipt.Stats
	RepeatsAnswered uint64 // with the reply in a receipt
	WritesExpired   uint64 // refused because a receipt may be missing
}

// Snapshot is a shard's counters at one moment. The shard fills in the exported fields and calls
// Replica for each of its replicas, then Done.
type Snapshot struct {
	At       int64     // the server's clock
	Time     time.Time // the cluster time
	Stats    Stats
	Failures meter.Failures
	LogMeter meter.Log
	Log      mutlog.Stats
	Links    transport.Health // of shard 0
	Replicas map[proto.GPID]*Replica
	Accounts map[int32]Account // by the ID of the table
	// TableFailures are those since the shard's previous snapshot.
	TableFailures meter.TableFailures
	// Replies has the unread replies of each tenant, in bytes, while their memory is scarce.
	Replies map[fairshare.Name]int64
	// Last marks the end of a period, which resets the hot key counters.
	Last bool

	shard int
	round uint64
	back  chan *Snapshot
}

// The states of a replica: its role while it is in service, or else the reason why it is not.
const (
	Inactive   = "inactive"
	Primary    = "primary"
	Secondary  = "secondary"
	Learner    = "learner"
	Opening    = "opening"
	Closing    = "closing"
	Failed     = "failed"
	Installing = "installing"
)

var roles = []string{Inactive, Primary, Secondary, Learner, Opening, Closing, Failed, Installing}

// Replica is a shard's snapshot of one replica.
type Replica struct {
	GPID       proto.GPID
	Table      string
	Disk       string
	Role       string
	Compaction proto.ManualCompactionStatus

	Prepared, Committed, Flushed proto.Decree
	InFlight, Scanners           int
	// ArchiveLag is how far the archive of a primary is behind; 0 on other replicas and in tables
	// without an archive.
	ArchiveLag time.Duration
	// DuplicationLag is how long the oldest write has waited to reach another cluster; 0 if the
	// replica is not duplicated, negative until a new primary has computed it.
	DuplicationLag time.Duration
	// Duplications are those of a primary.
	Duplications []proto.DuplicationState

	Store engine.Upkeep // nil unless it is open
	Kinds meter.Meter   // a copy
	// ThrottledReads and ThrottledWrites count since the replica was opened.
	ThrottledReads, ThrottledWrites meter.Throttled
	// Transactions counts likewise. InDoubt counts those of a primary by the awaited partition.
	Transactions meter.Transactions
	InDoubt      map[proto.GPID]int
	// SecondaryReads counts likewise. HasLocalReads is set once the table has had local reads.
	SecondaryReads secondaryread.Counts
	HasLocalReads  bool
	// HotReads and HotWrites are of the period that the last snapshot with Last has ended.
	HotReads, HotWrites *hotkey.Sketch

	seen uint64 // round
}

// Replica returns the entry to fill in for a replica. It holds the previous values.
func (s *Snapshot) Replica(g proto.GPID) *Replica {
	r := s.Replicas[g]
	if r == nil {
		r = &Replica{GPID: g}
		s.Replicas[g] = r
	}
	r.seen = s.round
	return r
}

// Done returns the snapshot to the collector. It never blocks.
func (s *Snapshot) Done() {
	for g, r := range s.Replicas {
		if r.seen != s.round {
			delete(s.Replicas, g)
		}
	}
	s.back <- s // has room for all snapshots in flight
}

// Loop provides an event loop's statistics to any goroutine.
type Loop interface {
	Snapshot() loop.Stats
	Mailbox() mailbox.Stats
	Lag() *lag.Meter
}

// Shard is a source of snapshots.
type Shard struct {
	Loop Loop
	// Ask has the shard fill in a snapshot. The error means that the loop has stopped.
	Ask func(*Snapshot) error
}

// Server describes the replica server whose metrics are collected.
type Server struct {
	Version, Commit string
	Started         time.Time
	Shards          []Shard
	Lanes           []*lane.Lane
	Logins          bool       // authentication is enabled
	Unknown         func() int // connections of servers that are not known as members; set with Logins
	Shared          *rocks.Shared
	Disks           *datadir.Set
	Health          *datadir.Health
	Memory          *membudget.Budget
	Stalls          *loopstall.Recorder
	Logger          *zap.Logger
	// ProblemsChanged is called when a problem of Pressure has begun or ended.
	ProblemsChanged func()
}

// Collector polls the shards and holds their latest snapshots.
type Collector struct {
	Server
	Export   *export.Exporter
	Pressure Pressure

	arrived  chan *Snapshot
	series   *series
	pulses   []pulse // by shard
	assessed bool    // the current round has been passed to Pressure

	mu      sync.Mutex  // guards the following fields against readers
	newest  []*Snapshot // by shard; nil before the first
	spare   []*Snapshot
	periods map[proto.GPID]*replicaPeriod
	sizes   map[proto.GPID]engine.Stats
	files   map[proto.GPID]int // table files with records
	totals  totals
	usage   usage

	recent atomic.Pointer[map[proto.GPID]*Load] // for the loops, which must not wait for mu
}

// replicaPeriod is the last period of a replica.
type replicaPeriod struct {
	shard   int
	base    meter.Meter // at the end of the period
	recent  [meter.Kinds]*metric.Histogram
	carried [meter.Kinds]kindLoad
	load    Load
}

// kindLoad is the volume of one kind of request in a period.
type kindLoad struct{ bytes, units uint64 }

// Load summarizes a replica's last period. Latencies are in nanoseconds.
type Load struct {
	ReadP50, ReadP99, WriteP50, WriteP99 int64
	Hot                                  []proto.HotKey
}

// New makes the collector of a server; Run does the work.
func New(s Server) *Collector {
	c := &Collector{
		Server: s, Export: export.New(), arrived: make(chan *Snapshot, 2*len(s.Shards)), newest: make([]*Snapshot, len(s.Shards)),
		periods: map[proto.GPID]*replicaPeriod{}, sizes: map[proto.GPID]engine.Stats{},
	}
	for i := range s.Shards {
		c.spare = append(c.spare, NewSnapshot(i, c.arrived))
		c.pulses = append(c.pulses, pulse{answered: true}) // it has not been asked yet
	}
	c.series = newSeries(c)
	return c
}

// NewSnapshot returns a snapshot for a shard. Done sends it to back.
func NewSnapshot(shard int, back chan *Snapshot) *Snapshot {
	return &Snapshot{shard: shard, back: back, Replicas: map[proto.GPID]*Replica{}, Accounts: map[int32]Account{}}
}

// Renew prepares the snapshot to be filled in once more.
func (s *Snapshot) Renew(last bool) {
	s.round, s.Last = s.round+1, last
	s.Replies = nil
	clear(s.Accounts)
	clear(s.TableFailures)
}

// Recent is the load of a replica in its last period; nil before that is known. It must not be
// changed. It never blocks.
func (c *Collector) Recent(g proto.GPID) *Load {
	if all := c.recent.Load(); all != nil {
		return (*all)[g]
	}
	return nil
}

// Run collects until stop is closed.
func (c *Collector) Run(stop <-chan struct{}) {
	tick := time.NewTicker(collectInterval)
	defer tick.Stop()
	// Replicas open one by one at startup, and early scrapes should see them.
	early := time.NewTicker(collectInterval / 10)
	defer early.Stop()
	for round := uint64(1); ; {
		select {
		case a := <-c.arrived:
			c.absorb(a)
			if !slices.Contains(c.spare, nil) {
				c.assess()
			}
		case <-early.C:
			if round > earlyRounds {
				early.Stop()
				continue
			}
			c.series.update()
			if round%percentilesEvery != 0 { // a snapshot in flight would miss the end of the period
				c.ask(1)
			}
		case <-tick.C:
			c.feelPulses()
			c.assess()
			c.assessed = false
			c.ask(round)
			c.series.update()
			if round%sizesEveryRounds == 1 {
				c.measure()
			}
			round++
		case <-stop:
			return
		}
	}
}

// assess passes a round to Pressure once: when all loops have answered, or else at its end.
func (c *Collector) assess() {
	if !c.assessed && c.Pressure.observe(c.newest, c.Memory, c.Logger) {
		c.ProblemsChanged()
	}
	c.assessed = true
}

// ask sends each shard its spare snapshot, unless that is still in flight.
func (c *Collector) ask(round uint64) {
	for i, sh := range c.Shards {
		if a := c.spare[i]; a != nil {
			c.spare[i] = nil
			a.Renew(round%percentilesEvery == 0)
			if sh.Ask(a) != nil {
				c.spare[i] = a // the loop has stopped
			}
		}
	}
}

func (c *Collector) absorb(a *Snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := a.shard
	c.answers(i)
	if c.spare[i] = c.newest[i]; c.spare[i] == nil {
		c.spare[i] = NewSnapshot(i, c.arrived)
	}
	c.usage.advance(a)
	c.totals.advance(c.newest[i], a, c.usage.addRequests)
	c.newest[i] = a
	c.totals.expire(c.newest)
	if a.Last {
		c.endPeriod(a)
	}
}

// EndPeriod ends the present period of all replicas before its time.
func (c *Collector) EndPeriod() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range c.newest {
		if a != nil {
			c.endPeriod(a)
		}
	}
}

// endPeriod computes the per-period values of a shard's replicas: percentiles and hot keys. The
// caller holds the lock.
func (c *Collector) endPeriod(a *Snapshot) {
	for g, p := range c.periods {
		if a.Replicas[g] == nil && p.shard == a.shard {
			delete(c.periods, g)
		}
	}
	for g, r := range a.Replicas {
		p := c.periods[g]
		if p == nil {
			p = &replicaPeriod{shard: a.shard}
			c.periods[g] = p
		}
		p.end(r)
	}
	recent := make(map[proto.GPID]*Load, len(c.periods))
	for g, p := range c.periods {
		load := p.load
		recent[g] = &load
	}
	c.recent.Store(&recent)
}

// end computes the values since the end of the previous period.
func (p *replicaPeriod) end(r *Replica) {
	var reads, writes metric.Histogram
	for k, m := range r.Kinds {
		if m == nil {
			p.base[k], p.recent[k], p.carried[k] = nil, nil, kindLoad{}
			continue
		}
		base := p.base[k]
		if base == nil || base.Latency.Count() > m.Latency.Count() {
			base = &noneCounted
		}
		if p.recent[k] == nil {
			p.recent[k], p.base[k] = new(metric.Histogram), new(meter.Requests)
		}
		p.recent[k].Since(&m.Latency, &base.Latency)
		p.carried[k] = kindLoad{m.Bytes - base.Bytes, m.Units - base.Units}
		*p.base[k] = *m
		if meter.Kind(k).Write() {
			writes.Merge(p.recent[k])
		} else {
			reads.Merge(p.recent[k])
		}
	}
	seconds := (percentilesEvery * collectInterval).Seconds()
	p.load = Load{
		ReadP50: reads.Quantile(0.5), ReadP99: reads.Quantile(0.99), WriteP50: writes.Quantile(0.5), WriteP99: writes.Quantile(0.99),
		Hot: append(r.HotReads.Hottest(false, seconds), r.HotWrites.Hottest(true, seconds)...),
	}
}

// percentiles returns the last period's percentiles; zeros for a kind without requests.
func (p *replicaPeriod) percentiles(k meter.Kind) (v export.Percentiles) {
	if p != nil && p.recent[k] != nil {
		v = export.PercentilesOf(p.recent[k])
	}
	return v
}

var noneCounted meter.Requests

// measure queries the stores' statistics. It may block on them.
func (c *Collector) measure() {
	stores := map[proto.GPID]engine.Upkeep{}
	c.Look(func(r *Replica) {
		if r.Store != nil {
			stores[r.GPID] = r.Store
		}
	})
	sizes := make(map[proto.GPID]engine.Stats, len(stores))
	files := make(map[proto.GPID]int, len(stores))
	for g, s := range stores {
		sizes[g], files[g] = s.Stats(), countFiles(s)
	}
	c.mu.Lock()
	c.sizes, c.files = sizes, files
	c.mu.Unlock()
}

// countFiles returns the number of a store's table files that hold records.
func countFiles(store engine.Upkeep) (n int) {
	if s, ok := store.(engine.Scrubbable); ok {
		files, _ := s.TableFiles() // a closed store has none
		for _, f := range files {
			if f.Keys != nil {
				n++
			}
		}
	}
	return n
}

// Look calls fn for every replica while holding the lock.
func (c *Collector) Look(fn func(*Replica)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.each(fn)
}

// each is Look for callers that hold the lock.
func (c *Collector) each(fn func(*Replica)) {
	for _, a := range c.newest {
		if a != nil {
			for _, r := range a.Replicas {
				fn(r)
			}
		}
	}
}

// label makes a table's name fit for a label: metrics take valid UTF-8 only.
func label(table string) string { return strings.ToValidUTF8(table, "?") }
