package walk

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Plan describes one history completely: the size of the group, its settings and its steps.
type Plan struct {
	Nodes, WantMembers, MinMembers int
	// Drift selects which clocks run fast or slow. With 0, all are exact.
	Drift int
	// DeadNode stays down after the last step if it is down then and the group can do without it. A
	// negative value means none. An even value also sets Cluster.discardUnneeded.
	DeadNode        int
	KeepWriting     bool // Clients keep writing while the group settles.
	RealLogs        bool // Nodes run package mutlog beside the model of the log.
	Checksums       bool // The cluster version allows checksums from the start.
	UnsafeRollbacks bool // Disks are rolled back even where writes may be lost.
	Steps           []Step
	// Outage is a permanent fault after the steps. Variant selects its victim and its details.
	Outage  Outage
	Variant int
}

// newCluster creates the cluster of a plan, in which all nodes know the first configuration. It
// reuses the memory of old, which must not be used afterwards.
func (p *Plan) newCluster(old *Cluster) *Cluster {
	c := &Cluster{quiet: true, wantMembers: p.WantMembers, minMembers: p.MinMembers, realLogs: p.RealLogs && !bugNeedsModelLog(), discardUnneeded: p.DeadNode%2 == 0}
	c.inFlight, c.spareInFlight, c.delayed = old.inFlight[:0], old.spareInFlight[:0], old.delayed[:0]
	c.asks, c.spareAsks = old.asks[:0], old.spareAsks[:0]
	c.configs, c.committed = old.configs[:0], old.committed[:0]
	c.now = 1 // a lastFault of 0 means none
	c.pendingWrites, c.refusedWrites = map[uint64][]byte{}, map[string]bool{}
	c.mutationTree = mutationTree{checksumsAllowed: p.Checksums, checksumsFromStart: p.Checksums, unsafeRollbacks: p.UnsafeRollbacks, proposals: map[string]*proposal{}}
	first := consensus.Config{Ballot: 1, Primary: nodeID(0)}
	for i := 1; i < p.WantMembers; i++ {
		first.Secondaries = append(first.Secondaries, nodeID(i))
	}
	for i := range p.Nodes {
		n := old.nodes[i]
		if n == nil || plantedbug.Is(consensus.EncodeLate) { // that bug depends on the reuse of memory
			n = new(node)
		}
		n.effects.Reset()
		*n = node{
			c: c, id: i, files: files{hasFiles: i < p.WantMembers, applied: n.applied[:0]},
			effects: n.effects, beacons: n.beacons,
			inbox: n.inbox[:0], log: n.log[:0], pending: n.pending[:0],
		}
		c.nodes[i] = n
		if p.Drift > 0 {
			c.nodes[i].clockDrift = int64((p.Drift+i)%3 - 1)
		}
	}
	c.setRegister(first, 0, nil)
	for i := range p.Nodes {
		c.nodes[i].start()
	}
	c.eachNode(func(n *node) { n.handleConfig(&c.register) })
	return c
}

// catchPanic turns a panic, by which the core reports a broken invariant, into a failure.
func (c *Cluster) catchPanic(do func()) {
	defer func() {
		if p := recover(); p != nil {
			c.fail("panic", "%v", p)
		}
	}()
	do()
}

// Run replays a plan, lets the cluster settle, and returns the first failure or nil.
func (p *Plan) Run() *Failure {
	return p.run(true).failure
}

// Trace replays a plan and returns its events as text.
func (p *Plan) Trace() string { return p.run(false).output.String() }

func (p *Plan) run(quiet bool) *Cluster {
	c := p.newCluster(new(Cluster))
	c.quiet = quiet
	c.catchPanic(func() {
		for _, s := range p.Steps {
			c.printf("== %v\n", s)
			c.Do(s)
			c.checkReads()
			if c.failure != nil {
				return
			}
		}
		c.printf("== heal\n")
		c.finish(p)
	})
	return c
}

// settleTimeout is the time in which a group must settle after all faults have ended.
const settleTimeout = 60 * time.Second

