package bulkload

import (
	"cmp"
	"fmt"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/proto"
)

// The leader's side of a bulk load. It orders every member of every partition to fetch its files.
// When all members have validated them, it orders one member per partition to write the records.
// The answers are not stored: a new leader repeats all orders, and members report finished work as
// done.

const (
	// idleOrderInterval is how often the order to an idle member is repeated.
	idleOrderInterval = time.Minute
	// failureVisibleSeconds is the minimum number of seconds for which a failed load stays visible,
	// so that programs that poll every five seconds see the failure.
	failureVisibleSeconds = 8
)

// loadRun is the leader's state of a table's latest bulk load.
type loadRun struct {
	id      int64
	members map[loadMember]*memberLoad
	writers map[int32]loadWriter
	whole   map[int32]proto.Ballot // see proto.LoadOrder
	since   int64                  // the earliest clock of the members that are ready
	err     proto.ErrCode          // the error code of a failure
	leftAt  int64                  // when the end of the load was last proposed
	// reached is the step that all members had reached in the last sweep; 0: none.
	reached proto.LoadStep
	leaving control.Pace
}

type loadMember struct {
	part int32
	node proto.NodeID
}

// memberLoad records a member's last order (task, link and time) and its answer.
type memberLoad struct {
	task  proto.LoadTask
	link  uint64
	asked int64
	state proto.LoadState
	// failure is the member's report of a failure. It is kept when the member gets another task.
	failure *proto.LoadState
}

// idle reports whether the member has finished or abandoned its task.
func (r *memberLoad) idle() bool {
	switch r.state.Step {
	case proto.LoadReady, proto.LoadDone, proto.LoadFailed, proto.LoadHeld, proto.LoadGone:
		return true
	}
	return false
}

// lacksFiles reports whether the member has failed to fetch its files.
func (r *memberLoad) lacksFiles() bool {
	return r.state.Step == proto.LoadWaiting && r.state.Err != proto.ErrOK && r.state.Records == 0
}

// loadWriter is the member that writes the records of a partition, or has done so.
type loadWriter struct {
	node    proto.NodeID
	done    bool
	foreign int64 // records of other partitions that it left out
}

// loadOf returns the state of a table's latest bulk load.
func (c *Controller) loadOf(a *state.App) *loadRun {
	r := c.loads[a.Info.AppID]
	if r == nil || r.id != a.Load.ID {
		r = &loadRun{id: a.Load.ID, members: make(map[loadMember]*memberLoad), writers: make(map[int32]loadWriter), whole: make(map[int32]proto.Ballot)}
		c.loads[a.Info.AppID] = r
	}
	return r
}

// orderLoad sends a member its task, unless it got the same order recently or has reached its limit
// of orders. It returns the member's state.
func (c *Controller) orderLoad(now control.Now, a *state.App, part int32, node proto.NodeID, task proto.LoadTask, given control.Orders, out *control.Effects) *memberLoad {
	c.Visit(1)
	run := c.loadOf(a)
	r := run.members[loadMember{part, node}]
	if r == nil {
		r = &memberLoad{}
		run.members[loadMember{part, node}] = r
	}
	m, ok := c.Reachable(node)
	if !ok {
		r.state = proto.LoadState{Step: proto.LoadWaiting, Reason: "the server does not respond"}
		r.link = 0
		return r
	}
	again := int64(control.OrderAgain)
	if r.idle() {
		again = int64(idleOrderInterval)
	}
	if r.task == task && r.link == m.Link && now.Mono-r.asked < again || !given.Grant(m) {
		return r
	}
	if r.task != task || r.link != m.Link {
		r.state = proto.LoadState{}
	}
	r.task, r.link, r.asked = task, m.Link, now.Mono
	l := a.Load
	out.Send = append(out.Send, control.Send{Link: m.Link, Kind: proto.PeerLoadOrder, Msg: &proto.LoadOrder{
		GPID: proto.GPID{App: a.Info.AppID, Part: part}, Load: l.ID, Task: task, AppName: a.Info.AppName, Partitions: a.Info.PartitionCount,
		Provider: l.Provider, Folder: l.Folder, Since: l.Since, Whole: run.whole[part], Digest: l.Digest(part),
	}})
	return r
}

// Record records a member's progress with a bulk load.
func (c *Controller) Record(m control.Server, msg *proto.LoadState) {
	run := c.loads[msg.GPID.App]
	if run == nil || run.id != msg.Load {
		return // the load has ended, or a new leader has not visited it yet
	}
	if r := run.members[loadMember{msg.GPID.Part, m.ID}]; r != nil && r.link == m.Link {
		r.state = *msg
		if msg.Step == proto.LoadFailed {
			r.failure = msg
		}
	}
}

