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

// Plan is one history: how big the group is, and what happens to it.
type Plan struct {
	Nodes, Want, Min int
	Drift            int  // clocks run apart; 0: not
	Bury             int  // a node that does not come back if it is dead in the end and the others can do without; -1: none
	Load             bool // clients go on to write while the group comes to rest
	Log              bool // nodes run package mutlog beside the model of a log
	Checksums        bool // the cluster version allows them from the start
	Reckless         bool // disks are rolled back even where writes may be lost
	Steps            []Step
	// Outage is a fault that follows the steps and never ends; Victim chooses whom it strikes, and how.
	Outage Outage
	Victim int
}

// begin creates the cluster of a plan, in which all nodes know the first configuration. It reuses
// the memory of old, which must not be used afterwards.
func (p *Plan) begin(old *Cluster) *Cluster {
	c := &Cluster{quiet: true, want: p.Want, min: p.Min, real: p.Log && !modelOnly(), tidy: p.Bury%2 == 0}
	c.mail, c.spareMail, c.late = old.mail[:0], old.spareMail[:0], old.late[:0]
	c.asks, c.spareAsks = old.asks[:0], old.spareAsks[:0]
	c.past, c.history = old.past[:0], old.history[:0]
	c.now = 1 // a trouble time of 0 means none
	c.tokens, c.void = map[uint64][]byte{}, map[string]bool{}
	c.branches = branches{finalized: p.Checksums, chained: p.Checksums, reckless: p.Reckless, proposals: map[string]*proposal{}}
	first := consensus.Config{Ballot: 1, Primary: nodeID(0)}
	for i := 1; i < p.Want; i++ {
		first.Secondaries = append(first.Secondaries, nodeID(i))
	}
	for i := range p.Nodes {
		n := old.nodes[i]
		if n == nil || plantedbug.Is(consensus.EncodeLate) { // that bug shows how memory is used
			n = new(node)
		}
		n.effects.Reset()
		*n = node{
			c: c, id: i, files: files{there: i < p.Want, applied: n.applied[:0]},
			effects: n.effects, beacons: n.beacons,
			inbox: n.inbox[:0], log: n.log[:0], pending: n.pending[:0],
		}
		c.nodes[i] = n
		if p.Drift > 0 {
			c.nodes[i].pace = int64((p.Drift+i)%3 - 1)
		}
	}
	c.register(first, 0, nil)
	for i := range p.Nodes {
		c.nodes[i].start()
	}
	c.each(func(n *node) { n.told(&c.reg) })
	return c
}

// guarded turns a panic, which is how the core says that an invariant is broken, into a failure.
func (c *Cluster) guarded(do func()) {
	defer func() {
		if p := recover(); p != nil {
			c.fail("panic", "%v", p)
		}
	}()
	do()
}

// Run replays a plan and lets the cluster come to rest.
func (p *Plan) Run() *Failure {
	return p.run(true).failure
}

// Tell replays a plan and says in words what happened.
func (p *Plan) Tell() string { return p.run(false).out.String() }

func (p *Plan) run(quiet bool) *Cluster {
	c := p.begin(new(Cluster))
	c.quiet = quiet
	c.guarded(func() {
		for _, s := range p.Steps {
			c.printf("== %v\n", s)
			c.Do(s)
			c.reads()
			if c.failure != nil {
				return
			}
		}
		c.printf("== heal\n")
		c.finish(p)
	})
	return c
}

// restPatience is how long a group may take to come to rest when nothing hinders it any more.
const restPatience = 60 * time.Second

// heal ends the faults of the network, of meta and of disks. wake is called for each node.
func (c *Cluster) heal(wake func(*node)) {
	c.Do(Step{Op: Heal})
	c.nets, c.deaf, c.reject, c.trouble = nil, false, 0, c.now
	c.each(func(n *node) {
		n.stuckLog, n.stuckBallot, n.full, n.scratch = false, false, false, false
		n.mounts = true
		wake(n)
	})
	for i := 0; i < len(c.late) && c.failure == nil; i++ { // no net adds to them now
		c.arriveLate(&c.late[i])
		c.flow(1)
	}
	c.late = c.late[:0]
}

// end heals everything and waits until the group is as the table wants it and takes writes.
func (c *Cluster) end(bury int, load bool) {
	c.heal(func(n *node) {
		if n.down && n.id != bury {
			n.restart()
		}
		n.resume()
	})
	for _, write := range []bool{false, true} {
		from, floor := c.now, c.floor
		for c.failure == nil {
			if !c.whole() {
				c.repair()
			}
			if load || write && c.floor == floor {
				c.nodes[index(c.reg.Primary)].write1()
			}
			c.live(500 * time.Millisecond)
			c.reads()
			why := c.rest(c.want)
			if why == "" && (!write || c.floor > floor) {
				break
			}
			if c.now-from > int64(restPatience) {
				c.fail("live", "not at rest, or no write is answered: %s", why)
			}
		}
	}
}

