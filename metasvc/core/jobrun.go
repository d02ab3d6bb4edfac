package core

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/bulkload"
	"pegasus/metasvc/core/catalog"
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/maintenance"
	"pegasus/metasvc/core/rebalance"
	"pegasus/metasvc/internal/replicacheck"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// look does some of what is left of a step, and tells how much that is. It is called again and
// again, also after the step was finished, and by leaders that know nothing of former calls.
type look func(c *Core, now Now, j *state.Job, out *Effects) control.StepState

// looks are those of the steps of each kind of jobs.
var looks = map[state.JobKind][]look{
	state.JobDrain: {
		steppedBy(maintenanceOf, (*maintenance.Controller).DrainPrimaries),
		steppedBy(maintenanceOf, (*maintenance.Controller).DrainSecondaries),
	},
	state.JobDecommission: {
		steppedBy(maintenanceOf, (*maintenance.Controller).DrainPrimaries),
		steppedBy(maintenanceOf, (*maintenance.Controller).DecommissionReplicas),
	},
	state.JobBalance:   {steppedBy((*Core).Balancer, (*rebalance.Controller).BalanceMoves)},
	state.JobCompact:   {steppedBy(catalogOf, (*catalog.Controller).CompactProgress)},
	state.JobBackup:    {steppedBy((*Core).Backups, (*backup.Controller).BackUpPartitions), steppedBy((*Core).Backups, (*backup.Controller).CompleteBackup)},
	state.JobRestore:   {steppedBy((*Core).Backups, (*backup.Controller).RestorePartitions)},
	state.JobLoad:      {steppedBy((*Core).BulkLoads, (*bulkload.Controller).FetchFiles), steppedBy((*Core).BulkLoads, (*bulkload.Controller).WriteRecords)},
	state.JobCheck:     {checkReplicas},
	state.JobCheckKeys: {checkKeys},
	state.JobUpgrade: {
		steppedBy(maintenanceOf, (*maintenance.Controller).AwaitHealth),
		steppedBy(maintenanceOf, (*maintenance.Controller).DrainForUpgrade),
		steppedBy(maintenanceOf, (*maintenance.Controller).AwaitRestart),
		steppedBy(maintenanceOf, (*maintenance.Controller).ReturnPrimaries),
	},
}

// jobRun is what the leader knows of an active job.
type jobRun struct {
	control.StepState
	step   int32
	total  int64  // most that was ever left in this step, and what was done since
	moving uint64 // the proposal of a MoveJob that is under way; 0: none
	pace   control.Pace
	check  *replicacheck.Job    // of check_replicas
	keys   *replicacheck.KeyJob // of check_keys
}

// jobPeriod is how often jobs are looked at, in monotonic nanoseconds.
const jobPeriod = 200e6

// runJobs looks at the running jobs.
func (c *Core) runJobs(now Now, out *Effects) {
	if now.Mono < c.jobsAt {
		return
	}
	c.jobsAt = now.Mono + jobPeriod
	frozen := c.Level() <= proto.LevelFreezed
	for _, j := range c.st.Jobs() {
		if !j.Active() {
			continue
		}
		r := c.runs[j.ID]
		if r == nil {
			r = &jobRun{step: j.Step, total: j.Total}
			c.runs[j.ID] = r
		}
		if r.step != j.Step { // every step counts for itself
			r.step, r.total, r.StepState = j.Step, 0, control.StepState{}
		}
		if r.pace.Due(now) {
			c.lookAtJob(now, j, r, frozen, out)
		}
	}
	for id, r := range c.runs {
		if j := c.st.Job(id); j == nil || !j.Active() {
			c.backups.JobEnded(now, id, out)
			c.balancer.JobEnded(id)
			c.maintainer.JobEnded(id)
			if r.check != nil {
				r.check.Abandon()
			}
			delete(c.runs, id)
		}
	}
}

