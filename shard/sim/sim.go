package sim

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"

	"pegasus/metasvc/core/duplication"
	"pegasus/netcore/proto"
)

// Sim is one run.
type Sim struct {
	o     Options
	q     *queue
	rng   *rand.Rand
	net   *network
	metas *metaGroup
	nodes []*node
	slots map[proto.NodeID]int // machine of every name ever given
	names []proto.NodeID       // in the order in which they were given

	clocks    []*wallClock // by endpoint
	addresses []string     // of the servers, by endpoint
	badClocks badClocks

	storming bool // faults strike
	quiet    bool // clients issue nothing new

	pipelines []*pipeline
	hot       [][]int
	hashes    []uint64 // by key
	lastSeen  []cell
	lastWrite []int64
	values    int64
	tokens    uint64
	links     uint64
	// replicasOpened gives each state machine its own IDs for read leases.
	replicasOpened uint64
	tableMade      bool
	dropsBy        int64 // by then the last drop of the table has happened, or never will

	answered, unanswered, refused int
	lostInChange                  int
	withdrawals                   int // of nodes with stalled disks

	unchecked     map[int]bool // partitions whose members are due for a comparison
	restoredUntil int64        // until then metas may act on damage that an operator has removed

	guest       Guest // nil: the clients and the model of this package
	duplication duplication.Options

	trace      *trace
	seen       history
	history    *committed
	content    content
	halves     splitChecker
	once       *onceChecker
	cuts       cutChecker
	provider   *provider // nil without backups
	prefix     *prefix
	registers  *registers
	serving    serving
	clockCheck *clockChecker
	available  *availability // nil until a scenario's fault strikes
	// lostWrites are the replicas with writes that their groups went on without; nil before a fork.
	lostWrites map[*media]bool
	failure    *Failure
	sick       int // partition that did not come to rest
}

// Failure is a violated property.
type Failure struct {
	Kind  string // of checker
	Part  int    // partition, -1: none
	At    int64  // true time
	What  string
	Trace string // the latest events in words
	State string // of registers and replicas, in words
}

// Error tells the failure in one line.
func (f *Failure) Error() string {
	return fmt.Sprintf("%s: partition %d at %.6fs: %s", f.Kind, f.Part, float64(f.At)/float64(second), f.What)
}

// Result is the outcome of a run.
type Result struct {
	Options Options
	Failure *Failure
	Hash    uint64 // of the whole trace
	Events  uint64
	Virtual int64 // nanoseconds simulated
	// Answered, Unanswered and Refused count operations of clients; Undecided counts keys that porcupine gave up on.
	Answered, Unanswered, Refused, Undecided int
	Reads                                    uint64
	LocalReads                               int // that secondaries have answered
	Mutations                                int
	Ballots                                  int
	// LostInChange counts replicas whose media were lost while their register had not come to rest.
	LostInChange int
	// JobsDone and JobsEnded count the jobs of operators that were finished, and those that ended in any way.
	JobsDone, JobsEnded int
	Born                int     // partitions that were split off
	Backups             int     // that were completed and checked
	Figures             Figures // of a scenario
	Once                OnceCounts
}

// traceWords is how many events a failure tells.
const traceWords = 120

// Run runs one seed's options. verbose, if not nil, gets every trace event in words.
func Run(o Options, verbose func(string)) Result {
	s := newSim(o, new(queue), verbose)
	res := Result{Options: o}
	s.guarded(func() { s.live(&res) })
	res.Failure, res.Hash, res.Events, res.Virtual = s.failure, s.trace.hash, s.q.done, s.q.now
	res.Answered, res.Unanswered, res.Refused, res.Reads = s.answered, s.unanswered, s.refused, s.serving.reads
	if s.available != nil {
		res.Figures = s.available.figures
	}
	if s.provider != nil {
		res.Backups = s.provider.complete
	}
	res.LostInChange, res.Once, res.LocalReads = s.lostInChange, s.once.counts, s.serving.localReads
	res.JobsDone, res.JobsEnded = s.metas.jobs()
	for part := range s.partitions {
		if part >= o.Partitions {
			res.Born++
		}
		res.Mutations += len(s.history.parts[part].prints)
		res.Ballots += int(s.registers.parts[part].now.Ballot)
	}
	return res
}