// heal ends the faults of the network, of meta and of disks. wake is called for each node.
func (c *Cluster) heal(wake func(*node)) {
	c.Do(Step{Op: Heal})
	c.delayRules, c.metaPaused, c.asksToRefuse, c.lastFault = nil, false, 0, c.now
	c.eachNode(func(n *node) {
		n.logStalled, n.ballotStalled, n.diskFull, n.failNextStep = false, false, false, false
		n.mountPending = true
		wake(n)
	})
	for i := 0; i < len(c.delayed) && c.failure == nil; i++ { // no rule adds to them now
		c.deliverIfRunning(&c.delayed[i])
		c.runRounds(1)
	}
	c.delayed = c.delayed[:0]
}

// healAndSettle ends all faults, and waits until the group is complete and accepts writes.
func (c *Cluster) healAndSettle(deadNode int, load bool) {
	c.heal(func(n *node) {
		if n.down && n.id != deadNode {
			n.restart()
		}
		n.resume()
	})
	for _, write := range []bool{false, true} {
		from, floor := c.now, c.readFloor
		for c.failure == nil {
			if !c.canSelfHeal() {
				c.restartFailedNodes()
			}
			if load || write && c.readFloor == floor {
				c.nodes[nodeIndex(c.register.Primary)].proposeWrite()
			}
			c.runFor(500 * time.Millisecond)
			c.checkReads()
			why := c.whyUnsettled(c.wantMembers)
			if why == "" && (!write || c.readFloor > floor) {
				break
			}
			if c.now-from > int64(settleTimeout) {
				c.fail("live", "not at rest, or no write is answered: %s", why)
			}
		}
	}
}

// canSelfHeal reports whether some member has a working replica, and there are enough nodes to
// replace the others.
func (c *Cluster) canSelfHeal() bool {
	nodes, memberWorks := 0, false
	c.eachNode(func(n *node) {
		if n.down {
			return
		}
		nodes++
		member := c.register.Has(nodeID(n.id))
		memberWorks = memberWorks || member && !n.hasFailed()
	})
	return memberWorks && nodes >= c.wantMembers
}

// restartFailedNodes restarts each node that is down or has a failed replica, as an operator would.
func (c *Cluster) restartFailedNodes() {
	c.lastFault = c.now
	c.eachNode(func(n *node) {
		if n.hasFailed() || n.down {
			n.restart()
		}
	})
}

// Explorer draws plans.
type Explorer struct {
	rng *rand.Rand
	// Seen counts the visits of each abstract state. If it is nil, none are counted.
	Seen map[uint64]int

	// These are the bits RealLogs, Rollbacks and Checksums of the seed.
	realLogs  bool
	rollbacks bool
	checksums bool

	// The next history reuses this memory of the previous one.
	lastCluster *Cluster
	steps       []Step
}

// Counterexample is a failure with a history that causes it.
type Counterexample struct {
	Plan    Plan
	Failure *Failure
}

// HistoriesPerSession is the number of histories in a session.
const HistoriesPerSession = 20

// Session draws the histories of one seed, and stops at the first failure. It counts the abstract
// states that it reaches in seen, and returns the simulated time in nanoseconds.
func Session(seed uint64, seen map[uint64]int) (found *Counterexample, elapsed int64) {
	e := Explorer{rng: rand.New(rand.NewPCG(seed, 0x3a1c)), Seen: seen, realLogs: seed&RealLogs != 0, rollbacks: seed&Rollbacks != 0}
	e.checksums = seed&Checksums != 0
	e.lastCluster = clusterPool.Get().(*Cluster)
	for range HistoriesPerSession {
		plan, c := e.drawHistory()
		elapsed += c.now
		if c.failure != nil {
			return &Counterexample{plan, c.failure}, elapsed
		}
	}
	clusterPool.Put(e.lastCluster)
	return nil, elapsed
}

// clusterPool holds the clusters of finished sessions for reuse. Failed ones are left out: a panic
// leaves a cluster in an undefined state.
var clusterPool = sync.Pool{New: func() any { return new(Cluster) }}

// logShare is the number of histories of which one runs package mutlog.
const logShare = 16

// RealLogs is the seed bit with which all histories run package mutlog. They take three times as
// long, and only they have failed writes that reach the disk anyway.
const RealLogs = 1 << 63

// Rollbacks is the bit of a seed with which disks are rolled back and logs lost in its histories.
const Rollbacks = 1 << 62

// Checksums is the bit of a seed whose histories have checksums, from the start or after an upgrade.
const Checksums = 1 << 61

