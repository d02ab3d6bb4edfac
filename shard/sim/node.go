package sim

import (
	"errors"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine/mem"
	"pegasus/engine/receipt"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/disk"
	"pegasus/netcore/health/stall"
	"pegasus/netcore/invariant"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Periods of a node's own timers, on its clock.
const (
	nodeTick   = 50 * millisecond
	metaBeacon = 500 * millisecond
	metaSilent = 3 * second
)

// media is what a node's disk holds of one partition beside the log: the store as of its last flush, and the highest ballot acted
// on. Each changes at one instant, because rocks and replica.json are atomic.
type media struct {
	store   *mem.Store
	ballot  proto.Ballot
	lineage proto.Lineage
	// partitions is what the replica has last learned of their number; see split.Partitions.
	partitions int32
	timestamp  int64                // of the newest mutation, of one that has no log yet
	kept       []consensus.Mutation // beside the store; nil: nothing is
	damaged    bool                 // some of that is lost
	receipts   savedReceipts
	damage
}

// node is one machine and the process on it. What is in the first block survives the process.
type node struct {
	s          *Sim
	id         int // machine
	name       proto.NodeID
	cluster    proto.ClusterUUID // stored when it is first admitted
	version    proto.ClusterVersion
	oldRelease bool
	births     int // of names
	disk       *disk.Mem
	media      []*media
	missing    []*media     // on disks that are not there
	wasCorrupt map[int]bool // by partition
	rate       float64      // of its clock
	base       int64        // its clock at true time 0
	slow       int64        // extra disk latency
	otherLoad  uint64       // bytes per second of disk traffic besides the log
	frozen     int          // stalls of the disk that have not ended
	bytes      int64        // capacity while a disk is full; 0: plenty

	up          bool
	life        int // grows with every start
	pausedAt    int64
	pausedUntil int64
	asleep      bool // with the machine: what was due is due as much later
	backlog     []func()
	started     int64 // own clock
	steps       int   // boundaries until a planned crash; 0: none planned

	log        *mutlog.Log
	writing    *mutlog.Write
	writes     int // log writes begun
	waiting    []waiter
	chores     bool
	choreAfter int64
	leases     *consensus.Leases
	keeper     clustertime.Keeper
	watchdog   watchdog
	monitor    linkMonitor
	watched    int    // names that leases know
	standing   uint64 // of leases, at the last tick
	parts      []*replica
	former     map[int]consensus.Promises // of the replicas that the process had before
	receipts   *receipt.Budget
	evictions  uint64 // of receipts, at the last tick
	guest      Process
	link       metaLink
	dropped    bool // the table is, as far as the node knows
	localReads bool // the table's setting, likewise
}

func newNode(s *Sim, id int) *node {
	n := &node{s: s, id: id, oldRelease: s.o.OldRelease, rate: 1, wasCorrupt: map[int]bool{}, media: make([]*media, s.o.most()), missing: make([]*media, s.o.most())}
	if s.o.On[FaultDrift] {
		// Up to a twelfth either way, which is what a daemon does that sets the time slowly.
		n.rate = (11 + 2*s.rng.Float64()) / 12
		n.base = s.rng.Int64N(1000 * second)
	}
	n.format()
	return n
}

// format gives the machine an empty disk; a process on it is a new node.
func (n *node) format() {
	n.births++
	n.cluster, n.version = proto.ClusterUUID{}, 0
	n.name = proto.NodeID{0: byte(n.id + 1), 1: byte(n.births)}
	n.s.slots[n.name] = n.id
	n.s.names = append(n.s.names, n.name)
	n.disk = disk.NewMem(n.s.rng.Uint64())
	n.bytes = 0
	clear(n.media)
	clear(n.missing)
}

// clock is the node's monotonic clock. It goes on while the process stands still.
func (n *node) clock() int64 { return n.base + int64(float64(n.s.q.now)*n.rate) + 1 }

// at runs do in the process after d nanoseconds of true time, if that process still lives by then. A paused process does it when
// it wakes up.
func (n *node) after(d int64, do func()) {
	life := n.life
	n.s.q.after(d, func() {
		if n.asleep && n.life == life && n.pausedUntil > n.s.q.now {
			n.s.q.after(n.pausedUntil-n.pausedAt, func() { n.run(life, do) })
			return
		}
		n.run(life, do)
	})
}

func (n *node) run(life int, do func()) {
	switch {
	case !n.up || n.life != life:
	case n.pausedUntil > n.s.q.now:
		n.backlog = append(n.backlog, func() { n.run(life, do) })
	default:
		do()
		n.endTurn()
	}
}

// pause stops the process. Messages and completions wait in kernel buffers. With the machine asleep
// its timers stand still as well.
func (n *node) pause(d int64, asleep bool) {
	if !n.up || n.pausedUntil > n.s.q.now {
		return
	}
	n.s.noteNode(n, "stands still for %d ms", d/millisecond)
	n.pausedAt, n.pausedUntil, n.asleep = n.s.q.now, n.s.q.now+d, asleep
	life := n.life
	n.s.q.after(d, func() {
		if n.life != life {
			return
		}
		if asleep && plantedbug.Is(consensus.ClockSleeps) {
			n.base -= int64(float64(d) * n.rate)
		}
		n.beacon() // before anything else, so that the leases know
		backlog := n.backlog
		n.backlog = nil
		for _, do := range backlog {
			do()
		}
	})
}

func logOptions(o Options) mutlog.Options {
	pending := 64 << 10
	if o.Pending > 0 {
		pending = o.Pending
	}
	return mutlog.Options{
		SegmentSize: o.SegmentSize, TotalSize: 48 * o.SegmentSize, MaxRecord: 4 << 10, MaxPending: pending, MaxPartitions: 16,
		MaxLarge: o.MaxLarge, IndexStride: 4 << 10, Recycle: 2,
	}
}

var simTiming = consensus.Timing{
	Beacon: 300 * time.Millisecond, Lease: 1500 * time.Millisecond, Grace: 2500 * time.Millisecond,
	Retry: 500 * time.Millisecond, Announce: 100 * time.Millisecond, HandOver: time.Second,
	Slow: 5 * time.Second, SlowPer: time.Minute,
}

// start brings the process up: recover stores and log, then talk to the world.
func (n *node) start() {
	invariant.Assertf(!n.up, "node %d started twice", n.id)
	n.up = true
	n.life++
	n.pausedUntil, n.backlog, n.steps = 0, nil, 0
	n.writing, n.writes, n.waiting = nil, 0, nil
	n.chores, n.choreAfter, n.watched = false, 0, 0
	n.parts, n.former = make([]*replica, n.s.o.most()), map[int]consensus.Promises{}
	n.started, n.keeper = n.clock(), clustertime.Keeper{}
	n.leases = consensus.NewLeases(n.name, uint64(n.life), simTiming, n.clock())
	n.watchdog = watchdog{detector: stall.NewDetector[proto.NodeID](stall.Half), probed: n.clock()}
	n.monitor = newLinkMonitor(n)
	n.link = metaLink{n: n}
	n.receipts, n.evictions = &receipt.Budget{Limit: n.s.o.Once.Budget, MaxAge: n.s.o.Once.MaxAge}, 0
	n.s.noteNode(n, "starts, life %d", int64(n.life))
	if n.s.guest != nil {
		n.guest = n.s.guest.Start(Node{n})
	}
	if !n.recover() {
		n.up = false
		n.s.q.after(second, n.startIfDown)
		return
	}
	n.watch()
	n.link.startSearch(0)
	n.tick()
	n.checkDelivery()
	n.endTurn()
}

func (n *node) startIfDown() {
	if !n.up {
		n.start()
	}
}

// watch keeps leases with every node that was ever registered: one that is gone for good must be accused all the same.
func (n *node) watch() {
	if n.watched != len(n.s.names) {
		n.watched = len(n.s.names)
		n.leases.Watch(n.s.names, n.clock())
		n.monitor.Watch(n.leases.Nodes())
	}
}

func (n *node) tick() {
	n.after(int64(float64(nodeTick)/n.rate), func() {
		now := n.clock()
		n.watch()
		n.watchDisk()
		n.beacon()
		n.monitor.tick()
		n.sweepReceipts()
		standing := n.leases.Standing(now)
		for _, r := range n.parts {
			if r != nil && n.up {
				r.timePasses(standing == n.standing)
				r.tick()
			}
		}
		n.standing = standing
		if n.up {
			n.link.tick()
			n.tick()
		}
	})
}

func (n *node) sendLease(to proto.NodeID, m proto.LeaseMessage) {
	if !plantedbug.Is(consensus.StallUntold) {
		m.DiskDelay = n.watchdog.verdict.Delay
	}
	n.monitor.sending(to, &m)
	from, bytes := n.name, proto.AppendLeaseMessage(nil, &m)
	n.s.toNode(n, to, len(bytes) > mtu, func(o *node) {
		var m proto.LeaseMessage
		if err := proto.ParseLeaseMessage(bytes, &m); err != nil {
			invariant.Assertf(false, "lease message: %v", err)
		}
		o.watchdog.detector.Heard(from, m.DiskDelay, o.clock())
		o.monitor.received(from, &m)
		if answer, ok := o.leases.OnMessage(from, &m, o.clock()); ok && !o.watchdog.verdict.Withdrawn {
			answer.Probe = m.Probe
			o.sendLease(from, answer)
			if beacon, due := o.leases.BeaconAlong(from, o.clock()); due {
				o.sendLease(from, beacon)
			}
		}
		o.leasesMoved()
	})
}

// leasesMoved has the replicas look at once at what a lease message or a death changed.
func (n *node) leasesMoved() {
	standing := n.leases.Standing(n.clock())
	if standing == n.standing {
		return
	}
	n.standing = standing
	for _, r := range n.parts {
		if r != nil && n.up {
			r.timePasses(false)
			r.tick()
		}
	}
}

// buried: the connections of this node to another one were reset and refused.
func (n *node) buried(name proto.NodeID) {
	n.leases.Died(name, n.clock())
	n.monitor.Died(name)
	n.beacon()
	n.leasesMoved()
}

func (n *node) beacon() {
	v := n.watchdog.verdict
	if (v.Slow || v.Withdrawn) && !plantedbug.Is(consensus.StallAccuses) {
		n.leases.Pause(n.clock())
	}
	if v.Withdrawn {
		return
	}
	for _, send := range n.leases.Beacon(n.clock(), nil) {
		n.sendLease(send.To, send.Message)
	}
}

// mourn tells all that can see it of the end of a process. What they see may be late.
func (s *Sim) mourn(dead *node, name proto.NodeID) {
	for _, o := range s.nodes {
		if o == dead || !o.up || !s.net.open(o.id, dead.id) {
			continue
		}
		late := s.duration(millisecond, 50*millisecond)
		if s.rng.IntN(20) == 0 {
			late = s.duration(millisecond, 3*second)
		}
		o.after(late, func() { o.buried(name) })
	}
}

// slander has nodes take living ones for dead, one or all, for a while.
func (s *Sim) slander() {
	by := s.anyNode()
	all := s.rng.IntN(3) == 0
	cut := s.rng.IntN(2) == 0
	for _, o := range s.nodes {
		if o == by || !all && s.rng.IntN(2) == 0 || !by.up {
			continue
		}
		s.noteNode(by, "takes %d for dead", int64(o.id))
		if cut {
			s.block(s.duration(50*millisecond, 6*second), func(f, t int) bool { return f == by.id && t == o.id })
		}
		name := o.name
		by.after(s.duration(0, 50*millisecond), func() { by.buried(name) })
	}
}

// endTurn starts what the turn made due: a log write, a chore.
func (n *node) endTurn() {
	if n.s.o.LocalReads && n.up {
		n.offerReadLeases()
	}
	if n.s.o.Splits > 0 && n.up {
		n.advanceSplits()
	}
	if !n.up {
		return
	}
	if n.writing == nil {
		if w := n.log.NextWrite(); w != nil {
			n.writing = w
			n.writes++
			n.watchdog.writeSince = n.clock()
			n.afterDisk(n.diskTime(), func() { n.complete(w) })
		}
	}
	if !n.chores && n.s.q.now >= n.choreAfter {
		if c := n.log.NextChore(); c != nil {
			n.chores = true
			n.afterDisk(n.diskTime(), func() {
				err := c.Do()
				n.chores = false
				if n.log.CompleteChore(c) != nil || err != nil {
					n.choreAfter = n.s.q.now + 200*millisecond
				}
			})
		}
	}
}

// diskTime is what a write with its sync takes.
func (n *node) diskTime() int64 {
	d := 50*microsecond + n.s.rng.Int64N(300*microsecond)
	if n.s.rng.IntN(100) == 0 {
		d += n.s.rng.Int64N(20 * millisecond)
	}
	if n.slow > 0 {
		d += n.slow/2 + n.s.rng.Int64N(n.slow)
	}
	return d
}

func (n *node) complete(w *mutlog.Write) {
	err := w.Do()
	_, bytes := w.Size()
	n.watchdog.speed.Wrote(time.Duration(n.clock()-n.watchdog.writeSince), bytes)
	n.writing, n.watchdog.writeSince = nil, 0
	moved, failed := n.log.Complete(w)
	if errors.Is(failed, mutlog.ErrNoSpace) {
		return
	}
	for _, d := range moved {
		r := n.parts[d.GPID.Part]
		if r == nil {
			continue
		}
		if err != nil {
			r.logFailed()
		} else {
			r.synced(mark{d.Ballot, d.Decree})
		}
		if !n.up {
			return
		}
	}
	if err != nil {
		n.wrote("log failed")
	} else {
		n.wrote("")
	}
}

// crash ends the process. A write under way reached the page cache in part; with power gone, the page cache goes too.
func (n *node) crash(power bool) {
	if !n.up {
		return
	}
	if power {
		n.s.noteNode(n, "loses power")
	} else {
		n.s.noteNode(n, "crashes")
	}
	n.up = false
	n.life++
	if !power {
		n.s.mourn(n, n.name)
	}
	if n.writing != nil {
		n.tear(n.writing)
		n.writing = nil
	}
	if power {
		n.disk.PowerLoss(n.s.rng)
	}
	for i, m := range n.media {
		if m != nil {
			n.media[i].store = m.store.Reopen()
		}
	}
	n.link.drop()
	n.s.net.closeConnections(n)
	n.parts = nil
}

// tear does what a dying machine may have done of a write: nothing, a part, or all of it, synced or not.
func (n *node) tear(w *mutlog.Write) {
	switch n.s.rng.IntN(3) {
	case 0:
		return
	case 1:
		n.disk.Inject(disk.Fault{Op: disk.OpWrite, Keep: n.s.rng.IntN(2000)})
	}
	// Nobody is left to hear of an error.
	_ = w.Do()
	n.disk.ClearFaults()
	n.armDisk()
}

// armDisk renews lasting conditions of the disk.
func (n *node) armDisk() {
	if n.bytes > 0 {
		n.disk.SetCapacity(n.bytes)
	} else {
		n.disk.SetCapacity(1 << 40)
	}
}
