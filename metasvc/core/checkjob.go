package core

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/internal/replicacheck"
	"pegasus/metasvc/state"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

func init() {
	reportsProblems(func(c *Core, _ Now) (list []proto.Problem) {
		c.checks.controller.EachLost(func(g proto.GPID, detail string) {
			list = append(list, problem.DataLost.OfPartition(g, detail))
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
			if st.Left++; waiting != "" && st.Waiting == "" {
				st.Waiting = c.st.PartitionName(g) + ": " + waiting
			}
		}
	}), func(Now, *Effects) control.StepState {
		if st.Left > 0 {
			return st
		}
		if text, failed := run.check.Summary(); failed {
			st.Failed = text
		} else {
			st.Remark = text
		}
		return st
	})
}