// loaded returns the table that a job loads; nil: it is gone.
func (c *Controller) loaded(j *state.Job) *state.App {
	if a := c.State().App(j.App); a != nil && a.Available() && a.Load != nil && a.Load.Job == j.ID {
		return a
	}
	return nil
}

var tableGone = control.StepState{Failed: "the table was dropped"}

// overLoad is a sweep over a table for its present bulk load.
func (c *Controller) overLoad(a *state.App, each control.Visitor) *control.Sweep {
	id := a.Load.ID
	return c.OverTable(a, each).While(func() bool { return a.Load != nil && a.Load.ID == id })
}

// reach notes whether all members are at a step.
func (r *loadRun) reach(step proto.LoadStep, all bool) {
	r.reached = 0
	if all {
		r.reached = step
	}
}

// FetchFiles is the first step: every member fetches and validates its files.
func (c *Controller) FetchFiles(_ control.Now, j *state.Job, _ *control.Effects) control.StepState {
	var st control.StepState
	a := c.loaded(j)
	if a == nil {
		return tableGone
	}
	if why := c.State().WaitReason(a, conflict.BulkLoad); why != "" {
		return control.StepState{Left: int64(len(a.Partitions)), Waiting: why}
	}
	run, given, working, since := c.loadOf(a), control.Orders{}, false, int64(0)
	return control.After(c.overLoad(a, func(now control.Now, a *state.App, part int32, out *control.Effects) {
		p := &a.Partitions[part]
		wait := func(why string) {
			st.Left++
			if why != "" && st.Waiting == "" {
				st.Waiting = c.State().PartitionName(proto.GPID{App: j.App, Part: part}) + why
			}
		}
		if p.Primary.IsZero() {
			wait(": it has no primary")
		}
		whole, content := !a.Load.Behind, int64(0)
		control.MembersOf(p, func(n proto.NodeID) {
			st.All++
			r := c.orderLoad(now, a, part, n, proto.LoadFetch, given, out)
			if n == p.Primary {
				content = r.state.Content
			}
			// Each member ingests its own copy, so different bytes would make the replicas differ.
			whole = whole && r.state.Step == proto.LoadReady && r.state.Ingests && r.state.Content == content
			switch s := &r.state; s.Step {
			case proto.LoadReady:
				if since == 0 || s.Clock < since {
					since = s.Clock
				}
			case proto.LoadFailed:
				run.err = s.Err
				st.Failed = fmt.Sprintf("%s on %s: %s", c.State().PartitionName(s.GPID), c.ServerName(n), s.Reason)
			case proto.LoadFetching:
				working = true
				wait("")
			default:
				why := ""
				if s.Reason != "" {
					why = fmt.Sprintf(" on %s: %s", c.ServerName(n), s.Reason)
				}
				wait(why)
			}
		})
		delete(run.whole, part)
		if whole {
			run.whole[part] = p.Ballot
		}
	}), func(control.Now, *control.Effects) control.StepState {
		run.since = since
		if working {
			st.Waiting = ""
		}
		run.reach(proto.LoadReady, st.Left == 0 && st.Failed == "")
		return st
	})
}

// WriteRecords is the last step: one member of each partition writes the records.
func (c *Controller) WriteRecords(_ control.Now, j *state.Job, _ *control.Effects) control.StepState {
	var st control.StepState
	a := c.loaded(j)
	if a == nil {
		return tableGone
	}
	run, given, working, foreign := c.loadOf(a), control.Orders{}, false, int64(0)
	st.All = int64(len(a.Partitions))
	return control.After(c.overLoad(a, func(now control.Now, a *state.App, part int32, out *control.Effects) {
		p, w := &a.Partitions[part], run.writers[part]
		if !w.done {
			w.node = c.chooseWriter(run, p, part, w.node)
		}
		g := proto.GPID{App: j.App, Part: part}
		control.MembersOf(p, func(n proto.NodeID) {
			task := proto.LoadFetch // it keeps its files in case the writer dies
			if n == w.node {
				task = proto.LoadWrite
			}
			r := c.orderLoad(now, a, part, n, task, given, out)
			switch s := &r.state; {
			case n != w.node || w.done:
			case s.Step == proto.LoadDone:
				w.done, w.foreign = true, s.Foreign
			case r.failure != nil: // and no other member can take over
				run.err = r.failure.Err
				st.Failed = fmt.Sprintf("%s on %s: %s", c.State().PartitionName(g), c.ServerName(n), r.failure.Reason)
			case s.Step == proto.LoadWriting && s.Reason == "":
				working = true
			case s.Reason != "" && st.Waiting == "":
				st.Waiting = fmt.Sprintf("%s on %s: %s", c.State().PartitionName(g), c.ServerName(n), s.Reason)
			}
		})
		foreign += w.foreign
		run.writers[part] = w
		if !w.done {
			st.Left++
		}
	}), func(control.Now, *control.Effects) control.StepState {
		if working {
			st.Waiting = ""
		}
		if foreign == 1 {
			st.Remark = "1 record was left out: it belongs to another partition than its file"
		} else if foreign > 1 {
			st.Remark = fmt.Sprintf("%d records were left out: they belong to other partitions than their files", foreign)
		}
		return st
	})
}

