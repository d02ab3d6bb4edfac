package state

import (
	"fmt"
	"slices"

	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/proto"
)

// A bulk load imports files into a table that is serving. A job carries it out, see core/load.go.
// The record stored here outlives the job, so that operators can query the outcome until they clear
// it or load the table again.

// Load is a bulk load of a table.
type Load struct {
	ID       int64  `thrift:"1"` // its start in unix milliseconds, later than that of the load before
	Provider string `thrift:"2"`
	Folder   string `thrift:"3"` // below the root of the provider
	// Behind gives the existing records precedence over the loaded ones.
	Behind bool  `thrift:"4,opt"`
	Job    int64 `thrift:"5"`
	// Since is the timestamp of the loaded records, in microseconds since 1970. It is set once all
	// files have been fetched.
	Since int64 `thrift:"6,opt"`
	// End is how it ended: succeeded, failed or canceled. Err and Reason say why it failed.
	End    proto.BulkLoadStatus `thrift:"7,opt"`
	Err    proto.ErrCode        `thrift:"8,opt"`
	Reason string               `thrift:"9,opt"`
	Ended  int64                `thrift:"10,opt"` // unix seconds
	// Left says that the servers have removed their files, so that another load may begin.
	Left bool `thrift:"11,opt"`
	// Digests pin the load to the file lists that its partitions had at the start, until Left. A
	// load that an earlier release began has none.
	Digests []int64 `thrift:"12,opt"`
}

// Digest returns the digest of a partition's file list, or 0 if the load is not pinned.
func (l *Load) Digest(part int32) int64 {
	if int(part) < len(l.Digests) {
		return l.Digests[part]
	}
	return 0
}

// Loading reports whether a bulk load of the table is in progress or still has files on servers.
func (a *App) Loading() bool { return a.Load != nil && !a.Load.Left }

// StartLoad begins a bulk load and the job that carries it out. Others says that it may begin while
// other tables are loaded. Now is unix seconds.
type StartLoad struct {
	AppID  int32 `thrift:"1"`
	Load   Load  `thrift:"2"`
	Others bool  `thrift:"3,opt"`
	Now    int64 `thrift:"4"`
}

// LeaveLoad finishes the cleanup of a bulk load. With Clear it also removes the load's outcome.
type LeaveLoad struct {
	AppID int32 `thrift:"1"`
	Load  int64 `thrift:"2"`
	Clear bool  `thrift:"3,opt"`
}

// AnyLoading reports whether any bulk load is in progress in the cluster.
func (s *State) AnyLoading() bool {
	return slices.ContainsFunc(s.apps, func(a *App) bool { return a.Available() && a.Loading() })
}

// check validates the start of a bulk load, in the order observed in Apache Pegasus.
func (c *StartLoad) check(s *State) (Result, bool) {
	a := s.App(c.AppID)
	switch {
	case !c.Others && s.AnyLoading():
		return Result{Err: proto.ErrBusy, Hint: proto.HintLoading}, true
	case a == nil:
		return Result{Err: proto.ErrAppNotExist, Hint: fmt.Sprintf("app %d is not existed", c.AppID)}, true
	case !a.Available():
		return Result{Err: proto.ErrAppDropped, Hint: fmt.Sprintf("app %s is not available", a.Info.AppName)}, true
	}
	if res, refused := s.Refusal(a, conflict.BulkLoad); refused {
		return res, true
	}
	switch {
	case s.enforcesConflicts() && len(c.Load.Digests) > 0 && len(c.Load.Digests) != len(a.Partitions):
		return Result{Err: proto.ErrInconsistentState, Hint: "the table was split meanwhile, so the files are for another partition count"}, true
	case s.activeJobs() >= maxActiveJobs:
		return tooManyJobs(), true
	}
	return Result{}, false
}

func (c *StartLoad) apply(s *State, d *Delta) Result {
	a, l := s.App(c.AppID), c.Load
	if a.Load != nil {
		l.ID = max(l.ID, a.Load.ID+1)
	}
	job := s.addJob(Job{Kind: JobLoad, App: c.AppID, Since: l.ID, Started: c.Now, Changed: c.Now}, d)
	l.Job, a.Load = job.ID, &l
	a.setLoading(true)
	if s.enforcesConflicts() { // a merge that has copied its last write would miss the records
		s.release(a.Block().Lease, d)
	}
	s.touch(a, d)
	return Result{Job: job.ID}
}

func (a *App) setLoading(yes bool) { a.Info.IsBulkLoading = &yes }

func (*StartLoad) tell(*State, *Delta) (kind, text string) { return "", "" } // its job has a note

// loadMoved updates a bulk load when its job advances.
func (s *State) loadMoved(j *Job, c *MoveJob, d *Delta) {
	a := s.App(j.App)
	if a == nil || a.Load == nil || a.Load.Job != j.ID {
		return
	}
	l := *a.Load
	if c.Step > c.FromStep && !l.Behind {
		l.Since = c.LoadSince
	}
	if !j.Active() {
		l.End = map[JobStatus]proto.BulkLoadStatus{JobDone: proto.BulkLoadSucceed, JobFailed: proto.BulkLoadFailed, JobCanceled: proto.BulkLoadCanceled}[j.Status]
		l.Ended, l.Reason = c.Now, j.Reason
		if j.Status == JobFailed {
			l.Err = c.LoadErr
		}
	}
	a.Load = &l
	s.touch(a, d)
}

func (c *LeaveLoad) check(s *State) (Result, bool) {
	a := s.App(c.AppID)
	switch {
	case a == nil || !a.Available():
		return Result{Err: proto.ErrAppNotExist, Hint: hintDroppedMeanwhile}, true
	case a.Load == nil || a.Load.ID != c.Load || a.Load.Left && !c.Clear:
		return Result{}, true
	case a.Load.End == 0 || a.Loading() && c.Clear:
		return Result{Err: proto.ErrInvalidState, Hint: fmt.Sprintf("app(%s) is executing bulk load", a.Info.AppName)}, true
	}
	return Result{}, false
}

func (c *LeaveLoad) apply(s *State, d *Delta) Result {
	a := s.App(c.AppID)
	if c.Clear {
		a.Load = nil
	} else {
		l := *a.Load
		l.Left, l.Digests, a.Load = true, nil, &l
	}
	a.setLoading(false)
	s.touch(a, d)
	return Result{}
}

func (*LeaveLoad) tell(*State, *Delta) (kind, text string) { return "", "" }