// whole reports whether some member has a working replica, and there are enough nodes to replace
// the others.
func (c *Cluster) whole() bool {
	nodes, whole := 0, false
	c.each(func(n *node) {
		if n.down {
			return
		}
		nodes++
		member := c.reg.Has(nodeID(n.id))
		whole = whole || member && !n.failed()
	})
	return whole && nodes >= c.want
}

// repair restarts failed nodes, as an operator would; they keep their durable state.
func (c *Cluster) repair() {
	c.trouble = c.now
	c.each(func(n *node) {
		if n.failed() || n.down {
			n.restart()
		}
	})
}

// Explorer draws plans.
type Explorer struct {
	rng *rand.Rand
	// Seen counts the abstract states that were reached.
	Seen map[uint64]int

	logs      bool // in all histories
	rollbacks bool
	checksums bool

	// Memory of the previous history, for reuse.
	last  *Cluster
	steps []Step
}

// Found is a failure with the shortest history that was found for it.
type Found struct {
	Plan    Plan
	Failure *Failure
}

// Histories is the number of histories in a session.
const Histories = 20

// Session draws the histories of one seed, and stops at the first failure. It counts the abstract
// states that it meets in seen, and says how many nanoseconds passed in the clusters.
func Session(seed uint64, seen map[uint64]int) (found *Found, virtual int64) {
	e := Explorer{rng: rand.New(rand.NewPCG(seed, 0x3a1c)), Seen: seen, logs: seed&RealLogs != 0, rollbacks: seed&Rollbacks != 0}
	e.checksums = seed&Checksums != 0
	e.last = spent.Get().(*Cluster)
	for range Histories {
		plan, c := e.draw()
		virtual += c.now
		if c.failure != nil {
			return &Found{plan, c.failure}, virtual
		}
	}
	spent.Put(e.last)
	return nil, virtual
}

// spent holds the clusters of finished sessions for reuse. Failed ones are left out: a panic leaves
// a cluster in an undefined state.
var spent = sync.Pool{New: func() any { return new(Cluster) }}

// logShare: one history in this many runs package mutlog.
const logShare = 16

// RealLogs is the seed bit with which all histories run package mutlog. They take three times as
// long, and only they have failed writes that reach the disk anyway.
const RealLogs = 1 << 63

// Rollbacks is the bit of a seed with which disks are rolled back and logs lost in its histories.
const Rollbacks = 1 << 62

// Checksums is the bit of a seed whose histories have checksums, from the start or after an upgrade.
const Checksums = 1 << 61

