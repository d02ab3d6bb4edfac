package core

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"pegasus/metasvc/core/backup"
	loadctl "pegasus/metasvc/core/bulkload"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// Operator actions on a large table and its servers, in the simulated cluster.

const (
	simProvider = "provider"
	simRemote   = "elsewhere"
)

// must has a client ask, waits for the answer, and returns it if it is a success.
func (s *scaleSim) must(args any) any {
	s.t.Helper()
	r := s.await(args)
	if r.Err != proto.ErrOK || reflect.ValueOf(r.Body).Elem().FieldByName("Err").Interface() != proto.ErrOK {
		s.t.Fatalf("%T: %v, %+v", args, r.Err, r.Body)
	}
	return r.Body
}

func (s *scaleSim) await(args any) (reply *Reply) {
	s.t.Helper()
	s.request(args, func(r *Reply) { reply = r })
	if !s.run(simPatience, func() bool { return reply != nil }) {
		s.t.Fatalf("%T is not answered", args)
	}
	return reply
}

// askEverything makes every request that only reads, also those that are added later, about a
// table. An answer that grows with the table must be one that is encoded beside the loop.
func (s *scaleSim) askEverything(a *state.App) {
	ops := slices.SortedFunc(maps.Values(byArgs), func(a, b *operation) int { return cmp.Compare(a.args.String(), b.args.String()) })
	for _, op := range ops {
		if !op.reads || op.code == proto.CodeCMQueryPartitionConfigByIndex { // see open
			continue
		}
		args := reflect.New(op.args.Elem())
		for name, value := range map[string]any{
			"AppName": a.Info.AppName, "AppID": a.Info.AppID, "RestoreAppID": a.Info.AppID,
			"PID": proto.GPID{App: -1, Part: -1}, "MatchType": proto.PMTMatchAll,
		} {
			if f := args.Elem().FieldByName(name); f.IsValid() && f.Type() == reflect.TypeOf(value) {
				f.Set(reflect.ValueOf(value))
			}
		}
		r := s.await(args.Interface())
		if _, own := r.Body.(*AdminResponse); own || r.Large || r.Body == nil {
			continue
		}
		s.charge("write an answer", func() { s.buf = proto.AppendResult(s.buf[:0], r.Body) })
		if len(s.buf) > 2*len(a.Partitions)+200*len(s.servers) {
			s.t.Errorf("the answer to %v has %d bytes, and is written in one step", op.args, len(s.buf))
		}
	}
}

// job starts a job, makes all read requests meanwhile, calls during, and waits for the job to end.
func (s *scaleSim) job(title string, a *state.App, args any, want state.JobStatus, during func(j *state.Job)) {
	s.phase(title, func() string {
		began := s.clock
		s.must(args)
		j := s.c.st.Jobs()[len(s.c.st.Jobs())-1]
		s.run(2*jobPeriod, nil)
		s.askEverything(a)
		during(j)
		if !s.run(simPatience, func() bool { return !j.Active() }) || j.Status != want {
			s.t.Errorf("%s: the job is %v: %+v", title, j.Status, s.c.ViewJob(j))
		}
		s.kinds[j.Kind] = true
		return fmt.Sprintf("%v after %.1f s", j.Status, float64(s.clock-began)/1e9)
	})
}

// pausing pauses a job until a condition holds. The servers make no progress on it before.
func (s *scaleSim) pausing(until func() bool) func(*state.Job) {
	s.stalled = true
	return func(j *state.Job) {
		s.must(&JobRequest{ID: j.ID, Action: "pause"})
		s.run(simSecond, nil)
		if !s.run(simPatience, until) {
			s.t.Errorf("the %v does not pause", j.Kind)
		}
		s.stalled = false
		s.must(&JobRequest{ID: j.ID, Action: "resume"})
	}
}

func (s *scaleSim) canceling(j *state.Job) { s.must(&JobRequest{ID: j.ID, Action: "cancel"}) }

