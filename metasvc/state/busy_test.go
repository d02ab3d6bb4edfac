package state

import (
	"testing"

	"pegasus/netcore/proto"
)

func TestBusyRefusalNamesTheJob(t *testing.T) {
	table := &App{Info: proto.AppInfo{AppID: 1, AppName: "orders"}}
	for status, want := range map[JobStatus]string{
		JobRunning: "`job 7` shows it, `cancel_job 7` ends it",
		JobPaused:  "it is paused: `resume_job 7` continues it, `cancel_job 7` ends it",
	} {
		s := &State{apps: []*App{table}, jobs: []*Job{{ID: 7, Kind: JobCompact, App: 1, Status: status}}}
		res, refused := (&StartJob{Job: Job{Kind: JobCompact, App: 1}}).check(s)
		want = "a conflicting job is already running: job 7, compact of table orders; " + want
		if !refused || res.Err != proto.ErrBusy || res.Job != 7 || res.Hint != want {
			t.Errorf("got %+v, want the hint %q", res, want)
		}
	}
}
