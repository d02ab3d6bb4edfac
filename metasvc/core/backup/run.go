package backup

import (
	"cmp"
	"fmt"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// The leader makes a backup by ordering every primary to upload its partition, and repeats the
// order until the answer is final. This state is not persisted: a new leader repeats all orders,
// and files that are already uploaded are not sent again.

const completeAgain = 10 * time.Second

// backupRun is the leader's state of a running backup.
type backupRun struct {
	id    int64
	parts map[proto.GPID]*partRun
	known []proto.GPID // the keys of parts
	// cuts has the tables that have been started. It is nil before
	// clusterversion.ConsistentBackups.
	cuts map[int32]*tableCut
	// total and sent are the bytes of all parts together.
	total, sent int64
	changes     int // how often its job was paused or resumed
	// For the last step: the running task, when and why to retry, and its outcome.
	errand   uint64
	again    int64
	waiting  string
	failed   string
	complete bool
	bytes    int64
	leftOut  []int32 // tables that were dropped before they were complete
}

// partRun is the state of one partition: the primary that was last asked, when, and its answer.
type partRun struct {
	node    proto.NodeID
	asked   int64
	changes int   // backupRun.changes at the last order
	cut     int64 // of the orders
	state   proto.BackupState
}

func (p *partRun) final() bool { return p.state.Step >= proto.BackupDone }

func (r *backupRun) part(g proto.GPID) *partRun {
	p := r.parts[g]
	if p == nil {
		p = &partRun{}
		r.parts[g], r.known = p, append(r.known, g)
	}
	return p
}

// set records a node's progress on a partition.
func (r *backupRun) set(p *partRun, node proto.NodeID, s proto.BackupState) {
	r.total += s.Total - p.state.Total
	r.sent += s.Done - p.state.Done
	p.node, p.state = node, s
}

// reorder forgets a partition's progress, so that it gets an order at once.
func (r *backupRun) reorder(p *partRun) {
	r.set(p, p.node, proto.BackupState{})
	p.asked = 0
}

// backupRun returns the state of a job's backup.
func (c *Controller) backupRun(j *state.Job) *backupRun {
	if c.runs[j.ID] == nil {
		c.runs[j.ID] = &backupRun{id: j.Since, parts: make(map[proto.GPID]*partRun)}
		if c.lacksCuts(c.runs[j.ID]) {
			c.runs[j.ID].cuts = map[int32]*tableCut{}
		}
	}
	return c.runs[j.ID]
}

// lacksCuts reports whether a run saves each partition at its own moment although the cluster is
// finalized. That could tear a transaction.
func (c *Controller) lacksCuts(run *backupRun) bool {
	return run.cuts == nil && c.State().ClusterVersion() >= clusterversion.ConsistentBackups
}

// backupRunOf finds a backup that is being made, also a paused one; nil when there is none.
func (c *Controller) backupRunOf(id int64) *backupRun {
	for _, r := range c.runs {
		if r.id == id {
			return r
		}
	}
	return nil
}

// tablesOf lists the tables of a backup that have not been dropped.
func (c *Controller) tablesOf(b *state.Backup) (list []*state.App) {
	for _, t := range b.Tables {
		if a := c.State().App(t.ID); a != nil && a.Available() {
			list = append(list, a)
		}
	}
	return list
}

// BackUpPartitions is the first step. A table that is dropped meanwhile is left out.
func (c *Controller) BackUpPartitions(_ control.Now, j *state.Job, out *control.Effects) control.StepState {
	if run := c.runs[j.ID]; run != nil && c.lacksCuts(run) {
		delete(c.runs, j.ID) // it starts again, as under a new leader
	}
	b, run := c.State().Backup(j.Since), c.backupRun(j)
	if b == nil {
		return control.StepState{Failed: "the record of the backup is gone"}
	}
	tables := c.tablesOf(b)
	if len(tables) == 0 && len(b.Tables) > 0 {
		return control.StepState{Failed: "the table was dropped"}
	}
	for _, a := range tables {
		if why := c.State().WaitReason(a, conflict.Backup); why != "" {
			return control.StepState{Left: int64(len(a.Partitions)), Waiting: why}
		}
	}
	pass := &backupPass{Controller: c, backup: b, run: run, given: control.Orders{}}
	if run.cuts != nil {
		pass.surveys = c.beginCuts(b, run, tables, out)
	}
	s := c.OverTables(tables, pass.visit)
	for _, a := range tables {
		s.While(control.Intact(a)) // one that is recalled at once must not count as done
		pass.All += int64(len(a.Partitions))
	}
	return control.After(s, func(now control.Now, out *control.Effects) control.StepState {
		for _, a := range tables {
			if s, t := pass.surveys[a.Info.AppID], run.cuts[a.Info.AppID]; s != nil && t != nil {
				c.advanceCut(now, b, run, a, s, out)
				pass.Left = max(pass.Left, 1) // until it is published
				pass.Waiting, pass.Failed = cmp.Or(pass.Waiting, t.waiting), cmp.Or(pass.Failed, t.failed)
			}
		}
		if c.lacksCuts(run) { // since this pass began
			pass.Left = max(pass.Left, 1)
		}
		if pass.working {
			pass.Waiting = ""
		}
		return pass.StepState
	})
}

// backupPass is one visit of all partitions of a backup.
type backupPass struct {
	*Controller
	control.StepState
	backup  *state.Backup
	run     *backupRun
	given   control.Orders
	surveys map[int32]*cutSurvey // of the tables that are being cut
	working bool                 // a partition makes progress
}

func (v *backupPass) visit(now control.Now, a *state.App, i int32, out *control.Effects) {
	g := proto.GPID{App: a.Info.AppID, Part: i}
	t, survey := v.run.cuts[g.App], v.surveys[g.App]
	switch {
	case t != nil && t.phase == cutPublished:
		return
	case v.run.cuts != nil && (t == nil || survey == nil): // it waits for other tables
		v.Left++
		return
	}
	p := v.run.part(g)
	if t != nil && p.cut != t.ordered() {
		p.cut = t.ordered()
		v.run.reorder(p)
	}
	if p.state.Step != proto.BackupDone {
		v.Left++
	} else if t == nil {
		return
	}
	if failure := v.failure(g, p); failure != "" {
		v.Failed = failure
		return
	}
	v.working = v.working || p.state.Step > proto.BackupWaiting && !p.state.Prepared && !p.final()
	m, why := v.primaryServer(g)
	if t != nil {
		m, why = v.cutServer(now, t, g, p)
	}
	// An uploaded partition of a cut is ordered too, so that its server remembers the verified
	// files.
	if m.Link != 0 {
		v.orderBackup(now, v.backup, v.run, g, m, false, v.given, out)
	}
	if why = cmp.Or(why, p.state.Reason); why != "" && v.Waiting == "" {
		v.Waiting = v.State().PartitionName(g) + ": " + why
	}
	if t != nil {
		survey.add(m, i, p)
	}
}

// failure returns why a partition cannot be backed up, or "".
func (c *Controller) failure(g proto.GPID, p *partRun) string {
	if lost := c.LostRanges(g); lost != "" && p.state.Step == proto.BackupWaiting {
		return c.State().PartitionName(g) + ": " + lost
	}
	if p.state.Step == proto.BackupFailed {
		return fmt.Sprintf("%s on %s: %s", c.State().PartitionName(g), c.ServerName(p.node), p.state.Reason)
	}
	return ""
}

// primaryServer returns the primary of a partition, or the zero Server and why it gets no order.
func (c *Controller) primaryServer(g proto.GPID) (control.Server, string) {
	if m, ok := c.Reachable(c.State().Partition(g).Primary); ok {
		return m, ""
	}
	return control.Server{}, "no primary responds"
}

// orderBackup sends a primary the order to continue or pause its backup, unless it got one recently
// or has reached its limit.
func (c *Controller) orderBackup(now control.Now, b *state.Backup, run *backupRun, g proto.GPID, m control.Server, pause bool, given control.Orders, out *control.Effects) {
	p := run.part(g)
	told := p.node == m.ID && p.asked != 0 && p.changes == run.changes
	if told && now.Mono-p.asked < int64(control.OrderAgain) || !given.Grant(m) {
		return
	}
	if p.node != m.ID {
		run.set(p, m.ID, proto.BackupState{})
	}
	p.asked, p.changes = now.Mono, run.changes
	out.Send = append(out.Send, control.Send{Link: m.Link, Kind: proto.PeerBackupOrder, Msg: &proto.BackupOrder{
		GPID: g, Ballot: c.State().Partition(g).Ballot, AppName: b.NameOf(g.App), BackupID: b.ID, Provider: b.Provider, Root: b.Root,
		Incremental: b.Incremental, Pause: pause, Consistent: run.cuts != nil, Cut: p.cut,
	}})
}

// HoldBackup tells the servers to pause a backup whose job is paused. They give up their
// checkpoints, so the tables that are not published are cut again after it.
func (c *Controller) HoldBackup(j *state.Job) *control.Sweep {
	b, run, given := c.State().Backup(j.Since), c.backupRun(j), control.Orders{}
	if b == nil || j.Step > 0 {
		return nil
	}
	return c.OverTables(c.tablesOf(b), func(now control.Now, a *state.App, i int32, out *control.Effects) {
		g := proto.GPID{App: a.Info.AppID, Part: i}
		p, node := run.part(g), a.Partitions[i].Primary
		if p.cut != 0 {
			node = p.node
		}
		if m, ok := c.Reachable(node); !p.final() && ok {
			c.orderBackup(now, b, run, g, m, true, given, out)
		}
	})
}

// JobEnded cancels the uploads of a job that has ended, if it was a backup.
func (c *Controller) JobEnded(now control.Now, job int64, out *control.Effects) {
	run := c.runs[job]
	if run == nil {
		return
	}
	delete(c.runs, job)
	c.StartSweep(now, control.OverList(run.known, func(_ control.Now, g proto.GPID, out *control.Effects) {
		p := run.parts[g]
		if m, ok := c.Reachable(p.node); ok && !p.final() {
			c.sendCancel(m, g, run.id, out)
		}
	}), nil, out)
}

func (c *Controller) sendCancel(m control.Server, g proto.GPID, id int64, out *control.Effects) {
	out.Send = append(out.Send, control.Send{Link: m.Link, Kind: proto.PeerBackupOrder, Msg: &proto.BackupOrder{
		GPID: g, BackupID: id, Cancel: true,
	}})
}

// RecordBackup records a server's progress with a backup and with its archives.
func (c *Controller) RecordBackup(now control.Now, m control.Server, msg *proto.BackupState, out *control.Effects) {
	c.archiveNews(m, msg.Archives)
	if msg.BackupID == 0 {
		return
	}
	run := c.backupRunOf(msg.BackupID)
	if run == nil {
		// The backup has ended, or a new leader has not reached it yet. Only the former cancels it.
		if b := c.State().Backup(msg.BackupID); (b == nil || b.Status != state.BackupRunning) && msg.Step < proto.BackupDone {
			c.sendCancel(m, msg.GPID, msg.BackupID, out)
		}
		return
	}
	p := run.part(msg.GPID)
	t := run.cuts[msg.GPID.App]
	switch {
	case msg.Cut != p.cut:
	case run.cuts != nil && msg.Cut == 0 && msg.Step == proto.BackupDone: // ordered before finalizing
	case p.node == m.ID && !p.final():
		run.set(p, m.ID, *msg)
		if msg.CutLost && t != nil && t.phase == cutUploading && t.id == msg.Cut {
			t.restart(now, fmt.Sprintf("%s on %s: %s", c.State().PartitionName(msg.GPID), c.ServerName(m.ID), msg.Reason))
		}
	case msg.Step == proto.BackupDone && run.cuts == nil: // by an earlier primary
		run.set(p, m.ID, *msg)
	}
}

// CompleteBackup is the last step, after all partitions are uploaded.
func (c *Controller) CompleteBackup(now control.Now, j *state.Job, out *control.Effects) (st control.StepState) {
	b, run := c.State().Backup(j.Since), c.backupRun(j)
	switch {
	case b == nil:
		return control.StepState{Failed: "the record of the backup is gone"}
	case run.complete:
		return control.StepState{}
	case run.errand == 0 && now.Mono >= run.again:
		do := &CompleteBackup{Backup: *b}
		for _, t := range b.Tables {
			if a := c.State().App(t.ID); a == nil || !a.Available() {
				do.Gone = append(do.Gone, t.ID)
			}
		}
		run.errand = c.StartTask(do, out)
	}
	return control.StepState{Left: 1, Waiting: run.waiting, Failed: run.failed}
}

func (c *Controller) Completed(now control.Now, do *CompleteBackup, e control.TaskResult) {
	run := c.backupRunOf(do.Backup.ID)
	if run == nil || run.errand != e.ID {
		return
	}
	run.errand, run.waiting = 0, ""
	switch {
	case e.Err == proto.ErrOK:
		run.complete, run.bytes, run.leftOut = true, e.Bytes, e.LeftOut
	case damaged(e.Err):
		run.failed = e.Hint
	default:
		run.waiting, run.again = e.Hint, now.Mono+int64(completeAgain)
	}
}

// damaged reports whether an error concerns the provider's content or is its refusal
// (ErrInvalidParameters), as opposed to a transient one.
func damaged(err proto.ErrCode) bool {
	switch err {
	case proto.ErrObjectNotFound, proto.ErrCorruption, proto.ErrWrongChecksum, proto.ErrInvalidParameters:
		return true
	}
	return false
}