// work has jobs and servers work on all partitions of a table.
func (s *scaleSim) work(name string) {
	a := s.c.st.AppByName(name)
	backup := &proto.StartBackupAppRequest{BackupProviderType: simProvider, AppID: a.Info.AppID}
	s.job("a backup", a, backup, state.JobDone, s.pausing(func() bool { return s.paused == len(a.Partitions) }))
	s.stalled = true
	s.job("a backup that is canceled", a, backup, state.JobCanceled, s.canceling)

	s.job("a bulk load", a, &proto.StartBulkLoadRequest{AppName: name, FileProviderType: simProvider}, state.JobDone, s.pausing(func() bool {
		return s.c.bulkLoads.LoadStatus(a) == proto.BulkLoadPaused
	}))
	s.phase("its files are removed", func() string {
		if !s.run(simPatience, func() bool { return !a.Loading() }) {
			s.t.Error("the bulk load does not end")
		}
		answer := s.must(&proto.QueryBulkLoadRequest{AppName: name}).(*proto.QueryBulkLoadResponse)
		if answer.AppStatus != proto.BulkLoadSucceed || len(answer.PartitionsStatus) != len(a.Partitions) || s.loaded != len(a.Partitions) {
			s.t.Errorf("the load is %v; %d partitions are named, %d were written", answer.AppStatus, len(answer.PartitionsStatus), s.loaded)
		}
		return "done"
	})

	s.job("a check of the replicas", a, &StartRequest{Kind: "check_replicas", Table: name}, state.JobCanceled, s.canceling)
	raise := state.Command{Body: &state.RaiseVersion{To: clusterversion.StampOf(clusterversion.Latest)}}
	s.step(Committed{Data: state.AppendCommand(nil, &raise)})
	s.job("a check of the keys", a, &StartRequest{Kind: "check_keys", Table: name}, state.JobCanceled, s.canceling)
	s.job("a compaction", a, &proto.StartAppManualCompactRequest{AppName: name}, state.JobDone, func(*state.Job) {
		for _, x := range s.servers {
			for i := range x.status.Replicas {
				x.status.Replicas[i].ManualCompactEnded = s.clock / simMilli
			}
		}
	})
	s.duplicate(a)
}

// duplicate has a table duplicated until all partitions have told how far they are.
func (s *scaleSim) duplicate(a *state.App) {
	const confirmed = 1000
	s.phase("a duplication", func() string {
		name, began := a.Info.AppName, s.clock
		id := s.must(&proto.DuplicationAddRequest{AppName: name, RemoteClusterName: simRemote}).(*proto.DuplicationAddResponse).DupID
		for i := range a.Partitions {
			s.in(int64(i)*simSecond/int64(len(a.Partitions)), func() {
				s.step(DuplicationNews{Link: s.byID[a.Partitions[i].Primary].link, Msg: read(s, &proto.DuplicationReport{
					GPID: proto.GPID{App: a.Info.AppID, Part: int32(i)}, Committed: confirmed,
					States: []proto.DuplicationState{{ID: id, Confirmed: confirmed, There: 1, Newest: 1}},
				})})
			})
		}
		if !s.run(simPatience, func() bool { return a.Duplication(id).Status == proto.DupLog && len(s.c.describing) == 0 }) {
			s.t.Error("the duplication does not get past its first copy")
		}
		for i := range a.Partitions {
			everyMember(&a.Partitions[i], func(n proto.NodeID) {
				d := &s.byID[n].tables[a.Info.AppID].Duplications[0]
				if got, _ := d.Of(int32(i)); got != (proto.DuplicationProgress{Confirmed: confirmed, There: 1, Newest: 1}) || len(d.Some) > len(a.Partitions)/2 {
					s.t.Fatalf("a member of partition %d knows %+v of it, and of %d partitions in all", i, got, len(d.Some))
				}
			})
		}
		s.askEverything(a)
		states := s.must(&proto.DuplicationQueryRequest{AppName: name}).(*proto.DuplicationQueryResponse).EntryList[0].PartitionStates
		for i := range a.Partitions {
			if states[int32(i)].ConfirmedDecree != confirmed {
				s.t.Fatalf("partition %d is shown as %+v", i, states[int32(i)])
			}
		}
		removed := proto.DupRemoved
		s.must(&proto.DuplicationModifyRequest{AppName: name, DupID: id, Status: &removed})
		return fmt.Sprintf("all servers know how far it is after %.1f s", float64(s.clock-began)/1e9)
	})
}

// restore has a table of so many partitions restored, begins to split it, and drops it.
func (s *scaleSim) restore(partitions int32) {
	const name = "restored"
	s.restored = proto.AppInfo{AppID: 1, AppName: name, PartitionCount: partitions, MaxReplicaCount: 1, AppType: "pegasus", IsStateful: true}
	var a *state.App
	s.phase("a restore", func() string {
		began := s.clock
		s.must(&proto.RestoreRequest{AppID: 1, AppName: name, BackupProviderName: simProvider})
		a = s.c.st.AppByName(name)
		j := s.c.st.Jobs()[len(s.c.st.Jobs())-1]
		s.askEverything(a)
		if !s.run(simPatience, func() bool { return !j.Active() }) || j.Status != state.JobDone || j.Total != int64(partitions) {
			s.t.Errorf("the restore: %+v", s.c.ViewJob(j))
		}
		s.kinds[j.Kind] = true
		return fmt.Sprintf("done after %.1f s", float64(s.clock-began)/1e9)
	})
	s.phase("a split that is canceled", func() string {
		s.must(&proto.StartPartitionSplitRequest{AppName: name, NewPartitionCount: 2 * partitions})
		if !s.run(simPatience, func() bool { return s.splits >= len(s.servers)/2 }) {
			s.t.Errorf("only %d partitions are to be split", s.splits)
		}
		s.askEverything(a)
		if left := s.must(&proto.QuerySplitRequest{AppName: name}).(*proto.QuerySplitResponse).Status; len(left) != int(partitions) {
			s.t.Errorf("%d parents are shown, not %d", len(left), partitions)
		}
		s.must(&proto.ControlSplitRequest{AppName: name, ControlType: proto.SplitControlCancel, ParentPidx: -1, OldPartitionCount: &partitions})
		s.must(&proto.DropAppRequest{AppName: name})
		s.run(simPatience, func() bool { return !s.c.behind() })
		return fmt.Sprintf("%d parents were told", s.splits)
	})
	s.lacking = 0
}

