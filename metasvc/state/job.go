package state

import (
	"cmp"
	"fmt"
	"slices"

	"pegasus/netcore/proto"
)

// Jobs are the long operations of the cluster, see docs/operate/jobs.md. What is stored of one is its purpose, its step and how it ended.
// How far it got within a step is found out again by looking at the registers: a job never remembers what it did, it asks
// what is left to do. So it may be looked at by any leader, any number of times.

// JobKind says what a job does. Numbers are fixed for ever.
type JobKind int32

// The kinds of jobs.
const (
	JobDrain        JobKind = 1
	JobDecommission JobKind = 2
	JobBalance      JobKind = 3
	JobCompact      JobKind = 4
	JobBackup       JobKind = 5
	JobRestore      JobKind = 6
	JobUpgrade      JobKind = 7
	JobLoad         JobKind = 8
	JobCheck        JobKind = 9
	JobCheckKeys    JobKind = 10
)

// JobStep is a step of a job as people know it, and what it counts.
type JobStep struct{ Name, Unit string }

var jobKinds = map[JobKind]struct {
	name  string
	steps []JobStep
}{
	JobDrain:        {"drain", []JobStep{{"primaries", "primaries"}, {"secondaries", "replicas"}}},
	JobDecommission: {"decommission", []JobStep{{"primaries", "primaries"}, {"replicas", "replicas"}}},
	JobBalance:      {"balance", []JobStep{{"moves", "moves"}}},
	JobCompact:      {"compact", []JobStep{{"replicas", "replicas"}}},
	JobBackup:       {"backup", []JobStep{{"partitions", "partitions"}, {"completion", "backups"}}},
	JobRestore:      {"restore", []JobStep{{"partitions", "partitions"}}},
	JobLoad:         {"bulk_load", []JobStep{{"files", "replicas"}, {"records", "partitions"}}},
	JobCheck:        {"check_replicas", []JobStep{{"partitions", "partitions"}}},
	JobCheckKeys:    {"check_keys", []JobStep{{"partitions", "partitions"}}},
	JobUpgrade:      {"upgrade", []JobStep{{"health", "servers"}, {"drain", "servers"}, {"restart", "servers"}, {"primaries", "servers"}}},
}

func (k JobKind) String() string { return jobKinds[k].name }

// Steps are what a job of the kind does, one after the other; none if this version does not know
// it.
func (k JobKind) Steps() []JobStep { return jobKinds[k].steps }

// JobStatus is where a job is in its life.
type JobStatus int32

// The states; those from JobDone on are final.
const (
	JobRunning  JobStatus = 1
	JobPaused   JobStatus = 2
	JobDone     JobStatus = 3
	JobFailed   JobStatus = 4
	JobCanceled JobStatus = 5
)

var jobStatusNames = map[JobStatus]string{JobRunning: "running", JobPaused: "paused", JobDone: "done", JobFailed: "failed", JobCanceled: "canceled"}

func (s JobStatus) String() string { return jobStatusNames[s] }

// Job is one long operation.
type Job struct {
	ID     int64        `thrift:"1"`
	Kind   JobKind      `thrift:"2"`
	Status JobStatus    `thrift:"3"`
	Step   int32        `thrift:"4"`     // index in the steps of the kind
	Node   proto.NodeID `thrift:"5"`     // whom it is about, or zero
	App    int32        `thrift:"6"`     // which table, or 0
	Auto   bool         `thrift:"7"`     // begun by meta itself
	Reason string       `thrift:"8,opt"` // why it failed, or who ended it
	// Started, Changed and Ended are unix seconds of leaders.
	Started int64 `thrift:"9"`
	Changed int64 `thrift:"10"`
	Ended   int64 `thrift:"11,opt"`
	// Done is what had been done of Total when it ended, or when the step began.
	Done  int64 `thrift:"12"`
	Total int64 `thrift:"13"`
	// Since is what counts as done: the time of a compaction's order, in unix seconds. Of a drain it is the incarnation of the
	// node when it began, of a backup or bulk load its id.
	Since int64 `thrift:"14,opt"`

	// Of an upgrade: the version that the servers are to run, any if empty; those whose turn has
	// not ended, Node first, as strings, which metas of earlier releases can skip; and how many
	// there were.
	Version string   `thrift:"15,opt"`
	Left    []string `thrift:"16,opt"`
	Servers int32    `thrift:"17,opt"`
	// Homes are the primaries of each server when an upgrade began, until it has ended.
	Homes []string `thrift:"18,opt"`
	// HomesInTurn: those of a server are added when its turn comes, for all at once would take too
	// long. Of a partition that is named twice the first counts.
	HomesInTurn bool `thrift:"19,opt"`

	// Repair makes a check of keys repair the malformed ones.
	Repair bool `thrift:"20,opt"`
}

