package core

import (
	"math"
	"slices"
	"testing"
	"time"

	"pegasus/metasvc/core/acl"
	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/split"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
	week = 7 * day
)

// clockedLeader is a leader with one replica server and a cluster time that the test moves. Its
// proposals are committed and its tasks succeed at once.
type clockedLeader struct {
	t       *testing.T
	c       *Core
	opt     Options
	now     Now
	journal []Committed
	answer  any
	removed []*backup.RemoveBackup
}

// newClockedLeader returns a leader whose time has been confirmed for long.
func newClockedLeader(t *testing.T) *clockedLeader {
	l := &clockedLeader{t: t, opt: testOptions(), now: Now{Mono: 1e12, Unix: 1_800_000_000, Since: 1e15}}
	l.opt.HoldSeconds, l.opt.DeletionDelay = int64(week.Seconds()), time.Hour
	l.opt.Backups = backup.Options{Providers: map[string]backup.Provider{"local": {}}}
	l.c = New(l.opt)
	l.lead()
	return l
}

func (l *clockedLeader) step(ev Event) {
	var out Effects
	if err := l.c.Step(l.now, ev, &out); err != nil {
		l.t.Fatal(err)
	}
	for _, r := range out.Reply {
		l.answer = r.Body
	}
	var next []Event
	for _, p := range out.Propose {
		next = append(next, Committed{Data: p.Data})
	}
	for _, task := range out.Tasks {
		if r, ok := task.Do.(*backup.RemoveBackup); ok {
			l.removed = append(l.removed, r)
		}
		next = append(next, TaskDone{ID: task.ID})
	}
	for _, ev := range next {
		if c, ok := ev.(Committed); ok {
			l.journal = append(l.journal, c)
		}
		l.step(ev)
	}
}

func (l *clockedLeader) lead() {
	l.step(Leadership{Role: Leading})
	l.step(Hello{Link: 1, Msg: &proto.NodeHello{Node: nodeID(1), Address: proto.NewHostPort("10.0.0.1", 1), Shards: 1, Incarnation: 1}})
}

// restart replaces the leader by a new process that replays the journal.
func (l *clockedLeader) restart() {
	l.opt.Origin++
	l.c = New(l.opt)
	for _, entry := range l.journal {
		l.step(entry)
	}
	l.lead()
}

// pass lets time pass. Its last 20 seconds have a tick each.
func (l *clockedLeader) pass(d time.Duration) {
	for d > 0 {
		stride := max(d-20*time.Second, time.Second)
		l.now.Mono, l.now.Unix, d = l.now.Mono+int64(stride), l.now.Unix+int64(stride.Seconds()), d-stride
		l.step(Beacon{Link: 1, Msg: &proto.NodeBeacon{Node: nodeID(1), Incarnation: 1, Revision: l.c.st.Revision()}})
		l.step(Tick{})
	}
}

// jump begins a confirmed timeline at a distance from the present time.
func (l *clockedLeader) jump(d time.Duration) {
	l.now.Unix += int64(d.Seconds())
	l.now.Unconfirmed, l.now.Since = false, l.now.Unix*1e6
}

// estimate moves the time without confirming it.
func (l *clockedLeader) estimate(d time.Duration) {
	l.jump(d)
	l.now.Unconfirmed = true
}

func (l *clockedLeader) ask(request any) any {
	l.answer = nil
	l.step(Request{Token: 1, Args: request})
	return l.answer
}

func (l *clockedLeader) create(name string) int32 {
	options := proto.CreateAppOptions{PartitionCount: 1, ReplicaCount: 1, AppType: "pegasus", IsStateful: true}
	l.ask(&proto.CreateAppRequest{AppName: name, Options: options})
	return l.c.st.AppByName(name).Info.AppID
}

// createAndDrop returns the ID of a new dropped table. A hold of 0 is the default.
func (l *clockedLeader) createAndDrop(name string, hold int64) int32 {
	id := l.create(name)
	l.ask(&proto.DropAppRequest{AppName: name, Options: proto.DropAppOptions{ReserveSeconds: &hold}})
	return id
}

