package core

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/internal/replicacheck"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

func init() {
	reportsProblems(func(c *Core, _ Now) (list []proto.Problem) {
		c.checks.controller.EachLost(func(g proto.GPID, detail string) {
			// The finding rests on the members' reports, which an absent server does not renew.
			if p := c.st.Partition(g); p != nil && c.well(p.Primary, g) {
				list = append(list, problem.DataLost.OfPartition(g, detail))
			}
		})
		return list
	})
}

// checkReplicas is the only step of the job check_replicas.
func checkReplicas(c *Core, _ Now, j *state.Job, _ *Effects) control.StepState {
	a := c.st.App(j.App)
	if a == nil || !a.Available() {
		return control.StepState{Failed: "the table was dropped"}
	}
	run := c.runs[j.ID]
	if run.check == nil {
		run.check = new(replicacheck.Job)
	}
	st := control.StepState{All: int64(len(a.Partitions))}
	return control.After(c.sweeper.OverTable(a, func(now Now, a *state.App, i int32, out *Effects) {
		if a.Partitions[i].Unborn() {
			return // its parent has its keys
		}
		g := proto.GPID{App: a.Info.AppID, Part: i}
		if done, waiting := c.checks.controller.Check(checkedCluster{&c.checks, c, now, out}, g, run.check); !done {
			st.Left++
			if waiting != "" && st.Waiting == "" {
				st.Waiting = c.st.PartitionName(g) + ": " + waiting
			}
		}
	}), func(Now, *Effects) control.StepState { return concluded(st, run.check.Summary) })
}

// startKeyCheck completes the request for a job check_keys.
func startKeyCheck(st *state.State, job state.Job, r *StartRequest) (state.Body, state.Result) {
	if err := clusterversion.Require(st.ClusterVersion(), clusterversion.KeyChecks, "check_keys"); err != nil {
		return control.Refuse(proto.ErrInvalidState, "%v", err)
	}
	switch a := st.AppByName(r.Table); {
	case a.IsCopy():
		return control.Refuse(proto.ErrInvalidState, "table %s is an unfinished copy of another table", r.Table)
	case a != nil:
		job.App = a.Info.AppID
	case r.Table != "":
		return control.Refuse(proto.ErrAppNotExist, "%s", control.NoSuchApp(r.Table))
	case r.Repair: // the binary sort keys of a native table may look like parts of Redis keys
		return control.Refuse(proto.ErrInvalidParameters, "a repair needs the name of a table")
	}
	job.Repair = r.Repair
	return &state.StartJob{Job: job}, state.Result{}
}

// checkKeys is the only step of the job check_keys.
func checkKeys(c *Core, _ Now, j *state.Job, _ *Effects) control.StepState {
	// An unfinished copy has only parts of its keys.
	tables := c.sweeper.TablesThat(func(a *state.App) bool { return j.App == 0 && !a.IsCopy() || j.App == a.Info.AppID })
	if j.App != 0 && len(tables) == 0 {
		return control.StepState{Failed: "the table was dropped"}
	}
	run := c.runs[j.ID]
	if run.keys == nil {
		run.keys = replicacheck.NewKeyJob(j.Repair)
	}
	round := c.checks.keys.Round(run.keys)
	sweep := c.sweeper.OverTables(tables, func(now Now, a *state.App, i int32, _ *Effects) {
		p := replicacheck.KeyPartition{
			GPID: proto.GPID{App: a.Info.AppID, Part: i}, Table: a.Info.AppName, Layout: a.Info.RedisLayout(),
			Count: len(a.Partitions), Splitting: a.Splitting,
		}
		if m := c.byID[a.Partitions[i].Primary]; m != nil && m.usable() {
			p.Primary = c.name(m.id)
		}
		round.Visit(now.Mono, p)
	})
	if j.App != 0 {
		sweep.While(control.Intact(tables[0]))
	}
	return control.After(sweep, func(now Now, out *Effects) control.StepState {
		for _, step := range round.Start(now.Mono) {
			c.runAsync(step, waiter{}, out)
		}
		return concluded(control.StepState{All: round.All, Left: round.Left, Waiting: round.Waiting}, run.keys.Summary)
	})
}

// concluded adds the findings to the state of a check that has ended.
func concluded(st control.StepState, summary func() (text string, failed bool)) control.StepState {
	if st.Left > 0 {
		return st
	}
	if text, failed := summary(); failed {
		st.Failed = text
	} else {
		st.Remark = text
	}
	return st
}