// Active tells whether the job has not ended.
func (j *Job) Active() bool { return j.Status < JobDone }

// Next returns the step after one that has ended; ok is false after the last.
func (j *Job) Next() (step int32, ok bool) {
	if j.Kind == JobUpgrade {
		return j.nextOfUpgrade()
	}
	return j.Step + 1, int(j.Step)+1 < len(j.Kind.Steps())
}

// Limits of jobs.
const (
	maxActiveJobs = 256
	maxEndedJobs  = 256
)

// StartJob begins a job. Keys and Values are environments that are set with it, in the same entry of the journal.
type StartJob struct {
	Job    Job      `thrift:"1"`
	Keys   []string `thrift:"2,opt"`
	Values []string `thrift:"3,opt"`
}

// MoveJob changes a job: its step, its state or both. It is void unless the job is as it was when it was proposed, so that
// nothing overtakes an operator's word.
type MoveJob struct {
	ID         int64     `thrift:"1"`
	FromStatus JobStatus `thrift:"2"`
	FromStep   int32     `thrift:"3"`
	Status     JobStatus `thrift:"4"`
	Step       int32     `thrift:"5"`
	Reason     string    `thrift:"6,opt"`
	Done       int64     `thrift:"7"`
	Total      int64     `thrift:"8"`
	Now        int64     `thrift:"9"`
	// Millis is Now in unix milliseconds and Bytes the size; only the end of a backup has them and
	// what follows.
	Millis int64 `thrift:"10,opt"`
	Bytes  int64 `thrift:"11,opt"`
	// LeftOut are tables that a backup has not, because they were dropped before it was complete.
	LeftOut []int32 `thrift:"12,opt"`
	// Of a bulk load: the moment that it counts from, when its first step has ended, and of which
	// kind the reason is that it failed for.
	LoadSince int64         `thrift:"13,opt"`
	LoadErr   proto.ErrCode `thrift:"14,opt"`
	// Homes is added to those of an upgrade; see HomesOf.
	Homes string `thrift:"15,opt"`
}

// NodeMode says what is to become of a node.
type NodeMode int32

// The modes of nodes.
const (
	NodeInService NodeMode = 0
	NodeDraining  NodeMode = 1 // takes nothing new; a job empties it
	NodeDrained   NodeMode = 2 // left its groups; back in service when it restarts, or when an operator says so
	NodeLeaving   NodeMode = 3 // decommissioned, or on its way there
)

var nodeModeNames = [...]string{"in service", "draining", "drained", "leaving"}

// String is what people read.
func (m NodeMode) String() string {
	if m >= 0 && int(m) < len(nodeModeNames) {
		return nodeModeNames[m]
	}
	return "unknown"
}

// ReturnNode puts a node back into service and ends the jobs that emptied it.
type ReturnNode struct {
	Node proto.NodeID `thrift:"1"`
	Now  int64        `thrift:"2"`
}

// Jobs returns all jobs that are remembered, by id.
func (s *State) Jobs() []*Job { return s.jobs }

// Job returns a job, or nil.
func (s *State) Job(id int64) *Job {
	i, ok := slices.BinarySearchFunc(s.jobs, id, func(j *Job, id int64) int { return cmp.Compare(j.ID, id) })
	if !ok {
		return nil
	}
	return s.jobs[i]
}

func (c *StartJob) check(s *State) (Result, bool) {
	active := 0
	for _, j := range s.jobs {
		if !j.Active() {
			continue
		}
		active++
		same := j.Kind == c.Job.Kind && j.Node == c.Job.Node && j.App == c.Job.App
		emptying := !c.Job.Node.IsZero() && j.Node == c.Job.Node ||
			(j.Kind == JobUpgrade || c.Job.Kind == JobUpgrade) && j.Kind.EmptiesNodes() && c.Job.Kind.EmptiesNodes()
		if j.Kind == JobBalance && c.Job.Kind == JobBalance || same || emptying {
			return s.busyWith("a conflicting job is already running", j), true
		}
	}
	switch {
	case active >= maxActiveJobs:
		return tooManyJobs(), true
	case !c.Job.Node.IsZero() && s.nodes[c.Job.Node] == nil:
		return Result{Err: proto.ErrObjectNotFound, Hint: "no such node"}, true
	case c.Job.App != 0 && (s.App(c.Job.App) == nil || !s.App(c.Job.App).Available()):
		return Result{Err: proto.ErrAppNotExist, Hint: "no such table"}, true
	}
	return Result{}, false
}