// chooseWriter picks the member that writes the records of a partition: the current writer, else
// the primary, else a secondary. It skips members that have failed, and a member that cannot fetch
// the files while another has them. If no member qualifies it returns the primary.
func (c *Controller) chooseWriter(run *loadRun, p *state.Partition, part int32, now proto.NodeID) (best proto.NodeID) {
	fit := func(n proto.NodeID) bool {
		_, ok := c.Reachable(n)
		r := run.members[loadMember{part, n}]
		return ok && (r == nil || r.failure == nil)
	}
	var ready proto.NodeID
	control.MembersOf(p, func(n proto.NodeID) {
		if r := run.members[loadMember{part, n}]; ready.IsZero() && fit(n) && r != nil && r.state.Step == proto.LoadReady {
			ready = n
		}
	})
	if r := run.members[loadMember{part, now}]; r != nil && r.lacksFiles() && !ready.IsZero() {
		return ready
	}
	if p.IsMember(now) && fit(now) {
		return now
	}
	control.MembersOf(p, func(n proto.NodeID) {
		if best.IsZero() && fit(n) {
			best = n
		}
	})
	if best.IsZero() {
		return p.Primary
	}
	return best
}

// HoldLoad suspends the members' work while the job is paused.
func (c *Controller) HoldLoad(j *state.Job) *control.Sweep {
	a, all := c.loaded(j), true
	if a == nil {
		return nil
	}
	given := control.Orders{}
	return c.overLoad(a, func(now control.Now, a *state.App, part int32, out *control.Effects) {
		c.orderAll(now, a, part, proto.LoadHold, proto.LoadHeld, given, out)
		all = all && c.partAt(a, part, proto.LoadHeld)
		if int(part) == len(a.Partitions)-1 {
			c.loadOf(a).reach(proto.LoadHeld, all)
		}
	})
}

// orderAll gives the members of a partition a task, and returns how many have not reached its final
// step yet.
func (c *Controller) orderAll(now control.Now, a *state.App, part int32, task proto.LoadTask, step proto.LoadStep, given control.Orders, out *control.Effects) (left int) {
	control.MembersOf(&a.Partitions[part], func(n proto.NodeID) {
		r := c.orderLoad(now, a, part, n, task, given, out)
		if _, ok := c.Reachable(n); r.state.Step != step && ok {
			left++
		}
	})
	return left
}

// LeaveLoads has the servers delete the files of bulk loads that have ended. A server that is down
// deletes them after it returns, when no order refers to them.
func (c *Controller) LeaveLoads(now control.Now, out *control.Effects) {
	c.Visit(len(c.State().Tables()))
	for _, a := range c.State().Tables() {
		if !a.Available() || !a.Loading() {
			delete(c.loads, a.Info.AppID)
			continue
		}
		if a.Load.End != 0 && c.loadOf(a).leaving.Due(now) {
			c.leaveLoad(now, a, out)
		}
	}
}

func (c *Controller) leaveLoad(now control.Now, a *state.App, out *control.Effects) {
	run, given, left := c.loadOf(a), control.Orders{}, 0
	c.Repeat(now, &run.leaving, c.overLoad(a, func(now control.Now, a *state.App, part int32, out *control.Effects) {
		left += c.orderAll(now, a, part, proto.LoadForget, proto.LoadGone, given, out)
	}), func(now control.Now, out *control.Effects) {
		shown := a.Load.End != proto.BulkLoadFailed || now.Unix >= a.Load.Ended+failureVisibleSeconds ||
			now.InFuture(a.Load.Ended*1000)
		if left == 0 && shown && (run.leftAt == 0 || now.Mono-run.leftAt >= int64(control.OrderAgain)) {
			run.leftAt = now.Mono
			c.Propose(&state.LeaveLoad{AppID: a.Info.AppID, Load: a.Load.ID}, out)
		}
	}, out)
}

// CompleteMove adds the bulk load's fields to a command that advances its job.
func (c *Controller) CompleteMove(m *state.MoveJob, j *state.Job) {
	if run := c.loads[j.App]; run != nil && j.Kind == state.JobLoad {
		m.LoadSince, m.LoadErr = run.since, cmp.Or(run.err, proto.ErrUnknown)
	}
}