// wantExpiryIn checks that a table stays dropped until a minute before d, and is gone a minute
// after.
func (l *clockedLeader) wantExpiryIn(id int32, d time.Duration) {
	l.t.Helper()
	l.pass(d - time.Minute)
	if a := l.c.st.App(id); a == nil || a.Info.Status != proto.AppDropped || a.Info.AppName != "t" || len(a.Info.Envs) > 0 {
		l.t.Fatalf("a minute before its expiry, the table is %+v", a)
	}
	l.pass(2 * time.Minute)
	if l.c.st.App(id) != nil {
		l.t.Fatalf("at %d, the table has not expired: %+v", l.now.Unix, l.c.st.App(id).Info)
	}
}

func TestDroppedTableIsHeldForItsRealTime(t *testing.T) {
	for name, play := range map[string]func(l *clockedLeader, drop func()){
		"steady clocks": func(_ *clockedLeader, drop func()) { drop() },
		"jump ahead":    func(l *clockedLeader, drop func()) { drop(); l.jump(year) },
		"jump back":     func(l *clockedLeader, drop func()) { drop(); l.jump(-year) },
		"drop on clocks that are behind": func(l *clockedLeader, drop func()) {
			l.jump(-year)
			drop()
			l.jump(year)
		},
		"drop on an estimate that is behind": func(l *clockedLeader, drop func()) {
			l.estimate(-year)
			drop()
			l.jump(year)
		},
		"the same, corrected by a restart": func(l *clockedLeader, drop func()) {
			l.estimate(-year)
			drop()
			l.jump(year)
			l.restart()
		},
		"restart after the correction": func(l *clockedLeader, drop func()) {
			l.jump(-year)
			drop()
			l.jump(year)
			l.pass(5 * time.Second)
			l.jump(2 * time.Minute)
			l.restart()
			l.jump(-2 * time.Minute)
		},
		"drop on an estimate that is ahead": func(l *clockedLeader, drop func()) {
			l.estimate(year)
			drop()
			l.jump(-year)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newClockedLeader(t)
			var id int32
			play(l, func() { id = l.createAndDrop("t", 0) })
			l.pass(time.Minute)
			l.wantExpiryIn(id, week-time.Minute)
		})
	}
}

func TestDropFromTheFutureIsHeldOnceMore(t *testing.T) {
	l := newClockedLeader(t)
	l.jump(year)
	id := l.createAndDrop("t", 0)
	l.jump(-year)
	l.restart()
	l.pass(time.Hour)
	l.wantExpiryIn(id, week)
}

func TestEndlessHoldSurvivesACorrection(t *testing.T) {
	l := newClockedLeader(t)
	id := l.createAndDrop("t", math.MaxInt64)
	l.jump(year)
	l.pass(2 * time.Hour)
	if a := l.c.st.App(id); a == nil || a.Info.ExpireSecond != math.MaxInt64 {
		t.Fatalf("the table is %+v", a)
	}
}

func TestExpiryWaitsAfterAColdStart(t *testing.T) {
	l := newClockedLeader(t)
	id := l.createAndDrop("t", 0)
	l.estimate(year)
	l.restart()
	l.pass(day)
	l.jump(0)
	l.wantExpiryIn(id, time.Hour)
}

func TestTableIsRecallableUntilItIsDeleted(t *testing.T) {
	for name, move := range map[string]func(*clockedLeader, time.Duration){
		"unconfirmed": (*clockedLeader).estimate, "confirmed": (*clockedLeader).jump,
	} {
		l := newClockedLeader(t)
		id := l.createAndDrop("t", 0)
		move(l, year)
		l.restart()
		l.createAndDrop("brief", 1) // its expiry must not take the other table along
		l.pass(time.Minute)
		if r := l.ask(&proto.RecallAppRequest{AppID: id}).(*proto.RecallAppResponse); r.Err != proto.ErrOK {
			t.Errorf("%s: %v", name, r.Err)
		}
	}
}

func TestShortHoldNeedsNoDelayWithinATimeline(t *testing.T) {
	l := newClockedLeader(t)
	l.jump(0)
	l.wantExpiryIn(l.createAndDrop("t", 120), 2*time.Minute)
}

