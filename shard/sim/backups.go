package sim

import (
	"math/rand/v2"
	"strconv"

	"pegasus/consensus"
	"pegasus/consensus/cut"
	"pegasus/metasvc/core"
	"pegasus/metasvc/core/backup"
	"pegasus/netcore/proto"
)

// An operator makes one backup after the other. The meta leader's controller and the gates of
// package cut run as shipped. Checkpoints, uploads and the provider are models that know only
// decrees.

const backupProvider = "provider"

// DrawBackups adds backups to a storm. Every other seed has clock steps.
func DrawBackups(seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0xbac))
	o := Draw(seed)
	if seed%2 == 0 {
		o = DrawClocks(seed)
	}
	o.Backups, o.OldRelease, o.Upgrade, o.Splits, o.Partitions = true, false, false, 0, 2+r.IntN(3)
	o.Clients, o.Think, o.Storm = 4, int64(2+r.IntN(10))*millisecond, 15*second
	// A backup needs two seconds without a lost primary.
	o.Gap, o.On[FaultMetaOutage] = max(o.Gap, 2*second), false
	o.On[FaultDelay] = o.On[FaultDelay] || r.IntN(2) == 0
	return o
}

// backedUpPart names a partition in a backup.
type backedUpPart struct {
	backup int64
	part   int
}

// uploadedPart is a checkpoint at the provider.
type uploadedPart struct {
	cut    int64
	decree proto.Decree
}

// provider holds the checkpoints by the folder of their server, and the published ones.
type provider struct {
	folders   map[string]map[backedUpPart]uploadedPart
	published map[backedUpPart]uploadedPart
	asked     map[int64]int64 // the true time at which each backup was requested
	complete  int
}

func (s *Sim) startBackups() {
	s.provider = &provider{
		folders: map[string]map[backedUpPart]uploadedPart{}, published: map[backedUpPart]uploadedPart{}, asked: map[int64]int64{},
	}
	var again func()
	again = func() {
		if s.storming {
			s.askForBackup()
			s.q.after(300*millisecond, again)
		}
	}
	again()
}

func (s *Sim) askForBackup() {
	s.metas.ask(&backup.Request{Provider: backupProvider, Tables: []string{TableName}}, func(core.Reply) {})
}

// awaitBackup demands that a healthy cluster under load completes backups.
func (s *Sim) awaitBackup() {
	before := s.provider.complete
	for until := s.q.now + 60*second; s.provider.complete == before && s.failure == nil; {
		var jobs []proto.Job
		s.metas.ask(&core.JobsRequest{}, func(r core.Reply) {
			if list, ok := r.Body.(*core.AdminResponse); ok {
				jobs = list.Jobs
			}
		})
		if s.q.now > until {
			s.fail("live", -1, "no backup is complete 60 s after all faults ended; jobs: %+v", jobs)
		}
		for _, j := range jobs {
			if j.Kind == "backup" && j.Status == "paused" { // by the operator of the storm
				s.metas.ask(&core.JobRequest{ID: j.ID, Action: "resume"}, func(core.Reply) {})
			}
		}
		s.askForBackup()
		s.runFor(second)
	}
}

// runBackupTask does a meta's work at the provider, also after the meta was deposed.
func (m *meta) runBackupTask(task core.AsyncTask) {
	s, life := m.group.s, m.life
	if d, ok := task.Do.(*backup.DescribeTables); ok {
		s.provider.asked[d.Backup.ID] = s.q.now
	}
	s.q.after(s.rng.Int64N(50*millisecond), func() {
		if !m.up || m.life != life {
			return
		}
		done := core.TaskDone{ID: task.ID}
		switch d := task.Do.(type) {
		case *backup.DescribeTables:
		case *backup.PublishCut:
			done.Err = s.publish(d)
		case *backup.CompleteBackup:
			if done.Err = s.checkPublished(d.Backup.ID); done.Err == proto.ErrOK {
				s.cuts.check(d.Backup.ID)
				s.provider.complete++
			}
		default:
			return
		}
		m.step(done)
	})
}

func (s *Sim) publish(d *backup.PublishCut) proto.ErrCode {
	if d.Cut == 0 {
		return s.checkPublished(d.Backup.ID)
	}
	for part, folder := range d.Folders {
		key := backedUpPart{d.Backup.ID, part}
		uploaded := s.provider.folders[folder][key]
		if uploaded.cut != d.Cut {
			return proto.ErrCorruption
		}
		s.provider.published[key] = uploaded
	}
	return proto.ErrOK
}

func (s *Sim) checkPublished(id int64) proto.ErrCode {
	first := s.provider.published[backedUpPart{id, 0}]
	for part := range s.o.Partitions {
		if p := s.provider.published[backedUpPart{id, part}]; p.cut == 0 || p.cut != first.cut {
			return proto.ErrObjectNotFound
		}
	}
	return proto.ErrOK
}

// backupState is a replica's part in backups.
type backupState struct {
	gate        cut.Gate
	gateTicks   bool
	behindGate  []*request
	checkpoints map[int64]*checkpoint // by backup
}