// holds are what keeps servers from going on with a job that is paused; nil: nothing needs to.
var holds = map[state.JobKind]func(*Core, *state.Job) *control.Sweep{
	state.JobBackup: heldBy((*Core).Backups, (*backup.Controller).HoldBackup),
	state.JobLoad:   heldBy((*Core).BulkLoads, (*bulkload.Controller).HoldLoad),
}

func (c *Core) lookAtJob(now Now, j *state.Job, r *jobRun, frozen bool, out *Effects) {
	id, status, step := j.ID, j.Status, j.Step
	same := func() bool {
		j := c.st.Job(id)
		return j != nil && j.Status == status && j.Step == step
	}
	switch steps := looks[j.Kind]; {
	case status == state.JobPaused && holds[j.Kind] != nil:
		if s := holds[j.Kind](c, j); s != nil {
			c.sweeper.Repeat(now, &r.pace, s.While(same), nil, out)
		}
	case r.moving != 0 || status != state.JobRunning:
	case int(step) >= len(steps):
		c.moveJob(now, j, r, state.JobFailed, step, "this version does not support this kind of job", out)
	case frozen:
		r.Waiting = "the function level is freezed or lower"
	default:
		st := steps[step](c, now, j, out)
		if st.Sweep == nil {
			c.judgeJob(now, j, r, st, out)
			return
		}
		c.sweeper.Repeat(now, &r.pace, st.Sweep.While(same), func(now Now, out *Effects) {
			c.judgeJob(now, c.st.Job(id), r, st.Outcome(now, out), out)
		}, out)
	}
}

// judgeJob has a job go on by what a look found.
func (c *Core) judgeJob(now Now, j *state.Job, r *jobRun, st control.StepState, out *Effects) {
	if st.Thinking {
		return
	}
	was := r.Left
	r.StepState = st
	if r.Left > was {
		r.total += r.Left - was
	}
	if r.All > 0 {
		r.total = r.All
	}
	switch {
	case r.Failed != "":
		c.moveJob(now, j, r, state.JobFailed, j.Step, r.Failed, out)
	case r.Pause != "":
		c.moveJob(now, j, r, state.JobPaused, j.Step, r.Pause, out)
	case r.Left > 0:
	default:
		if next, ok := j.Next(); ok {
			c.moveJob(now, j, r, state.JobRunning, next, "", out)
		} else {
			c.moveJob(now, j, r, state.JobDone, j.Step, r.Remark, out)
		}
	}
}

func (c *Core) moveJob(now Now, j *state.Job, r *jobRun, to state.JobStatus, step int32, reason string, out *Effects) {
	m := &state.MoveJob{ID: j.ID, FromStatus: j.Status, FromStep: j.Step, Status: to, Step: step, Reason: reason, Now: now.Unix, Millis: now.UnixMilli()}
	c.backups.CompleteMove(m)
	c.bulkLoads.CompleteMove(m, j)
	if turn := c.byID[j.Node]; j.HomesInTurn && j.BeginsTurn(step) && turn != nil {
		m.Homes = c.st.HomesOf(turn.id, c.partitionsOfNode(turn))
	}
	if step == j.Step {
		m.Done, m.Total = max(0, r.total-r.Left), r.total
	}
	r.moving = c.propose(m, waiter{}, out)
}

// jobMoved ends a proposal for a job, whatever came of it.
func (c *Core) jobMoved(seq uint64) {
	for _, r := range c.runs {
		if r.moving == seq {
			r.moving = 0
		}
	}
}

// jobChanged follows the journal.
func (c *Core) jobChanged(id int64) {
	if j := c.st.Job(id); j == nil || !j.Active() || j.Status == state.JobPaused {
		c.dropPlansOf(id)
	}
	c.backups.JobChanged(id)
}

func init() {
	ownReads((*Core).jobList)
	ownReads(func(c *Core, _ *NodesRequest) *AdminResponse { return &AdminResponse{Nodes: c.inspector.ViewNodes()} })
	ownProposes((*Core).controlJob)
	ownProposes((*Core).startJob)
	ownProposes((*Core).returnNode)
	ownProposes(removeNode)
}