func TestRecallForgetsTheEarlierDrop(t *testing.T) {
	l := newClockedLeader(t)
	id := l.createAndDrop("t", 0)
	l.pass(day)
	l.ask(&proto.RecallAppRequest{AppID: id})
	// This meta server applies the next drop late.
	drop := &state.DropApp{Request: proto.DropAppRequest{AppName: "t"}, Now: l.now.Unix, ExpireAt: l.now.Unix + l.opt.HoldSeconds}
	l.pass(time.Hour)
	l.step(Committed{Data: state.AppendCommand(nil, &state.Command{Body: drop})})
	l.wantExpiryIn(id, week-time.Hour)
}

// addDailyPolicy adds a policy for all tables, of which there are none, and returns it. A maxAge of
// 0 is no limit.
func (l *clockedLeader) addDailyPolicy(at string, keep int32, maxAge time.Duration) *state.Policy {
	l.ask(&proto.AddBackupPolicyRequest{
		PolicyName: "p", BackupProviderType: "local", BackupIntervalSeconds: 86400, BackupHistoryCountToKeep: keep, StartTime: at,
		More: &proto.PolicyMore{AllTables: new(true), KeepSeconds: new(int64(maxAge.Seconds()))},
	})
	return l.c.st.Policy("p")
}

// awaitBackup lets time pass and returns the ID of the backup that completed at its end.
func (l *clockedLeader) awaitBackup(d time.Duration) int64 {
	l.t.Helper()
	l.pass(d)
	l.pass(20 * time.Second)
	id := l.c.st.Policy("p").LastGood
	if age := l.now.UnixMilli() - id; age < 0 || age > time.Minute.Milliseconds() {
		l.t.Fatalf("at %d, the last good backup is %d", l.now.UnixMilli(), id)
	}
	return id
}

// wantBackups checks the list of backups, oldest first.
func (l *clockedLeader) wantBackups(want ...int64) {
	l.t.Helper()
	var have []int64
	for _, b := range l.c.backups.List() {
		have = append(have, b.ID)
	}
	if !slices.Equal(have, want) {
		l.t.Fatalf("backups %v, want %v", have, want)
	}
}

func TestPolicyDoesNothingOnAnUnconfirmedTime(t *testing.T) {
	l := newClockedLeader(t)
	p := l.addDailyPolicy("", 2, week)
	first, second := l.awaitBackup(0), l.awaitBackup(day)
	l.estimate(year)
	l.pass(day)
	l.wantBackups(first, second)
	if s := l.c.backups.PolicyStatus(l.now, p); s.Waiting != "the cluster time is not confirmed" {
		t.Errorf("status %+v", s)
	}
	l.ask(&backup.RemoveRequest{ID: first})
	l.pass(time.Minute)
	if len(l.removed) != 1 || !l.removed[0].KeepArchives {
		t.Errorf("an operator's removal: %+v", l.removed)
	}
	l.jump(-year)
	l.wantBackups(second, l.awaitBackup(0))
}

func TestRetentionWaitsAfterAJump(t *testing.T) {
	l := newClockedLeader(t)
	l.addDailyPolicy("", 1, 0)
	today := l.awaitBackup(0)
	l.jump(year)
	ahead := l.awaitBackup(0)
	l.pass(58 * time.Minute)
	l.wantBackups(today, ahead)
	l.pass(3 * time.Minute)
	l.wantBackups(ahead)
}

func TestScheduleRecoversFromTheFuture(t *testing.T) {
	l := newClockedLeader(t)
	l.addDailyPolicy("", 2, 0)
	before := l.awaitBackup(0)
	l.jump(year)
	ahead := l.awaitBackup(0)
	l.jump(-year)
	l.restart()
	after := l.awaitBackup(0)
	l.wantBackups(before, ahead, after)
	l.pass(time.Hour)
	l.wantBackups(ahead, after)
	l.wantBackups(after, l.awaitBackup(day-time.Hour))
}

func TestPolicyFromTheFutureIsDueWithinADay(t *testing.T) {
	for _, at := range []string{"", "2:30"} {
		l := newClockedLeader(t)
		l.jump(year)
		l.now.Unconfirmed = true
		p := l.addDailyPolicy(at, 2, 0)
		l.jump(-year)
		for _, p.LastStart = range []int64{0, l.now.UnixMilli() + year.Milliseconds()} {
			if wait := l.c.backups.PolicyStatus(l.now, p).Next - l.now.UnixMilli(); wait > day.Milliseconds() {
				t.Errorf("at %q, last start %d: due in %d ms", at, p.LastStart, wait)
			}
		}
	}
}