func newSim(o Options, q *queue, verbose func(string)) *Sim {
	s := &Sim{o: o, q: q, rng: rand.New(rand.NewPCG(o.Seed, 0x5eed)), slots: map[proto.NodeID]int{}, lastWrite: make([]int64, o.most()), sick: -1}
	s.trace = newTrace(o.most())
	s.trace.verbose = verbose
	s.history, s.content = newCommitted(s, o.most()), content{s}
	s.prefix, s.registers = newPrefix(s, o.most()), newRegisters(s, o.most())
	s.halves, s.once = splitChecker{s: s}, newOnceChecker(s)
	s.serving, s.cuts = serving{s: s}, cutChecker{s: s}
	s.clocks = newWallClocks(&o)
	s.clockCheck = newClockChecker(s)
	for i := range o.Nodes {
		s.addresses = append(s.addresses, nodeAddress(i).String())
	}
	for i := range o.Metas {
		s.addresses = append(s.addresses, metaAddress(i).String())
	}
	return s
}

// guarded turns a panic, which is how the cores say that an invariant is broken, into a failure.
func (s *Sim) guarded(do func()) {
	defer func() {
		if p := recover(); p != nil {
			stack := strings.Split(string(debug.Stack()), "\n")
			s.fail("panic", s.sick, "%v\n%s", p, strings.Join(stack[:min(len(stack), 40)], "\n"))
		}
	}()
	do()
}

// fail records the first violation and ends the run.
func (s *Sim) fail(kind string, part int, format string, args ...any) {
	if only := s.o.Only; only != "" && kind != only && kind != "panic" && kind != "live" {
		return
	}
	if s.failure == nil {
		s.failure = &Failure{Kind: kind, Part: part, At: s.q.now, What: fmt.Sprintf(format, args...), Trace: s.trace.words(part, traceWords), State: s.describe()}
	}
}

// live is the life of a cluster: set up, storm, heal, rest, and the checks that need the whole history.
func (s *Sim) live(res *Result) {
	s.q.after(clockCheckPeriod, s.clockCheck.watch)
	s.begin()
	if why := s.settle(60 * second); why != "" {
		s.fail("live", s.sick, "not set up after 60 s: %s", why)
		return
	}
	clients := make([]*client, s.o.Clients)
	for i := range clients {
		clients[i] = newClient(s, i)
		clients[i].next(s.rng.Int64N(s.o.Think))
	}
	s.startPipelines()
	s.runFor(second)
	if sc := s.o.scenario(); sc != nil {
		s.endure(sc)
	} else if sc := s.o.clockScenario(); sc != nil {
		s.playClocks(sc)
	} else if s.o.Once.CleanFailOvers {
		s.failOverRepeatedly()
	} else {
		s.weather()
	}
	if s.failure != nil || s.lostWrites != nil {
		return
	}
	if s.stopClients(); s.failure != nil {
		return
	}
	s.once.checkOrder()
	s.readAll()
	s.equalAtRest()
	s.halves.atRest()
	if s.failure != nil {
		return
	}
	bad := -1
	if bad, res.Undecided = s.seen.check(); bad >= 0 {
		var ops strings.Builder
		for i := range s.seen.keys[bad] {
			fmt.Fprintf(&ops, "\n  %v", &s.seen.keys[bad][i])
		}
		s.fail("linear", s.home(bad), "key %d is not linearizable:%s", bad, ops.String())
	}
}

// weather runs the storm, the recovery and an ending.
func (s *Sim) weather() {
	if s.Storm(); s.o.Backups {
		s.startBackups()
	}
	s.runFor(s.o.Storm)
	s.heal()
	s.awaitRepairs()
	if why := s.settle(120 * second); why != "" {
		s.fail("live", s.sick, "not at rest 120 s after all faults ended: %s", why)
		return
	}
	if s.o.On[FaultClockStep] {
		s.awaitTime()
	}
	if s.o.Backups {
		s.awaitBackup()
		return
	}
	if s.awaitWrites("although the partition was healthy"); s.failure == nil {
		s.o.Think = max(s.o.Think, 20*millisecond) // endings are long, and need little load
		some := endings[s.o.Seed%uint64(len(endings))]
		if s.o.Upgrade {
			some = []func(*Sim){(*Sim).upgrade}
		} else if s.o.Once.Pipelines > 0 {
			some = []func(*Sim){(*Sim).outage, (*Sim).rollBack}
		}
		some[s.rng.IntN(len(some))](s)
	}
}

// endings strike a healthy cluster under load. The remainder of a seed chooses the row.
var endings = [...][]func(*Sim){
	failuresRow:   {(*Sim).outage, (*Sim).outage, (*Sim).hangOneDisk, (*Sim).hangAllDisks, (*Sim).corruptMembers, (*Sim).divergeMember},
	rollbackRow:   {(*Sim).rollBack},
	intrusionsRow: {(*Sim).foreignServer, (*Sim).clonedServer, (*Sim).rollBackMetas, (*Sim).rollBackMetasInOutage, (*Sim).forkHistory},
}