// draw generates a history step by step, choosing each step to fit the state that the earlier ones
// have produced.
func (e *Explorer) draw() (Plan, *Cluster) {
	r := e.rng
	p := Plan{Want: 2 + r.IntN(3)}
	p.Nodes = min(Size, p.Want+r.IntN(2))
	if r.IntN(16) == 0 {
		p.Want = 1 // its replica may move
	}
	p.Min = 1 + r.IntN(p.Want)
	p.Bury, p.Load, p.Log = r.IntN(2*Size)-Size, r.IntN(2) == 0, r.IntN(logShare) == 0 || e.logs
	if r.IntN(3) == 0 {
		p.Drift = 1 + r.IntN(3)
	}
	if r.IntN(outageShare) == 0 {
		p.Outage, p.Victim = 1+Outage(r.IntN(int(RolledBack)-1)), r.IntN(1000)
	}
	if e.rollbacks {
		p.Log = false // only the model of a log can be copied
		if r.IntN(outageShare) == 0 {
			p.Outage, p.Victim = RolledBack, r.IntN(1<<20)
		}
	}
	restores := rollbackSituations
	if e.checksums {
		p.Checksums, restores = r.IntN(4) > 0, checksumSituations
		p.Reckless = p.Checksums && r.IntN(3) == 0
	}
	c := p.begin(e.last)
	e.last, p.Steps = c, e.steps[:0]
	// Most histories know a few kinds of steps only.
	var weights [Snapshot]int
	for op := range weights {
		weights[op] = []int{0, 0, 1, 3}[r.IntN(4)]
	}
	weights[Live], weights[Propose] = 6+r.IntN(10), 2+r.IntN(5)
	sum := 0
	for _, w := range weights {
		sum += w
	}
	special := r.IntN(4)
	c.guarded(func() {
		for n := 10 + r.IntN(50); len(p.Steps) < n; {
			var steps []Step
			if e.checksums && !c.chained && r.IntN(6) == 0 {
				steps = []Step{{Op: Finalize, A: e.some(c)}}
			} else if e.rollbacks && r.IntN(6) == 0 {
				steps = restores[r.IntN(len(restores))](e, c)
			} else if r.IntN(8) < special {
				steps = situations[r.IntN(len(situations))](e, c)
			} else {
				at, op := r.IntN(sum), Op(0)
				for ; at >= weights[op]; op++ {
					at -= weights[op]
				}
				steps = []Step{e.fill(c, op)}
			}
			for _, s := range steps {
				p.Steps = append(p.Steps, s)
				c.Do(s)
				e.note(c)
				c.reads()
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

// fill draws the arguments of a step so that it usually has an effect.
func (e *Explorer) fill(c *Cluster, op Op) Step {
	r := e.rng
	s := Step{Op: op, A: e.some(c)}
	s.B = e.some(c)
	switch op {
	case Live:
		s.N = []int{0, 0, 50, 100, 200, 500, 1000, 1600, 2600}[r.IntN(9)]
	case Propose:
		s.N = 1 + r.IntN(3)
		if r.IntN(4) > 0 {
			s.A = index(c.reg.Primary)
		}
	case Kill:
		s.N = r.IntN(4)
	case Start, Boot, Resume, Unstick:
		for i, n := range c.nodes {
			if n != nil && (op <= Boot && n.down || op == Resume && n.paused || op == Unstick && (n.stuckLog || n.stuckBallot)) && r.IntN(2) == 0 {
				s.A = i
			}
		}
	case Cut:
		if r.IntN(6) == 0 {
			s.B = meta
		}
	case Catch, Double:
		s.N = 1 + r.IntN(3)
		s.Kind = Kind(r.IntN(int(Data) + 1))
		if r.IntN(3) == 0 {
			s.A = -1
		}
		if r.IntN(3) == 0 {
			s.B = -1
		}
		if s.Kind == Ask {
			s.B = meta
		}
		if s.Kind == Tell {
			s.A = meta
		}
		if s.Kind == Data {
			s.N = 1000
		}
	case Release:
		s.N = r.IntN(max(1, len(c.late)))
	case HandOver, Remove:
		drawn := s.A
		s.A = index(c.reg.Primary)
		if k := len(c.reg.Secondaries); k > 0 {
			s.B = index(c.reg.Secondaries[r.IntN(k)])
			if op == HandOver && drawn == s.B {
				s.A = s.B
			}
		}
	case Invite:
		s.A = index(c.reg.Primary)
	case Use:
		s.N = 1 + r.IntN(20)
	case Unmount, Mount:
		for i, n := range c.nodes {
			if n != nil && (op == Unmount && n.down || op == Mount && n.lost != nil) {
				s.A = i
			}
		}
	}
	return s
}

// some draws a node, with a bias towards the register's primary.
func (e *Explorer) some(c *Cluster) int {
	if e.rng.IntN(3) == 0 {
		return index(c.reg.Primary)
	}
	for {
		if i := e.rng.IntN(Size); c.nodes[i] != nil {
			return i
		}
	}
}

// note counts the abstract state of the cluster.
func (e *Explorer) note(c *Cluster) {
	if e.Seen != nil {
		e.Seen[c.abstract()]++
	}
}

// abstract hashes a summary of the state: each node's role and ballot, and its progress relative to
// the next node.
func (c *Cluster) abstract() uint64 {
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
	members := append(append(make([]proto.NodeID, 0, Size), c.reg.Primary), c.reg.Secondaries...)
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
		mix(uint64(min(c.reg.Ballot-s.Config.Ballot, 2)))
		flags := uint64(0)
		for i, f := range []bool{s.Asking, s.Holding, s.Reconciled, s.LogFailed, len(s.Learners) > 0, n.replica.MayRead(n.clock())} {
			if f {
				flags |= 1 << i
			}
		}
		mix(flags)
		mix(order(s.Committed, s.Verified) | order(s.Verified, s.Logged)<<2 | order(s.Logged, s.Prepared)<<4 |
			order(s.Committed, proto.Decree(len(c.history)))<<6)
	}
	return h
}

// Shrink removes the steps that a failure does not need.
func (f *Found) Shrink() {
	for again := true; again; {
		again = false
		for size := max(1, len(f.Plan.Steps)/2); size > 0; size /= 2 {
			for i := 0; i+size <= len(f.Plan.Steps); {
				try := f.Plan
				try.Steps = slices.Concat(f.Plan.Steps[:i], f.Plan.Steps[i+size:])
				if failure := try.Run(); failure != nil && failure.Kind == f.Failure.Kind {
					f.Plan, f.Failure, again = try, failure, true
				} else {
					i += size
				}
			}
		}
	}
}

// String formats the history as a script.
func (f *Found) String() string {
	return fmt.Sprintf("%v\ncluster nodes=%d want=%d min=%d drift=%d bury=%d load=%v log=%v checksums=%v reckless=%v outage=%v victim=%d\n%s",
		f.Failure, f.Plan.Nodes, f.Plan.Want, f.Plan.Min, f.Plan.Drift, f.Plan.Bury, f.Plan.Load, f.Plan.Log,
		f.Plan.Checksums, f.Plan.Reckless, f.Plan.Outage, f.Plan.Victim, script(f.Plan.Steps))
}