// drawHistory generates and runs a history step by step, choosing each step to fit the state that
// the earlier ones have produced.
func (e *Explorer) drawHistory() (Plan, *Cluster) {
	r := e.rng
	p := Plan{WantMembers: 2 + r.IntN(3)}
	p.Nodes = min(MaxNodes, p.WantMembers+r.IntN(2))
	if r.IntN(16) == 0 {
		p.WantMembers = 1 // its replica may move
	}
	p.MinMembers = 1 + r.IntN(p.WantMembers)
	p.DeadNode, p.KeepWriting, p.RealLogs = r.IntN(2*MaxNodes)-MaxNodes, r.IntN(2) == 0, r.IntN(logShare) == 0 || e.realLogs
	if r.IntN(3) == 0 {
		p.Drift = 1 + r.IntN(3)
	}
	if r.IntN(outageShare) == 0 {
		p.Outage, p.Variant = 1+Outage(r.IntN(int(RolledBack)-1)), r.IntN(1000)
	}
	if e.rollbacks {
		p.RealLogs = false // only the model of a log can be copied
		if r.IntN(outageShare) == 0 {
			p.Outage, p.Variant = RolledBack, r.IntN(1<<20)
		}
	}
	restores := rollbackSituations
	if e.checksums {
		p.Checksums, restores = r.IntN(4) > 0, checksumSituations
		p.UnsafeRollbacks = p.Checksums && r.IntN(3) == 0
	}
	c := p.newCluster(e.lastCluster)
	e.lastCluster, p.Steps = c, e.steps[:0]
	// Most histories use only some of the operations.
	var weights [Snapshot]int
	for op := range weights {
		weights[op] = []int{0, 0, 1, 3}[r.IntN(4)]
	}
	weights[RunFor], weights[Propose] = 6+r.IntN(10), 2+r.IntN(5)
	sum := 0
	for _, w := range weights {
		sum += w
	}
	special := r.IntN(4)
	c.catchPanic(func() {
		for n := 10 + r.IntN(50); len(p.Steps) < n; {
			var steps []Step
			if e.checksums && !c.checksumsFromStart && r.IntN(6) == 0 {
				steps = []Step{{Op: Finalize, A: e.drawNode(c)}}
			} else if e.rollbacks && r.IntN(6) == 0 {
				steps = restores[r.IntN(len(restores))](e, c)
			} else if r.IntN(8) < special {
				steps = situations[r.IntN(len(situations))](e, c)
			} else {
				at, op := r.IntN(sum), Op(0)
				for ; at >= weights[op]; op++ {
					at -= weights[op]
				}
				steps = []Step{e.drawStep(c, op)}
			}
			for _, s := range steps {
				p.Steps = append(p.Steps, s)
				c.Do(s)
				e.countState(c)
				c.checkReads()
				if c.failure != nil {
					return
				}
			}
		}
		c.finish(&p)
	})
	e.steps = p.Steps
	return p, c
}

// drawStep draws the arguments of a step so that it usually has an effect.
func (e *Explorer) drawStep(c *Cluster, op Op) Step {
	r := e.rng
	s := Step{Op: op, A: e.drawNode(c)}
	s.B = e.drawNode(c)
	switch op {
	case RunFor:
		s.N = []int{0, 0, 50, 100, 200, 500, 1000, 1600, 2600}[r.IntN(9)]
	case Propose:
		s.N = 1 + r.IntN(3)
		if r.IntN(4) > 0 {
			s.A = nodeIndex(c.register.Primary)
		}
	case Kill:
		s.N = r.IntN(4)
	case Start, Reboot, Resume, HealDisks:
		for i, n := range c.nodes {
			if n != nil && (op <= Reboot && n.down || op == Resume && n.paused || op == HealDisks && (n.logStalled || n.ballotStalled)) && r.IntN(2) == 0 {
				s.A = i
			}
		}
	case Cut:
		if r.IntN(6) == 0 {
			s.B = meta
		}
	case Delay, Duplicate:
		s.N = 1 + r.IntN(3)
		s.Kind = Kind(r.IntN(int(NonLease) + 1))
		if r.IntN(3) == 0 {
			s.A = -1
		}
		if r.IntN(3) == 0 {
			s.B = -1
		}
		if s.Kind == Ask {
			s.B = meta
		}
		if s.Kind == MetaReply {
			s.A = meta
		}
		if s.Kind == NonLease {
			s.N = 1000
		}
	case DeliverDelayed:
		s.N = r.IntN(max(1, len(c.delayed)))
	case HandOver, Remove:
		drawn := s.A
		s.A = nodeIndex(c.register.Primary)
		if k := len(c.register.Secondaries); k > 0 {
			s.B = nodeIndex(c.register.Secondaries[r.IntN(k)])
			if op == HandOver && drawn == s.B {
				s.A = s.B
			}
		}
	case Invite:
		s.A = nodeIndex(c.register.Primary)
	case UseStore:
		s.N = 1 + r.IntN(20)
	case Unmount, Mount:
		for i, n := range c.nodes {
			if n != nil && (op == Unmount && n.down || op == Mount && n.unmounted != nil) {
				s.A = i
			}
		}
	}
	return s
}