const (
	failuresRow = iota
	rollbackRow
	intrusionsRow
)

// stopClients ends the load and demands that the cluster comes to rest.
func (s *Sim) stopClients() {
	s.quiet = true
	s.once.awaitEnds()
	s.runFor(2 * clientTimeout)
	if why := s.settle(60 * second); why != "" {
		s.fail("live", s.sick, "not at rest without load: %s", why)
	}
}

// begin starts metas and nodes and makes the table.
func (s *Sim) begin() {
	if s.o.On[FaultClockStep] && s.o.Scenario == "" {
		s.chooseBadClocks()
	}
	s.net = newNetwork(s, s.o.Nodes+s.o.Metas+1)
	s.metas = newMetaGroup(s, s.o.Metas)
	s.metas.elect()
	for i := range s.o.Nodes {
		s.nodes = append(s.nodes, newNode(s, i))
	}
	s.hot = make([][]int, s.o.Partitions)
	for part := range s.hot {
		for slot := range hotKeys << s.o.Splits {
			s.hot[part] = append(s.hot[part], s.newKey(part, slot))
		}
	}
	for i, n := range s.nodes {
		if s.o.On[FaultGrow] && i >= s.o.Replicas {
			s.q.after(s.rng.Int64N(s.o.Storm), n.startIfDown)
		} else {
			s.q.after(s.rng.Int64N(500*millisecond), n.startIfDown)
		}
	}
	for range 60 {
		s.runFor(500 * millisecond)
		if s.tableMade {
			break
		}
		s.createTable()
	}
}

// runFor lets time pass.
func (s *Sim) runFor(d int64) {
	for limit := s.q.now + d; s.failure == nil && s.q.step(limit); {
	}
}

// equalAtRest compares all replicas of a partition when nothing moves any more.
func (s *Sim) equalAtRest() {
	for part := range s.partitions {
		c := s.registers.parts[part].now
		p := s.holder(part, c.Primary)
		if p == nil {
			continue
		}
		want := contentHash(p.media.store)
		for _, m := range c.Secondaries {
			if q := s.holder(part, m); q != nil && contentHash(q.media.store) != want {
				s.fail("content", part, "nodes %d and %d hold different data at rest", p.n.id, q.n.id)
			}
		}
	}
}

// describe tells what the registers and the replicas are.
func (s *Sim) describe() string {
	var b strings.Builder
	for part := range s.partitions {
		c := s.registers.parts[part].now
		fmt.Fprintf(&b, "partition %d: ballot %d, primary %d, secondaries", part, c.Ballot, s.slot(c.Primary))
		for _, m := range c.Secondaries {
			fmt.Fprintf(&b, " %d", s.slot(m))
		}
		fmt.Fprintf(&b, ", %d decrees committed\n", len(s.history.parts[part].prints))
		for _, n := range s.nodes {
			if !n.up || n.parts == nil || n.parts[part] == nil {
				continue
			}
			r := n.parts[part]
			st := r.machine.State()
			fmt.Fprintf(&b, "  node %d: %v of ballot %d (primary %d), durable %d, committed %d, logged %d, prepared %d, failed %v, installing %v\n",
				n.id, st.Role, st.Config.Ballot, s.slot(st.Config.Primary), st.Durable, st.Committed, st.Logged, st.Prepared, r.life.Failed(), r.installing())
		}
	}
	return b.String()
}

// toNode sends a message from one node to another, by name: a name that its machine no longer has reaches nobody.
func (s *Sim) toNode(from *node, to proto.NodeID, large bool, take func(*node)) {
	slot := s.slot(to)
	if slot < 0 {
		return
	}
	o := s.nodes[slot]
	s.net.send(from.id, slot, large, func() {
		if o.name == to {
			o.run(o.life, func() { take(o) })
		}
	})
}

// slot is the machine of a name, -1 for a name never given.
func (s *Sim) slot(name proto.NodeID) int {
	if i, ok := s.slots[name]; ok {
		return i
	}
	return -1
}

func (s *Sim) slotAt(names []proto.NodeID, i int) int64 {
	if i < len(names) {
		return int64(s.slot(names[i]))
	}
	return -1
}

func (s *Sim) note(format string, args ...int64) {
	s.trace.add(s.q.now, s.o.most(), -1, format, args...)
}

func (s *Sim) noteNode(n *node, format string, args ...int64) {
	s.trace.add(s.q.now, s.o.most(), n.id, format, args...)
}

func (s *Sim) notePart(part int, n *node, format string, args ...int64) {
	id := -1
	if n != nil {
		id = n.id
	}
	s.trace.add(s.q.now, part, id, format, args...)
}