// tend drains, rebalances and upgrades servers, each for a while.
func (s *scaleSim) tend() {
	a, address := s.c.st.Tables()[0], simNode(0).Address.String()
	back := func() {
		s.must(&ReturnRequest{Node: address})
		if !s.run(simPatience, func() bool { return s.lacking == 0 }) {
			s.t.Errorf("%d partitions lack members", s.lacking)
		}
	}
	s.job("a drain", a, &StartRequest{Kind: "drain", Node: address}, state.JobDone, func(*state.Job) {})
	if n := s.c.byID[simID(0)].replicas; n != 0 {
		s.t.Errorf("a drained server has %d replicas", n)
	}
	delay := s.c.opt.AssignDelay
	s.c.opt.AssignDelay = 0
	back()
	s.job("a decommission", a, &StartRequest{Kind: "decommission", Node: simNode(1).Address.String()}, state.JobCanceled, s.canceling)
	s.job("a balance", a, &StartRequest{Kind: "balance"}, state.JobCanceled, s.canceling)
	s.job("an upgrade", a, &StartRequest{Kind: "upgrade"}, state.JobDone, func(j *state.Job) {
		if !s.run(simPatience, func() bool { return j.Step > 0 }) {
			s.t.Errorf("the upgrade does not begin: %+v", s.c.ViewJob(j))
		}
		homes := 0
		for list := j.ReadHomes(); ; homes++ {
			if home, _, ok := list.Next(); !ok || home != j.Node {
				break
			}
		}
		if homes == 0 || len(j.Homes) != 1 {
			s.t.Errorf("the homes of %d servers are noted, %d of the one whose turn it is", len(j.Homes), homes)
		}
		// To restart every server would take too long: on to the step that gives primaries back.
		j.Step, j.Left, j.Node = int32(len(looks[j.Kind])-1), nil, proto.NodeID{}
	})
	back()
	s.c.opt.AssignDelay = delay
	s.measure()
}

// errand returns the simulated result of a task at a provider.
func (s *scaleSim) errand(e AsyncTask) TaskDone {
	if r := reflex(e); r != nil {
		return *r
	}
	r := TaskDone{ID: e.ID, App: s.restored}
	if do, ok := e.Do.(*backup.PublishCut); ok && do.Cut == 0 {
		r.Err = proto.ErrObjectNotFound
	}
	if do, ok := e.Do.(*loadctl.FindLoad); ok {
		r.App = s.c.st.AppByName(do.Request.AppName).Info
	}
	return r
}

// backUp has a server act on an order.
func (s *scaleSim) backUp(x *simServer, m *proto.BackupOrder) {
	switch {
	case m.Pause && !x.held[m.GPID]:
		x.held[m.GPID] = true
		s.paused++
	case !m.Pause && !m.Cancel && !s.stalled:
		s.in(simMilli, func() {
			state := &proto.BackupState{GPID: m.GPID, BackupID: m.BackupID, Step: proto.BackupDone, Cut: m.Cut}
			if m.Consistent && m.Cut == 0 {
				state.Step, state.Prepared = proto.BackupCheckpointing, true
			}
			s.step(BackupNews{Link: x.link, Msg: read(s, state)})
		})
	}
}

// load is the same for a bulk load.
func (s *scaleSim) load(x *simServer, m *proto.LoadOrder) {
	step := [...]proto.LoadStep{
		proto.LoadFetch: proto.LoadReady, proto.LoadWrite: proto.LoadDone, proto.LoadHold: proto.LoadHeld, proto.LoadForget: proto.LoadGone,
	}[m.Task]
	if step == proto.LoadReady && s.stalled {
		return
	}
	if step == proto.LoadDone && !x.written[m.GPID] {
		x.written[m.GPID] = true
		s.loaded++
	}
	s.in(simMilli, func() {
		s.step(LoadNews{Link: x.link, Msg: read(s, &proto.LoadState{GPID: m.GPID, Load: m.Load, Step: step, Clock: 1})})
	})
}