// drawNode draws a node, with a bias towards the register's primary.
func (e *Explorer) drawNode(c *Cluster) int {
	if e.rng.IntN(3) == 0 {
		return nodeIndex(c.register.Primary)
	}
	for {
		if i := e.rng.IntN(MaxNodes); c.nodes[i] != nil {
			return i
		}
	}
}

// countState counts the abstract state of the cluster.
func (e *Explorer) countState(c *Cluster) {
	if e.Seen != nil {
		e.Seen[c.abstractState()]++
	}
}

// abstractState hashes a summary of the state: each node's role, ballot and flags, and the order of
// its decrees.
func (c *Cluster) abstractState() uint64 {
	h := uint64(14695981039346656037)
	mix := func(v uint64) { h = (h ^ v) * 1099511628211 }
	order := func(a, b proto.Decree) uint64 {
		switch {
		case a < b:
			return 1
		case a > b:
			return 2
		}
		return 0
	}
	members := append(append(make([]proto.NodeID, 0, MaxNodes), c.register.Primary), c.register.Secondaries...)
	for i, n := range c.nodes {
		if n == nil {
			continue
		}
		at := slices.Index(members, nodeID(i))
		mix(uint64(min(at, 1) + 1))
		if n.down || n.paused || n.replica == nil {
			mix(7)
			continue
		}
		s := n.replica.State()
		mix(uint64(s.Role))
		mix(uint64(min(c.register.Ballot-s.Config.Ballot, 2)))
		flags := uint64(0)
		for i, f := range []bool{s.Asking, s.Holding, s.Reconciled, s.LogFailed, len(s.Learners) > 0, n.replica.MayRead(n.clock())} {
			if f {
				flags |= 1 << i
			}
		}
		mix(flags)
		mix(order(s.Committed, s.Verified) | order(s.Verified, s.Logged)<<2 | order(s.Logged, s.Prepared)<<4 |
			order(s.Committed, proto.Decree(len(c.committed)))<<6)
	}
	return h
}

// Shrink removes the steps that a failure does not need.
func (f *Counterexample) Shrink() {
	for shrunk := true; shrunk; {
		shrunk = false
		for size := max(1, len(f.Plan.Steps)/2); size > 0; size /= 2 {
			for i := 0; i+size <= len(f.Plan.Steps); {
				try := f.Plan
				try.Steps = slices.Concat(f.Plan.Steps[:i], f.Plan.Steps[i+size:])
				if failure := try.Run(); failure != nil && failure.Checker == f.Failure.Checker {
					f.Plan, f.Failure, shrunk = try, failure, true
				} else {
					i += size
				}
			}
		}
	}
}

// String formats the history as a script.
func (f *Counterexample) String() string {
	return fmt.Sprintf("%v\ncluster nodes=%d want=%d min=%d drift=%d bury=%d load=%v log=%v checksums=%v reckless=%v outage=%v victim=%d\n%s",
		f.Failure, f.Plan.Nodes, f.Plan.WantMembers, f.Plan.MinMembers, f.Plan.Drift, f.Plan.DeadNode, f.Plan.KeepWriting, f.Plan.RealLogs,
		f.Plan.Checksums, f.Plan.UnsafeRollbacks, f.Plan.Outage, f.Plan.Variant, formatScript(f.Plan.Steps))
}
