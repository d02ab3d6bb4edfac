package server

import (
	"fmt"

	"pegasus/metasvc/internal/journal"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// diskProblems returns a source of the problems of the disk that holds the journal.
func diskProblems(j *journal.Journal, dir string) func() []proto.Problem {
	return func() (list []proto.Problem) {
		state := j.Disk()
		if state.Stalled {
			effect := "too few other meta servers have faster disks to continue without it"
			if state.Withdrawn {
				effect = "the other meta servers continue without it"
			}
			list = append(list, problem.DiskStalled.New(dir, "writes to this meta server's disk do not complete; "+effect))
		}
		if state.Full != nil {
			list = append(list, problem.DiskFull.New(dir, fmt.Sprintf("this meta server's disk is full: %v", state.Full)))
		}
		if state.Failed != nil {
			list = append(list, problem.DiskFailed.New(dir, fmt.Sprintf("this meta server cannot write: %v", state.Failed)))
		}
		return list
	}
}