// checkpoint is the model of a partition's backup on its server.
type checkpoint struct {
	state    proto.BackupState
	ballot   proto.Ballot // under which it was made
	released uploadedPart // by the last barrier
}

// backUp carries out an order.
func (n *node) backUp(o *proto.BackupOrder) {
	answer := proto.BackupState{GPID: o.GPID, BackupID: o.BackupID, Step: proto.BackupWaiting, Cut: o.Cut}
	r := n.parts[o.GPID.Part]
	if r == nil {
		answer.CutLost = o.Cut != 0
		n.link.sendIfUp(proto.PeerBackupState, &answer)
		return
	}
	c := r.checkpoints[o.BackupID]
	switch {
	case o.Cancel || o.Pause:
		delete(r.checkpoints, o.BackupID)
		return
	case o.Cut == 0 && (c == nil || c.state.Cut != 0 || c.ballot != r.machine.Ballot()):
		answer = r.prepareCheckpoint(answer)
	case o.Cut != 0 && (c == nil || c.released.cut != o.Cut):
		answer.CutLost = true
	case c.state.Cut != o.Cut:
		answer.Step = proto.BackupUploading
		c.state = answer
		r.upload(c)
	default:
		answer = c.state
	}
	n.link.sendIfUp(proto.PeerBackupState, &answer)
}

func (r *replica) prepareCheckpoint(state proto.BackupState) proto.BackupState {
	delete(r.checkpoints, state.BackupID)
	if !r.life.Open() || r.machine.Role() != consensus.Primary {
		return state
	}
	state.Step = proto.BackupCheckpointing
	c := &checkpoint{state: state, ballot: r.machine.Ballot()}
	if r.checkpoints == nil {
		r.checkpoints = map[int64]*checkpoint{}
	}
	r.checkpoints[state.BackupID] = c
	r.afterCheckpointWork(c, 100*millisecond, func() { c.state.Prepared = true })
	return state
}

func (r *replica) upload(c *checkpoint) {
	r.afterCheckpointWork(c, second, func() {
		folders, name := r.n.s.provider.folders, strconv.Itoa(r.n.id)
		if folders[name] == nil {
			folders[name] = map[backedUpPart]uploadedPart{}
		}
		folders[name][backedUpPart{c.state.BackupID, r.part}] = c.released
		c.state.Step, c.state.Folder = proto.BackupDone, name
	})
}

// afterCheckpointWork ends a step within a time and reports it, unless the checkpoint is gone.
func (r *replica) afterCheckpointWork(c *checkpoint, within int64, end func()) {
	r.n.afterDisk(r.n.s.rng.Int64N(within), func() {
		if r.alive() && r.checkpoints[c.state.BackupID] == c {
			end()
			r.n.link.sendIfUp(proto.PeerBackupState, &c.state)
		}
	})
}

func (l *metaLink) sendIfUp(kind proto.PeerKind, body any) {
	if l.up {
		l.send(kind, body)
	}
}

// barrier holds or releases partitions, and answers for each, as separate loops would.
func (n *node) barrier(o *proto.BarrierOrder) {
	for _, part := range o.Parts {
		answer := proto.BarrierState{Barrier: o.Barrier, Passed: 1, Failed: []int32{}}
		if r := n.parts[part]; r == nil || !r.barrier(o.Barrier) {
			answer.Passed, answer.Failed = 0, []int32{part}
		}
		n.link.sendIfUp(proto.PeerBarrierState, &answer)
	}
}

func (r *replica) barrier(b proto.Barrier) (passed bool) {
	defer r.driveGate()
	c := r.checkpoints[b.BackupID]
	ready := c != nil && c.state.Prepared && c.ballot == r.machine.Ballot()
	if !b.Release {
		return ready && r.gate.Hold(b.Cut, r.gateView()) == nil
	}
	decree, err := r.gate.Release(b.Cut, r.gateView())
	if !ready || err != nil {
		return false
	}
	c.released = uploadedPart{b.Cut, decree}
	return true
}

func (r *replica) gateView() cut.View {
	now := r.n.clock()
	return cut.View{
		Now: now, Reign: int(r.machine.Ballot()), Leased: r.life.Open() && r.machine.MayRead(now), Committed: r.machine.Committed(),
		Waiting: len(r.behindGate) > 0,
	}
}

// driveGate admits the writes that an ended hold has kept, and ticks the gate until it is idle.
func (r *replica) driveGate() {
	if !r.gate.Holding() {
		waiting := r.behindGate
		r.behindGate = nil
		for _, req := range waiting {
			r.n.s.cuts.waited(r, req)
			r.n.handle(r.part, req)
		}
	}
	if r.gateTicks || r.gate.Idle(r.n.clock()) {
		return
	}
	r.gateTicks = true
	r.n.after(int64(cut.TickEvery), func() {
		r.gateTicks = false
		if r.alive() {
			r.gate.Tick(r.gateView())
			r.driveGate()
		}
	})
}
