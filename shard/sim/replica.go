package sim

import (
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/consensus/split"
	"pegasus/engine/mem"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// replica drives the state machine of one partition on one node, as the shard loop of a daemon does.
type replica struct {
	n       *node
	part    int
	media   *media
	machine *consensus.Replica
	effects consensus.Effects
	life    driver.Life

	// prints identifies what is prepared and not committed, for the checkers.
	prints map[proto.Decree]uint64

	appended mark         // last record handed to the log
	onDisk   proto.Decree // last record that the log has reported durable, whatever the machine believes

	assigned driver.Claims
	again    proto.PartitionConfig // the register's word while it closed
	ahead    *proto.Proposal       // the newest one, if its ballot is not durable yet
	asking   *proto.UpdateConfig   // to be the first primary, when it is open
	opened   bool                  // its store was, once
	created  bool                  // its directory is new
	tail     []consensus.Mutation  // to be given to the log again
	copied   *mem.Store            // on another disk, to which it moves
	unneeded int64                 // own clock; since when no configuration names it

	flushing  bool
	nextFlush int64 // true time

	receipts receiptKeeper

	requests
	transfers
	splitState
	backupState
	localReader
}

// mark names a record of the log.
type mark struct {
	ballot proto.Ballot
	decree proto.Decree
}

func gpid(part int) proto.GPID { return proto.GPID{App: TableID, Part: int32(part)} }

// recover opens stores and log and makes the replicas that the node has; false when that failed and has to be tried again.
func (n *node) recover() bool {
	tails := make([][]consensus.Mutation, len(n.media))
	o := logOptions(n.s.o)
	o.Flushed = func(g proto.GPID) proto.Decree {
		switch {
		case n.media[g.Part] != nil:
			return n.media[g.Part].store.FlushedDecree()
		case n.missing[g.Part] != nil:
			return -1 // only that store could tell
		}
		return 0
	}
	if n.guest != nil {
		o.Kept = n.guest.Kept
	}
	log, report, err := mutlog.Open(n.disk, "log", o, func(r mutlog.Record) error {
		tails[r.GPID.Part] = append(tails[r.GPID.Part], mutation(&r))
		return nil
	})
	unmarked := err == nil && report.Suspect && slices.ContainsFunc(n.missing, func(m *media) bool { return m != nil })
	if err != nil || unmarked { // a replica on a missing disk would not learn of the loss
		n.s.noteNode(n, "cannot open its log")
		return false
	}
	n.log = log
	for part, m := range n.media {
		_, spoiled := report.Spoiled[gpid(part)]
		_, listed := report.Partitions[gpid(part)]
		switch {
		case m == nil && n.missing[part] != nil:
			n.lose(part)
		case m == nil:
			log.Forget(gpid(part)) // it was given up, and the log may not have heard of that
		case spoiled || m.damaged || report.Suspect && !listed:
			n.s.notePart(part, n, "its log lost records")
			n.newReplica(part, m).lostRecords()
		default:
			n.newReplica(part, m).open(tails[part])
		}
	}
	return true
}

// newReplica begins the life of a replica whose store is not open yet.
func (n *node) newReplica(part int, m *media) *replica {
	r := &replica{n: n, part: part, media: m, prints: map[proto.Decree]uint64{}, assigned: driver.Claims{Self: n.name}, life: driver.New()}
	r.own = m.partitions
	r.assigned.Restore(m.ballot)
	r.requests.init(r)
	r.transfers.init()
	r.receipts.r, r.receipts.table.Budget = r, n.receipts
	r.machine = consensus.NewReplica(gpid(part), n.name, consensus.Limits{}, consensus.Restored{Promises: n.former[part], Ballot: m.ballot})
	n.parts[part] = r
	return r
}

// lose notes that a replica is not where it should be. It counts as failed, and the log keeps what
// it has of it.
func (n *node) lose(part int) *replica {
	r := n.newReplica(part, new(media))
	r.did("there is no data")
	return r
}

// open makes the state machine from the store and what there is behind it, in the log and beside
// the store.
func (r *replica) open(log []consensus.Mutation) {
	n, m := r.n, r.media
	behind := slices.DeleteFunc(log, func(rec consensus.Mutation) bool { return rec.Decree <= m.store.FlushedDecree() })
	tail, logged, err := driver.Join(m.store.FlushedDecree(), m.kept, behind)
	if err == nil {
		err = driver.CheckHistory(m.store.AppliedChecksum(), tail)
	}
	if err != nil {
		n.s.fail("hole", r.part, "node %d: %v", n.id, err)
		return
	}
	restored := consensus.Restored{Ballot: m.ballot, Timestamp: m.timestamp}
	for i := range tail {
		restored.Ballot = max(restored.Ballot, tail[i].Ballot)
		restored.Timestamp = max(restored.Timestamp, tail[i].Timestamp)
	}
	if restored.Ballot > m.ballot { // whatever becomes of the log
		m.ballot, m.lineage.Followed = restored.Ballot, 0
	}
	restored.Lineage = m.lineage
	r.assigned.Restore(m.ballot)
	r.appended = mark{m.ballot, m.store.FlushedDecree()}
	known := driver.Decided(tail)
	r.receipts.open()
	for i := range tail[:known] {
		n.s.history.match(n, r.part, tail[i].Decree, fingerprint(tail[i].Timestamp, tail[i].Batch))
		apply(m.store, &tail[i])
		r.receipts.commit(&tail[i])
		n.s.committed(r.part, &tail[i])
	}
	if m.kept != nil {
		flush(m.store) // what is decided needs no log then
	}
	restored.Durable, restored.Committed, restored.Log = m.store.FlushedDecree(), m.store.AppliedDecree(), tail[known:]
	restored.Checksum, restored.Recovered = m.store.AppliedChecksum(), !r.created
	for i := range restored.Log {
		r.prints[restored.Log[i].Decree] = fingerprint(restored.Log[i].Timestamp, restored.Log[i].Batch)
		if restored.Log[i].Decree > logged {
			r.tail = append(r.tail, restored.Log[i])
		}
	}
	if k := len(tail); k > 0 {
		r.appended = mark{tail[k-1].Ballot, tail[k-1].Decree}
	}
	n.s.content.look(n, r.part, m.store)
	r.begin(restored)
	if m.kept != nil {
		r.receipts.save()
		r.life.Turn(driver.TakeBack)
		r.Do(r.life.Step())
		return
	}
	r.did("")
}

// begin makes the state machine.
func (r *replica) begin(restored consensus.Restored) {
	n := r.n
	r.opened, restored.Promises = true, n.former[r.part]
	n.s.replicasOpened++
	restored.ReadLeaseID = n.s.replicasOpened << 32
	r.onDisk = restored.Committed + proto.Decree(len(restored.Log))
	r.machine = consensus.NewReplica(gpid(r.part), n.name, consensus.Limits{Mutations: n.s.o.Window, History: 64 << 10, InFlight: 8 << 10}, restored)
	r.applyVersion()
	r.machine.Attach(n.leases, simTiming)
	r.machine.SetMembers(n.s.o.Replicas, consensus.MinMembers(n.s.o.Replicas, n.s.o.MinWrite))
	r.nextFlush = n.s.q.now + n.s.rng.Int64N(2*n.s.o.FlushEvery)
	n.s.prefix.look(r.part)
	n.s.notePart(r.part, n, "opens its replica: ballot %d, durable %d, committed %d, prepared %d",
		int64(restored.Ballot), int64(restored.Durable), int64(restored.Committed), int64(r.machine.Prepared()))
}

// create begins to make an empty replica.
func (n *node) create(part int, partitions int32) *replica {
	r := n.newReplica(part, &media{partitions: partitions, store: newStore()})
	r.created = true
	r.life.Turn(driver.Make)
	r.Do(r.life.Step())
	return r
}

func newStore() *mem.Store { return mem.New(mem.Options{Now: func() uint32 { return 1 }}) }

func apply(store *mem.Store, m *consensus.Mutation) {
	store.StageChecksum(m.Decree, m.Checksum)
	var err error
	if len(m.Batch) > 0 {
		err = store.Apply(m.Decree, m.Batch)
	} else {
		err = store.Apply(m.Decree)
	}
	if err != nil {
		invariant.Assertf(false, "apply of decree %d: %v", m.Decree, err)
	}
}

// alive tells whether r still is the replica of its partition in a running process.
func (r *replica) alive() bool { return r.n.up && r.n.parts != nil && r.n.parts[r.part] == r }

// timePasses ticks the machine as a daemon does, which spares those that are calm while the leases stand as they did. Every other time it
// does so all the same, to see that nothing comes of it.
func (r *replica) timePasses(standing bool) {
	calm := standing && r.machine.Calm()
	if !r.life.Open() || calm && r.n.s.rng.IntN(2) == 0 {
		return
	}
	r.step(&consensus.Event{Kind: consensus.EventTick})
	if calm && !r.effects.None() {
		invariant.Assertf(false, "%v on %v was calm, and a tick brought %+v", gpid(r.part), r.n.name, r.effects)
	}
}

// step drives the machine by one event and carries out the effects. The process may die between any two of them. While the
// store is being replaced nothing happens: who sent a message repeats it.
func (r *replica) step(ev *consensus.Event) {
	if !r.alive() || !r.life.Open() {
		return
	}
	n, s := r.n, r.n.s
	ev.Now = n.clock()
	role, ballot := r.machine.Role(), r.machine.Ballot()
	r.effects.Reset()
	r.machine.Step(ev, &r.effects)
	e := &r.effects
	if e.Persist > 0 {
		r.persist(e.Persist)
	}
	if e.SaveLineage {
		r.assigned.Amend()
		n.after(0, r.adopt)
	}
	if len(e.SaveUndecided) > 0 {
		s.notePart(r.part, n, "saves %d undecided mutations", int64(len(e.SaveUndecided)))
		r.errand(n.diskTime(), func() { r.step(&consensus.Event{Kind: consensus.EventUndecidedSaved}) })
	}
	if e.Quarantine != "" {
		defer r.quarantine(e.Quarantine)
	}
	for i := range e.Append {
		if n.boundary() {
			return
		}
		r.append(&e.Append[i])
	}
	for i := range e.Commit {
		if n.boundary() {
			return
		}
		r.commit(&e.Commit[i])
	}
	for i := range e.Rejects {
		r.refuse(e.Rejects[i].Tokens, e.Rejects[i].Err)
	}
	for i := range e.Sends {
		if n.boundary() {
			return
		}
		n.transmit(r.part, e.Sends[i].To, &e.Sends[i].Message)
	}
	for i := range e.Asks {
		if n.boundary() {
			return
		}
		r.ask(&e.Asks[i])
	}
	r.serveLearners(e)
	r.receipts.roleChanged(role)
	if r.machine.Role() != role || r.machine.Ballot() != ballot {
		after := r.machine.State()
		r.localReader = localReader{}
		s.notePart(r.part, n, "is %d (1 primary, 2 secondary, 3 learner) of ballot %d, committed %d, prepared %d",
			int64(after.Role), int64(after.Config.Ballot), int64(after.Committed), int64(after.Prepared))
		s.serving.role(r, after.Role, after.Config.Ballot)
		s.checkFork(r, after.Role)
	}
	s.serving.checkReadLeases(r.part)
	if e.StateChanged && n.guest != nil {
		n.guest.Changed(Replica{r})
	}
	if e.StateChanged || e.LearnersChanged {
		n.link.report(r)
	}
}

// boundary counts down to a planned crash; true when the process has just died.
func (n *node) boundary() bool {
	if n.steps == 0 {
		return !n.up
	}
	n.steps--
	if n.steps > 0 {
		return false
	}
	n.s.noteNode(n, "dies between two effects")
	n.crash(n.s.rng.IntN(2) == 0)
	n.s.restartLater(n)
	return true
}

func (r *replica) append(m *consensus.Mutation) {
	rec := logRecord(r.part, m)
	if err := r.n.log.Append(&rec); err != nil {
		r.n.s.notePart(r.part, r.n, "cannot append decree %d", int64(m.Decree))
		// Not within a step: the machine hears of it when it is done.
		r.n.after(0, r.logFailed)
		return
	}
	for d := m.Decree + 1; d <= r.appended.decree; d++ {
		delete(r.prints, d)
	}
	r.prints[m.Decree] = fingerprint(m.Timestamp, m.Batch)
	r.appended = mark{m.Ballot, m.Decree}
	r.n.s.notePart(r.part, r.n, "logs decree %d under ballot %d, commit point %d", int64(m.Decree), int64(m.Ballot), int64(m.Committed))
}

func (r *replica) commit(m *consensus.Mutation) {
	s := r.n.s
	s.history.commit(r.n, r.part, r.media.store.AppliedDecree(), m.Decree, fingerprint(m.Timestamp, m.Batch))
	if s.failure != nil {
		return
	}
	apply(r.media.store, m)
	r.receipts.commit(m)
	s.committed(r.part, m)
	s.serving.acts(r)
	delete(r.prints, m.Decree)
	s.content.look(r.n, r.part, r.media.store)
	s.notePart(r.part, r.n, "commits decree %d", int64(m.Decree))
	r.answer(m)
}

func (n *node) transmit(part int, to proto.NodeID, m *proto.ReplMessage) {
	if n.s.net.holdsBack(n.id, n.s.slot(to), m) {
		return
	}
	n.s.notePart(part, n, messageFormats[m.Type], int64(n.s.slot(to)), int64(m.Ballot), int64(m.Decree), int64(m.Committed), int64(m.Term))
	from, bytes := n.name, proto.AppendReplMessage(nil, m)
	large := n.s.net.isLarge(m, len(bytes))
	defer n.s.net.sentReplication(n.id, n.s.slot(to))
	if n.s.disturbs(m) {
		n.s.toNode(n, to, large, func(o *node) { o.receiveDisturbed(from, bytes) })
		return
	}
	if m.Type != proto.ReplSplit {
		n.s.toNode(n, to, large, func(o *node) { o.receive(from, bytes) })
		return
	}
	// An order ends with the connection, and that with the process.
	life := n.s.nodes[n.s.slot(to)].life
	n.s.toNode(n, to, large, func(o *node) {
		if o.life == life {
			o.receive(from, bytes)
		}
	})
}

var messageFormats = func() (f [proto.ReplReadLeasesEnded + 1]string) {
	for t := proto.ReplPrepare; t <= proto.ReplReadLeasesEnded; t++ {
		f[t] = "sends " + t.String() + " to %d: ballot %d, decree %d, committed %d, term %d"
	}
	return f
}()

// receive takes a message of another replica. Each arrival has bytes of its own: batches are kept.
func (n *node) receive(from proto.NodeID, bytes []byte) {
	var m proto.ReplMessage
	if _, err := proto.ParseReplMessage(slices.Clone(bytes), &m); err != nil {
		invariant.Assertf(false, "replication message: %v", err)
	}
	n.checkReadable(&m)
	part := int(m.GPID.Part)
	r := n.parts[part]
	if m.Type == proto.ReplLearnInvite && (r == nil || r.life.Failed()) {
		if r = n.makeRoom(part, from, &m); r == nil {
			return
		}
	}
	if r == nil || r.life.Failed() {
		if answer, ok := consensus.Absent(&m); ok {
			n.transmit(part, from, &answer)
		}
		return
	}
	if !r.life.Open() {
		return // the sender repeats it
	}
	if m.Type == proto.ReplSplit || m.Type == proto.ReplSplitDone {
		r.ordered(from, &m)
		return
	}
	if m.Type == proto.ReplReadLeaseRequest {
		r.grantReadLease(from, &m)
		return
	}
	if m.Type == proto.ReplDuplicated {
		if n.guest != nil {
			n.guest.Heard(Replica{r}, &m)
		}
		return
	}
	if len(m.Batch) > 0 && (m.Type == proto.ReplPrepare || m.Type == proto.ReplLearnData) {
		if err := n.log.Check(m.GPID, len(m.Batch)); err != nil {
			// As if it had been lost: a decree that cannot be appended must not be accepted.
			n.s.notePart(part, n, "has no room in its log: "+err.Error())
			return
		}
	}
	r.step(&consensus.Event{Kind: consensus.EventMessage, Node: from, Message: &m})
}

func (r *replica) ask(a *consensus.Ask) {
	r.n.s.notePart(r.part, r.n, "asks meta for a change of type %d about %d to ballot %d", int64(a.Type), int64(r.n.s.slot(a.Node)), int64(a.Config.Ballot))
	if a.Type == proto.CTUpgradeToPrimary {
		r.n.s.registers.parts[r.part].askers[takeOver{a.Config.Ballot, a.Node}] = r
	}
	r.n.link.update(proto.UpdateConfig{
		Config: toRegister(r.part, a.Config), Type: a.Type, Node: a.Node, From: r.n.name,
	})
}

func toRegister(part int, c consensus.Config) proto.PartitionConfig {
	return proto.PartitionConfig{GPID: gpid(part), Ballot: c.Ballot, Primary: c.Primary, Secondaries: slices.Clone(c.Secondaries)}
}

// makeRoom has a replica ready for a primary that wants this node to learn, or nil while that takes
// time: the invitation is repeated.
func (n *node) makeRoom(part int, from proto.NodeID, m *proto.ReplMessage) *replica {
	r := n.parts[part]
	switch {
	case r != nil && !r.assigned.MayRecreate(r.core(), from, m.Ballot):
		n.transmit(part, from, &proto.ReplMessage{Type: proto.ReplAbsent, GPID: m.GPID, Ballot: m.Ballot})
	case r != nil:
		r.setAside()
	case n.dropped:
	case n.media[part] != nil:
		n.reopen(part)
	default:
		return n.create(part, split.Unknown)
	}
	return nil
}

// reopen opens a replica that was closed.
func (n *node) reopen(part int) *replica {
	r := n.newReplica(part, n.media[part])
	r.Do(r.life.Step())
	return r
}

// core is the state machine, nil when the store could not be opened.
func (r *replica) core() *consensus.Replica {
	if r.opened {
		return r.machine
	}
	return nil
}

// configure takes a configuration from meta.
func (n *node) configure(c *proto.PartitionConfig) {
	part := int(c.GPID.Part)
	r := n.parts[part]
	if r == nil {
		switch config := fromRegister(c); {
		case c.Ballot <= 0 || n.dropped || !config.Has(n.name):
			return
		case n.media[part] != nil:
			r = n.reopen(part)
		default: // an empty one in its place would lose silently what it had
			r = n.lose(part)
		}
	}
	verdict := r.assigned.Told(&r.life, r.core(), fromRegister(c))
	switch verdict {
	case driver.Later:
		r.again = *c
	case driver.GiveUp:
		r.setAside()
	case driver.Act:
		r.learnPartitions(c)
		r.adopt()
	}
}

// persist makes a ballot durable that a message brought.
func (r *replica) persist(b proto.Ballot) {
	r.assigned.Promise(b)
	r.n.after(0, r.adopt)
}

// adopt acts on what is assigned, as far as it may.
func (r *replica) adopt() {
	if r.alive() {
		r.assigned.Adopt(&r.life, r)
	}
}

// Step has the machine take an event, and then a proposal that was waiting for that configuration.
func (r *replica) Step(ev *consensus.Event) {
	r.step(ev)
	if p := r.ahead; p != nil && r.alive() && p.Config.Ballot <= r.machine.Ballot() {
		r.ahead = nil
		r.n.link.propose(p)
	}
}

// WriteRecord makes a ballot durable.
func (r *replica) WriteRecord(b proto.Ballot) {
	lineage := r.assigned.Lineage(r.core(), r.media.lineage)
	r.errand(r.n.diskTime(), func() {
		r.media.ballot, r.media.lineage, r.media.partitions = max(r.media.ballot, b), lineage, r.own
		r.assigned.Written(b)
		r.adopt()
	})
}

// synced is told that the log is durable up to a record.
func (r *replica) synced(to mark) {
	if r.life.Failed() {
		return
	}
	r.onDisk = to.decree
	r.n.s.notePart(r.part, r.n, "has decree %d of ballot %d on disk", int64(to.decree), int64(to.ballot))
	synced := consensus.Event{Kind: consensus.EventLogSynced, Decree: to.decree, Ballot: to.ballot}
	if r.assigned.Synced(&r.life, &synced) {
		r.step(&synced)
	}
}

// logFailed takes a replica out of service that lost records: it says so to the machine, which
// resigns.
func (r *replica) logFailed() {
	if !r.alive() || !r.life.Open() && r.life.Doing() != driver.Move {
		return
	}
	r.n.s.notePart(r.part, r.n, "log failed")
	r.step(&consensus.Event{Kind: consensus.EventLogFailed})
	if r.alive() && r.life.Fail("log failed") {
		r.Failed()
	}
}

// Failed ends what a replica has under way that has just failed, and has another one lead.
func (r *replica) Failed() {
	r.abandon()
	r.n.link.report(r)
	if w := r.assigned.Wanted(); len(w.Secondaries) > 0 {
		r.n.transfer(r.part, *w, w.Secondaries[0])
	}
}

// transfer has a node that is named as the primary of what it cannot serve give the lead away.
func (n *node) transfer(part int, from consensus.Config, to proto.NodeID) {
	if ask, ok := driver.Transfer(n.name, from, to); ok {
		n.link.update(proto.UpdateConfig{Config: toRegister(part, ask.Config), Type: ask.Type, Node: ask.Node, From: n.name})
	}
}

// tick does what is due from time to time.
func (r *replica) tick() {
	s, n := r.n.s, r.n
	turn := n.clock() / nodeTick
	if !r.alive() || !r.life.Open() {
		if r.alive() && (turn+int64(r.part))%100 == 0 && r.life.Begin(driver.Salvage) {
			r.Do(r.life.Step()) // the log is to have room
		}
		return
	}
	r.answerChecks()
	r.renewReadLease()
	switch {
	case !r.assigned.Unneeded(&r.life, r.machine):
		r.unneeded = 0
	case r.unneeded == 0:
		r.unneeded = n.clock()
	case n.clock()-r.unneeded > int64(simTiming.Grace):
		r.close()
		return
	}
	if (turn+int64(r.part))%400 == 0 {
		r.errand(turn%60*nodeTick, func() {}) // somebody copies the store
	}
	if n.log.Check(gpid(r.part), 0) != nil {
		// The log is full: a flush lets old segments go.
		r.nextFlush = s.q.now
	}
	if s.q.now < r.nextFlush || r.flushing {
		return
	}
	r.flushing = true
	r.flush(func() { r.flushing = false })
}

// flush makes the store durable. done is called if the replica lives by then.
func (r *replica) flush(done func()) {
	n := r.n
	r.errand(2*n.diskTime(), func() {
		r.nextFlush = n.s.q.now + n.s.rng.Int64N(2*n.s.o.FlushEvery)
		if r.life.Open() {
			r.noteFlushed(flush(r.media.store))
		}
		done()
	})
}

func (r *replica) noteFlushed(d proto.Decree) {
	r.receipts.save()
	r.n.log.FlushedUpTo(gpid(r.part), d)
	r.step(&consensus.Event{Kind: consensus.EventFlushed, Decree: d})
}