// JobRequest is an operator's word on a job. Its answer is *AdminResponse.
type JobRequest struct {
	ID     int64
	Action string // "pause", "resume", "cancel"
}

// StartRequest begins a job. Its answer is *AdminResponse.
type StartRequest struct {
	Kind  string
	Node  string // host:port
	Table string
	// Version is what an upgrade brings; empty: it restarts each server once.
	Version string
	// Repair makes a check of keys repair the malformed ones.
	Repair bool
}

// ReturnRequest puts a node back into service. Its answer is *AdminResponse.
type ReturnRequest struct{ Node string }

// RemoveRequest takes a dead node off the list. Its answer is *AdminResponse.
type RemoveRequest struct{ Node string }

// JobsRequest asks for jobs: one, or with ID 0 all. Its answer is *AdminResponse.
type JobsRequest struct{ ID int64 }

// NodesRequest asks for the nodes with what operators decided about them. Its answer is *AdminResponse.
type NodesRequest struct{}

// ViewJob describes a job.
func (c *Core) ViewJob(j *state.Job) proto.Job {
	v := proto.Job{
		ID: j.ID, Kind: j.Kind.String(), Status: j.Status.String(), Done: j.Done, Total: j.Total, Reason: j.Reason, Auto: j.Auto,
		Started: j.Started, Changed: j.Changed, Ended: j.Ended, Steps: []string{}, Repair: j.Repair,
	}
	if n := c.st.Node(j.Node); n != nil {
		v.Node = n.Address.String()
	} else if !j.Node.IsZero() {
		v.Node = j.Node.String()
	}
	if a := c.st.App(j.App); a != nil {
		v.Table = a.Info.AppName
	}
	for i, s := range j.Kind.Steps() {
		v.Steps = append(v.Steps, s.Name)
		if i == int(j.Step) {
			v.Step, v.Unit = s.Name, s.Unit
		}
	}
	if r := c.runs[j.ID]; r != nil && j.Active() {
		v.Total, v.Done, v.Waiting = r.total, max(0, r.total-r.Left), r.Waiting
	}
	if j.Kind == state.JobUpgrade {
		v.Version, v.Total, v.Done = j.Version, int64(j.Servers), int64(j.Servers)-int64(len(j.Left))
	}
	return v
}

// jobs answers JobsRequest, the youngest first.
func (c *Core) jobList(r *JobsRequest) *AdminResponse {
	resp := &AdminResponse{}
	for _, j := range slices.Backward(c.st.Jobs()) {
		if r.ID == 0 || r.ID == j.ID {
			resp.Jobs = append(resp.Jobs, c.ViewJob(j))
		}
	}
	if r.ID != 0 && len(resp.Jobs) == 0 {
		return &AdminResponse{Err: proto.ErrObjectNotFound, Hint: fmt.Sprintf("there is no job %d", r.ID)}
	}
	return resp
}

// controlJob passes an operator's word to the journal.
func (c *Core) controlJob(now Now, r *JobRequest) (state.Body, state.Result) {
	j := c.st.Job(r.ID)
	if j == nil {
		return control.Refuse(proto.ErrObjectNotFound, "there is no job %d", r.ID)
	}
	m := &state.MoveJob{ID: j.ID, FromStatus: j.Status, FromStep: j.Step, Step: j.Step, Done: j.Done, Total: j.Total, Now: now.Unix, Millis: now.UnixMilli()}
	if v := c.ViewJob(j); j.Active() {
		m.Done, m.Total = v.Done, v.Total
	}
	switch {
	case !j.Active():
		return control.Refuse(proto.ErrInvalidState, "job %d has already ended", j.ID)
	case r.Action == "pause" && j.Status == state.JobRunning:
		m.Status, m.Reason = state.JobPaused, "paused by an operator"
	case r.Action == "resume" && j.Status == state.JobPaused:
		m.Status = state.JobRunning
	case r.Action == "cancel":
		m.Status, m.Reason = state.JobCanceled, "canceled by an operator"
	case r.Action == "pause", r.Action == "resume":
		return control.Refuse(proto.ErrNoNeedOperate, "job %d is already %v", j.ID, j.Status)
	default:
		return control.Refuse(proto.ErrInvalidParameters, "unknown action %q: want pause, resume or cancel", r.Action)
	}
	return m, state.Result{}
}

