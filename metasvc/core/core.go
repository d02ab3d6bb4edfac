package core

import (
	"cmp"
	"time"

	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/catalog"
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/duplication"
	"pegasus/metasvc/core/split"
	"pegasus/metasvc/state"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// Options are the settings of a meta server. They never influence how a committed command is applied.
type Options struct {
	Self proto.HostPort // advertised address, where clients and nodes reach this meta
	// Origin names the proposals of this process; it must differ between processes and between starts of one.
	Origin       uint64
	ClusterName  string
	Metas        []string // advertised addresses of the group, for RPC_CM_CLUSTER_INFO
	Coordinators []string // addresses of the journal's members, likewise

	// Level is the configured function level. The effective one is lower while too few nodes live,
	// see Core.Level.
	Level          proto.MetaFunctionLevel
	MinLiveNodes   int
	LivePercentage int
	// A table may have MinReplicas to MaxReplicas replicas, and never more than there are live nodes.
	MinReplicas int32
	MaxReplicas int32
	// HoldSeconds is how long a dropped table is remembered when the request does not say.
	HoldSeconds int64
	// DeletionDelay is how long backups, dropped tables and logouts from before a cold start or a
	// jump of the cluster time are kept, whatever their age.
	DeletionDelay time.Duration
	// Grace is how long a node may be silent before it counts as dead. It must be longer than the leases that nodes give
	// each other.
	Grace time.Duration
	// MinWriteReplicas is how many members a partition must have to take writes; 0: a majority of what its table wants.
	MinWriteReplicas int32
	// AssignDelay is how long the guardian waits for a lost member to come back before it has another node copy
	// everything, as long as enough members remain.
	AssignDelay time.Duration
	// NoProbation leaves servers and links with a bad network in their groups, see package
	// probation.
	NoProbation bool
	// AddsPerNode is how many secondaries are added to a node at a time. Default 10.
	AddsPerNode int
	// StaleDelay is how long a replica on a node must have been without use before it is discarded.
	StaleDelay time.Duration
	// BalancePeriod is how often the leader looks whether the cluster is uneven, at level lively. Default 10 s.
	BalancePeriod time.Duration
	Backups       backup.Options
	Duplication   duplication.Options
	Split         split.Options
	// Recovering has a group without any state wait for RPC_CM_START_RECOVERY: no node is taken in, nothing is served.
	Recovering bool
	// Administrators may do everything, whatever the state says; they cannot be removed.
	Administrators []string
	// LoginsRequired makes a new cluster start without the default grant.
	LoginsRequired bool
	// Tokens is a random key that the book is given if it has none, see access.Snapshot; empty: none.
	Tokens []byte
	// Entropy is random and differs at every start. UUIDs are made from it; without it none are.
	Entropy []byte
	// Agreed are the settings on which servers must agree, by key. The problem list compares them.
	Agreed map[string]string
}

// Limits of the cluster and of the work in flight.
const (
	maxWaiting         = 1 << 15 // as many groups as a rack of a thousand servers leaves behind
	maxAssignsPerNode  = 32
	maxAssigns         = 2048 // of all nodes, so that the journal is not kept from more urgent changes
	maxAddsPerNode     = 10   // secondaries being added to a node, unless configured otherwise
	freeAddsPerNode    = 1000 // the same when an operator lifted the limit
	looksPerEvent      = 64   // partitions in need that are looked at when something happened
	looksPerTick       = 4096 // and when time passes
	looksPerPatient    = 8    // one in so many may be at a partition that had to wait before
	nodesPerLook       = 64   // that may be looked at to find one for a partition
	assignTimeout      = 5 * time.Second
	maxAssignTimeout   = 40 * time.Second
	shunTime           = 30 * time.Second
	resendAfter        = time.Second
	housekeepingPeriod = time.Second
)

// Role is the place of this meta in its group.
type Role uint8

// The roles. Only Leading answers; Electing has been elected and still has to catch up with the journal.
const (
	Following Role = iota
	Electing
	Leading
)

// Core is the meta server. Not safe for concurrent use.
type Core struct {
	opt    Options
	st     *state.State
	role   Role
	leader Leadership
	delta  state.Delta

	written encodedACL
	drops   *catalog.Holds
	// firstLeaderAt is when this process first knew of a leader, itself included; see package recovery.
	firstLeaderAt int64

	// What follows is volatile: rebuilt when this meta becomes the leader, dropped when it is no more.

	// waiting holds what to answer when a proposal of ours is committed. Invariant: at most maxWaiting.
	waiting map[uint64]waiter
	seq     uint64
	// repeats has the requests with an ID that are in progress, and the repeats that wait for each.
	repeats map[proto.RequestID][]waiter
	// members is sorted by id and mirrors State.nodes.
	members   []*member
	byID      map[proto.NodeID]*member
	byLink    map[uint64]*member
	directory []proto.PeerNode // see peers
	marks     int64            // how often members were marked, see node_index.go
	lives     int64            // how often one came, went, died or lived again
	counts    census
	open      candidateCache

	partitionIndex
	incrementalTasks
	visits
	scratch scratch

	guardian
	news         []proto.NodeID // nodes that the others must be told of
	offers       []proto.NodeID // nodes with a new redisOffer, which become news with the next tick
	expiring     bool           // an ExpireApps is proposed and not committed
	runs         map[int64]*jobRun
	jobsAt       int64 // monotonic time of the next look at jobs
	leadingSince int64
	housekeeping int64 // monotonic time of the next housekeeping

	checks replicaChecks

	errands    map[uint64]pendingTask
	lastErrand uint64 // never reused, also not by the next leadership
	sweeper    control.Sweeper
	controllers
}

// waiter is whoever waits for a command: a client by token, or a node by link.
type waiter struct {
	token uint64
	op    *operation // of a client
	args  any
	id    proto.RequestID // of a client's change; may be zero
	link  uint64
	seq   uint64
}

// New returns a meta server that follows, with the state of an unused cluster.
func New(opt Options) *Core {
	if opt.AddsPerNode == 0 {
		opt.AddsPerNode = maxAddsPerNode
	}
	if opt.BalancePeriod == 0 {
		opt.BalancePeriod = 10 * time.Second
	}
	c := &Core{opt: opt, st: state.New(), drops: catalog.NewHolds(opt.DeletionDelay)}
	c.resetControllers()
	return c
}

// State returns the replicated state, for reading.
func (c *Core) State() *state.State { return c.st }

// Role returns the place in the group.
func (c *Core) Role() Role { return c.role }

// Step works off one event and appends to out what follows from it. An error is fatal: the process must end.
func (c *Core) Step(now Now, ev Event, out *Effects) error {
	c.visits, c.worked = 0, 0
	c.scratch.reset()
	if !keepsCandidates(ev) {
		c.open = candidateCache{}
	}
	switch e := ev.(type) {
	case Committed:
		return c.committed(now, e, out)
	case Restored:
		invariant.Assertf(c.role != Leading, "the leader's state was replaced by a snapshot")
		c.st, c.drops = e.State, catalog.NewHolds(c.opt.DeletionDelay)
	case Leadership:
		c.lead(now, e, out)
	case Refused:
		c.refused(e, out)
	case Tick:
		c.tick(now, out)
	case Request:
		c.request(now, e, out)
	case Hello:
		c.hello(now, e, out)
	case Beacon:
		c.beacon(now, e, out)
	case Report:
		c.report(e)
	case Status:
		c.status(now, e, out)
	case Group:
		c.regroup(now, e, out)
	case Update:
		c.update(now, e, out)
	case LinkClosed:
		c.linkClosed(now, e.Link, out)
	case Observed:
		c.observed(e, out)
	case TaskDone:
		c.taskDone(now, e, out)
	case BackupNews:
		c.progressReported(now, e.Link, e.Msg, out)
	case BarrierNews:
		c.progressReported(now, e.Link, e.Msg, out)
	case DuplicationNews:
		c.progressReported(now, e.Link, e.Msg, out)
	case RestoreNews:
		c.progressReported(now, e.Link, e.Msg, out)
	case IntegrityNews:
		c.checks.report(c, now, e, out)
	case DiskStalled:
		c.diskStalled(now, e)
	case LoadNews:
		c.progressReported(now, e.Link, e.Msg, out)
	default:
		invariant.Assertf(false, "event %T", ev)
	}
	c.spread(now, out)
	return nil
}

// lead enters a role. A new leader trusts nobody's word of before: every node counts as alive for one grace, within which
// it must be heard, and gets proposals only once it said Hello.
func (c *Core) lead(now Now, e Leadership, out *Effects) {
	was := c.role
	c.role, c.leader = e.Role, e
	if c.firstLeaderAt == 0 && (e.Role == Leading || e.Address.IsValid()) {
		c.firstLeaderAt = now.Mono
	}
	if was == Leading {
		for _, seq := range sortedKeys(c.waiting) {
			c.lost(c.waiting[seq], out)
		}
		for _, id := range sortedKeys(c.errands) {
			if w := c.errands[id].w; w != (waiter{}) {
				c.lost(w, out)
			}
		}
		for _, token := range sortedKeys(c.answering) {
			err := cmp.Or(c.refusal(), proto.ErrServiceNotActive)
			c.answerErr(c.answering[token].waiter, err, out) // the next leader is asked
		}
		c.waiting, c.members, c.byID, c.byLink = nil, nil, nil, nil
		c.guardian, c.news, c.offers, c.runs, c.errands = guardian{}, nil, nil, nil, nil
		c.partitionIndex, c.incrementalTasks = partitionIndex{}, incrementalTasks{}
		c.checks = replicaChecks{}
		c.resetControllers()
	}
	if c.role != Leading {
		return
	}
	c.waiting, c.answering = make(map[uint64]waiter), make(map[uint64]awaited)
	c.repeats = make(map[proto.RequestID][]waiter)
	c.byID = make(map[proto.NodeID]*member)
	c.byLink = make(map[uint64]*member)
	c.runs, c.errands = make(map[int64]*jobRun), make(map[uint64]pendingTask)
	c.describing = make(map[*state.App]bool)
	c.expiring = false
	c.housekeeping, c.jobsAt, c.leadingSince = now.Mono, now.Mono, now.Mono
	c.balancer.SurveyAt(now.Mono + int64(c.opt.BalancePeriod))
	c.guardian.init()
	c.counts = census{}
	for _, n := range c.st.Nodes() {
		c.addMember(n.ID, now)
	}
	c.acl.InitGrants(out)
	c.counting = true
	c.begin(now, c.buildIndex, out)
}

func (c *Core) committed(now Now, e Committed, out *Effects) error {
	cmd, err := state.ParseCommand(e.Data)
	if err != nil {
		return err
	}
	res := c.st.ApplyAt(e.At, &cmd, &c.delta)
	c.drops.Committed(now, cmd.Body, c.delta.Apps)
	if c.role != Leading {
		return nil
	}
	if b, ok := cmd.Body.(*state.ExpireApps); ok && b.Now > 0 {
		c.expiring = false
	}
	c.catalog.Replacements.Committed(now, cmd.Body)
	g, moved := changes(cmd.Body)
	if !moved {
		c.open = candidateCache{}
	}
	c.index(now, out)
	c.spread(now, out) // before anything that speaks of a new node
	_, renumbered := cmd.Body.(*state.SetDatabases)
	if c.identities.Committed(now, cmd.Body, res, c.delta.Apps, out) || renumbered {
		c.announceIdentity(now, out)
	}
	if cmd.Origin == c.opt.Origin {
		if w, ok := c.waiting[cmd.Seq]; ok {
			delete(c.waiting, cmd.Seq)
			c.answer(now, w, res, out)
		}
		c.maintainer.EvacuationMoved(cmd.Seq)
		if _, ok := cmd.Body.(*state.MoveJob); ok {
			c.jobMoved(cmd.Seq)
		}
		if moved && c.changing[g] == cmd.Seq {
			delete(c.changing, g)
			if _, ok := cmd.Body.(*state.Appoint); ok && res.Err == proto.ErrOK {
				c.appointed[g] = now.Mono
			}
			c.watch(g)
		}
	}
	c.tell(now, out)
	c.publish(now, out)
	c.guard(now, looksPerEvent, out)
	return nil
}

// changes tells which partition a command changes, if it is one that waits in guardian.changing.
func changes(body state.Body) (g proto.GPID, ok bool) {
	switch b := body.(type) {
	case *state.Reconfigure:
		return b.Update.Config.GPID, true
	case *state.Appoint:
		return b.GPID, true
	case *state.RegisterChild:
		return b.Update.Config.GPID, true
	}
	return g, false
}

// propose hands a command to the journal. Nothing waits for it when w is the zero waiter. It returns the number of the
// proposal, 0 when there are too many.
func (c *Core) propose(body state.Body, w waiter, out *Effects) uint64 {
	if w != (waiter{}) && len(c.waiting) >= maxWaiting {
		c.answerErr(w, proto.ErrBusy, out)
		return 0
	}
	if err := state.CheckEnabled(body, c.st.ClusterVersion()); err != nil {
		if w != (waiter{}) {
			c.answerResult(w, state.Result{Err: proto.ErrInvalidState, Hint: err.Error()}, out)
		}
		return 0
	}
	c.seq++
	if w != (waiter{}) {
		c.waiting[c.seq] = w
	}
	cmd := state.Command{Origin: c.opt.Origin, Seq: c.seq, Body: body, ID: w.id}
	out.Propose = append(out.Propose, Proposed{Seq: c.seq, Data: state.AppendCommand(nil, &cmd)})
	return c.seq
}

// refused ends a proposal that the journal did not take.
func (c *Core) refused(e Refused, out *Effects) {
	c.jobMoved(e.Seq)
	c.maintainer.EvacuationMoved(e.Seq)
	for g, seq := range c.changing {
		if seq == e.Seq {
			delete(c.changing, g)
			c.watch(g)
			break
		}
	}
	w, ok := c.waiting[e.Seq]
	if !ok {
		c.expiring = false
		return
	}
	delete(c.waiting, e.Seq)
	c.answerErr(w, proto.ErrBusy, out)
}

// lost answers a waiter whose command may or may not be carried out by the next leader: ERR_TIMEOUT is the honest
// answer.
func (c *Core) lost(w waiter, out *Effects) {
	if w.link == 0 {
		for _, w := range c.takeAttempts(w) {
			out.Reply = append(out.Reply, Reply{Token: w.token, Err: proto.ErrTimeout})
		}
		return
	}
	c.answerErr(w, proto.ErrTimeout, out)
}

func (c *Core) tick(now Now, out *Effects) {
	if c.role != Leading || c.counting {
		return
	}
	c.deferFailureDetection(now)
	c.visit(len(c.members))
	for _, m := range c.members {
		if now.Mono-m.heard > int64(c.opt.Grace) {
			c.network.detectFailure(now, m, out)
		}
	}
	c.network.judge(now, out)
	if len(c.offers) > 0 {
		// A new leader gets an offer from every node: too many for a push and a directory each.
		c.news, c.offers, c.directory = append(c.news, c.offers...), c.offers[:0], nil
	}
	c.expireAsks(now)
	if now.Mono >= c.housekeeping {
		c.housekeeping = now.Mono + int64(housekeepingPeriod)
		c.expire(now, out)
		c.catalog.Replacements.EndLapsedLeases(now, out)
		c.acl.EnsureTokenKey(out)
		c.identities.AssignMissingUUIDs(now, out)
		c.identities.ForgetRefused(now)
		followDatabaseFiles(c, nil, out)
		c.maintainer.EndAbandonedEvacuation(out)
		c.backups.Housekeeping(now, out)
		c.bulkLoads.LeaveLoads(now, out)
	}
	c.duplications.StoreProgress(now, out)
	c.checks.tick(c, now, out)
	c.runJobs(now, out)
	c.splits.RunSplits(now, out)
	c.splits.AutoSplit(now, out)
	c.balancer.AutoBalance(now, out)
	c.guard(now, looksPerTick, out)
}

func (c *Core) expire(now Now, out *Effects) {
	if c.expiring {
		return
	}
	c.visit(len(c.st.Tables()))
	for a, seconds := range c.drops.Corrections(now, c.st) {
		c.maintainer.ShiftDrop(now, a, seconds, out)
	}
	through := c.drops.ExpiredThrough(now, c.st)
	for _, a := range c.st.Tables() {
		if a.Info.Status == proto.AppDropped && a.Info.ExpireSecond <= through {
			c.expiring = true
			c.propose(&state.ExpireApps{Now: through}, waiter{}, out)
			return
		}
	}
}