func (c *StartJob) apply(s *State, d *Delta) Result {
	s.revision++
	j := s.addJob(c.Job, d)
	switch j.Kind {
	case JobDrain:
		if n := s.nodes[j.Node]; n != nil {
			j.Since = n.Incarnation
		}
		s.setMode(j.Node, NodeDraining, d)
	case JobDecommission:
		s.setMode(j.Node, NodeLeaving, d)
	case JobUpgrade:
		if !j.HomesInTurn {
			j.Homes = s.homes()
		}
	}
	if a := s.App(j.App); len(c.Keys) > 0 && len(c.Keys) == len(c.Values) && a != nil {
		s.do(&UpdateAppEnv{proto.UpdateAppEnvRequest{AppName: a.Info.AppName, Op: proto.AppEnvOpSet, Keys: c.Keys, Values: c.Values}}, d)
	}
	return Result{Job: j.ID}
}

func (*StartJob) tell(*State, *Delta) (kind, text string) { return "", "" } // jobs have notes of their own

// addJob gives a job its number and has it run.
func (s *State) addJob(job Job, d *Delta) *Job {
	s.lastJob++
	job.ID, job.Status, job.Step = s.lastJob, JobRunning, 0
	s.jobs = append(s.jobs, &job)
	d.Jobs = append(d.Jobs, job.ID)
	return &job
}

func (s *State) activeJobs() (n int) {
	for _, j := range s.jobs {
		if j.Active() {
			n++
		}
	}
	return n
}

func (s *State) setMode(id proto.NodeID, m NodeMode, d *Delta) {
	if n := s.nodes[id]; n != nil && n.Mode != m {
		n.Mode = m
		d.Nodes = append(d.Nodes, id)
	}
}

func (c *MoveJob) apply(s *State, d *Delta) Result {
	j := s.Job(c.ID)
	switch {
	case j == nil:
		return Result{Err: proto.ErrObjectNotFound, Hint: "no such job"}
	case !j.Active() || j.Status != c.FromStatus || j.Step != c.FromStep:
		return Result{Err: proto.ErrInvalidState, Job: j.ID, Hint: proto.HintJobChanged}
	}
	s.revision++
	from := j.Step
	j.Status, j.Step, j.Changed, j.Done, j.Total = c.Status, c.Step, c.Now, c.Done, c.Total
	j.Reason = c.Reason
	d.Jobs = append(d.Jobs, j.ID)
	if j.Kind == JobLoad {
		s.loadMoved(j, c, d)
	}
	if !j.Active() {
		if j.Kind == JobBackup {
			s.backupEnded(j, c)
		}
		s.jobEnded(j, c.Now, d)
	} else if j.Kind == JobUpgrade {
		if c.Homes != "" {
			j.Homes = append(j.Homes, c.Homes)
		}
		s.upgradeMoved(j, from, d)
	}
	return Result{Job: j.ID}
}

func (*MoveJob) tell(*State, *Delta) (kind, text string) { return "", "" }

// jobEnded does what the end of a job means for the cluster, and forgets the oldest ended one when there are too many.
func (s *State) jobEnded(j *Job, now int64, d *Delta) {
	j.Ended, j.Homes = now, nil
	switch {
	case j.Kind == JobDrain && j.Status == JobDone:
		mode := NodeDrained
		if n := s.nodes[j.Node]; n != nil && n.Incarnation != j.Since {
			mode = NodeInService // it restarted before it was empty; that was what it was drained for
		}
		s.setMode(j.Node, mode, d)
	case j.Kind.EmptiesNodes() && j.Status != JobDone:
		s.setMode(j.Node, NodeInService, d)
	case j.Kind == JobRestore && j.Status != JobDone:
		s.dropHalfRestored(j.App, now, d)
	}
	ended, oldest := 0, -1
	for i, o := range s.jobs {
		if o.Active() {
			continue
		}
		ended++
		if oldest < 0 || o.Ended < s.jobs[oldest].Ended {
			oldest = i
		}
	}
	if ended > maxEndedJobs {
		s.jobs = slices.Delete(s.jobs, oldest, oldest+1)
	}
}

func (c *ReturnNode) apply(s *State, d *Delta) Result {
	if s.nodes[c.Node] == nil {
		return Result{Err: proto.ErrObjectNotFound, Hint: "no such node"}
	}
	s.revision++
	for _, j := range slices.Clone(s.jobs) {
		if j.Active() && j.Node == c.Node {
			j.Status, j.Reason, j.Changed = JobCanceled, "the node was put back into service", c.Now
			d.Jobs = append(d.Jobs, j.ID)
			s.jobEnded(j, c.Now, d)
		}
	}
	s.setMode(c.Node, NodeInService, d)
	return Result{}
}

func (c *ReturnNode) tell(s *State, _ *Delta) (kind, text string) {
	return "node", fmt.Sprintf("%s returned to service", s.NodeName(c.Node))
}