// startJob begins a job on an operator's word.
func (c *Core) startJob(now Now, r *StartRequest) (state.Body, state.Result) {
	job := state.Job{Started: now.Unix, Changed: now.Unix}
	for _, k := range []state.JobKind{state.JobDrain, state.JobDecommission, state.JobUpgrade, state.JobBalance, state.JobCheck, state.JobCheckKeys} {
		if k.String() == r.Kind {
			job.Kind = k
		}
	}
	if job.Kind == 0 {
		return control.Refuse(proto.ErrInvalidParameters, "unknown kind of job %q: want drain, decommission, upgrade, balance, check_replicas or check_keys", r.Kind)
	}
	if job.Kind == state.JobCheckKeys {
		return startKeyCheck(c.st, job, r)
	}
	if job.Kind == state.JobDrain || job.Kind == state.JobDecommission {
		m, ok := c.memberAt(r.Node)
		if !ok {
			return control.Refuse(proto.ErrObjectNotFound, "there is no node %q", r.Node)
		}
		job.Node = m.id
		if job.Kind == state.JobDrain && c.st.Node(m.id).Mode == state.NodeLeaving {
			return c.maintainer.InsteadOfDrain(job)
		}
	}
	if job.Kind == state.JobUpgrade {
		r.Version = strings.TrimPrefix(r.Version, "v")
		if len(r.Version) > state.MaxNameLen {
			return control.Refuse(proto.ErrInvalidParameters, "the version is too long")
		}
		if job.Left = c.maintainer.ToUpgrade(r.Version); len(job.Left) == 0 {
			return control.Refuse(proto.ErrNoNeedOperate, "every replica server runs version %s", r.Version)
		}
		job.Version, job.Servers = r.Version, int32(len(job.Left))
		copy(job.Node[:], job.Left[0])
		job.HomesInTurn = c.st.PartitionCount() > control.PieceSize
	}
	if r.Table != "" || job.Kind == state.JobCheck {
		a := c.st.AppByName(r.Table)
		if a == nil || job.Kind != state.JobBalance && job.Kind != state.JobCheck {
			return control.Refuse(proto.ErrAppNotExist, "%s", control.NoSuchApp(r.Table))
		}
		job.App = a.Info.AppID
	}
	return &state.StartJob{Job: job}, state.Result{}
}

func (c *Core) memberAt(address string) (*member, bool) {
	host, ok := proto.ParseAddress(address)
	if !ok {
		return nil, false
	}
	m := c.byID[c.nodeAt(host, 0)]
	if ip, err := netip.ParseAddrPort(address); m == nil && err == nil { // as `nodes` prints a named server
		m = c.byID[c.nodeAt(proto.HostPort{}, proto.NewRPCAddress(ip))]
	}
	return m, m != nil
}

func (c *Core) returnNode(now Now, r *ReturnRequest) (state.Body, state.Result) {
	m, ok := c.memberAt(r.Node)
	if !ok {
		return control.Refuse(proto.ErrObjectNotFound, "there is no node %q", r.Node)
	}
	return &state.ReturnNode{Node: m.id, Now: now.Unix}, state.Result{}
}

func removeNode(c *Core, _ Now, r *RemoveRequest) (state.Body, state.Result) {
	m, ok := c.memberAt(r.Node)
	if !ok {
		return control.Refuse(proto.ErrObjectNotFound, "there is no node %q", r.Node)
	}
	return c.maintainer.Remove(m.view())
}