func TestBackupsFromWrongClocksAgeWithTheirNeighbours(t *testing.T) {
	for _, offset := range []time.Duration{year, -year} {
		l := newClockedLeader(t)
		l.addDailyPolicy("", 100, 60*time.Hour)
		before := l.awaitBackup(0)
		l.jump(offset)
		wrong := l.awaitBackup(0)
		l.jump(-offset)
		after := l.awaitBackup(0)
		second, third := l.awaitBackup(day), l.awaitBackup(day)
		l.wantBackups(before, wrong, after, second, third)
		l.pass(13 * time.Hour)
		l.wantBackups(second, third)
	}
}

func TestRecoveryPointIgnoresBackupsFromTheFuture(t *testing.T) {
	l := newClockedLeader(t)
	a := l.c.st.App(l.create("t"))
	for _, at := range []time.Duration{0, year} {
		b := state.Backup{ID: l.now.UnixMilli() + at.Milliseconds(), Tables: []state.BackedUpTable{{ID: a.Info.AppID}}}
		l.c.st.Apply(&state.Command{Body: &state.StartBackup{Backup: b}}, new(state.Delta))
		l.c.st.Backup(b.ID).Status = state.BackupComplete
	}
	want := l.now.UnixMilli()
	l.now.Unix += 1000
	if r, ok := l.c.backups.Restorable(l.now, a, backup.Archived{}); !ok || r.At != want {
		t.Errorf("recovery point %+v, want %d", r, want)
	}
}

func TestLogoutsAreForgottenOnlyOnASettledTime(t *testing.T) {
	l := newClockedLeader(t)
	expiry := l.now.Unix + 1000
	l.ask(&acl.LogoutRequest{User: "ann", Expiry: expiry})
	l.jump(year)
	l.ask(&acl.LogoutRequest{User: "bob", Expiry: l.now.Unix + 1000})
	if !l.c.st.Access().LoggedOut("ann", expiry) {
		t.Error("a logout was forgotten right after a jump")
	}
	l.pass(time.Hour)
	l.ask(&acl.LogoutRequest{User: "bob", Expiry: l.now.Unix + 1000})
	if l.c.st.Access().LoggedOut("ann", expiry) {
		t.Error("an expired logout is kept after the delay")
	}
}

func TestCompactionFromTheFutureFails(t *testing.T) {
	l := newClockedLeader(t)
	l.create("t")
	l.step(Update{Link: 1, Msg: &proto.UpdateConfig{
		Config: proto.PartitionConfig{GPID: proto.GPID{App: 1}, Ballot: 1, Primary: nodeID(1)}, Type: proto.CTAssignPrimary, Node: nodeID(1),
	}})
	for _, c := range []struct {
		trigger, jump time.Duration
		want          state.JobStatus
	}{{year, 0, state.JobRunning}, {0, -year, state.JobFailed}} {
		l.ask(&proto.StartAppManualCompactRequest{AppName: "t", TriggerTime: new(l.now.Unix + int64(c.trigger.Seconds()))})
		l.jump(c.jump)
		l.pass(10 * time.Second)
		if jobs := l.c.st.Jobs(); jobs[len(jobs)-1].Status != c.want {
			t.Errorf("%+v: %+v", c, jobs[len(jobs)-1])
		}
	}
}

func TestSplitFromTheFutureDoesNotStopAutoSplit(t *testing.T) {
	g := newGrown(t, proto.LevelLively)
	g.a.SplitEnded = g.now.Unix + int64(year.Seconds())
	large := proto.ReplicaLoad{Bytes: 2 << 30}
	g.say(large, large, large, large)
	wantBegun(t, g.look(2), "compact")
	large.ManualCompactEnded = g.now.Unix * 1000
	g.say(large, large, large, large)
	wantBegun(t, g.look(split.ChecksInARow), "splitting table t: a partition has 2048 MiB", "split")
}
