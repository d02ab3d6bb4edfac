package faults

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/testenv"
)

// archived is a cluster with the archived and backed-up tables t and idle.
type archived struct {
	*world
	shell    *testcluster.Shell
	restores int
	expires  map[string]time.Time // of the record "clock", by table
}

func startArchived(t *testing.T, servers int) *archived {
	provider := fmt.Sprintf("[backup]\narchive_interval = \"1s\"\n[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", t.TempDir())
	a := &archived{world: start(t, onebox.Options{
		Metas: 1, Replicas: servers, SmallLog: true, Steady: servers == 1, MetaExtra: provider, ReplicaExtra: provider,
		Tables: []onebox.Table{{Name: "t", Partitions: 1, Replicas: servers}, {Name: "idle", Partitions: 1, Replicas: servers}},
	})}
	a.shell = a.Shell()
	a.Settle()
	a.expires = map[string]time.Time{}
	a.watchClock("t")
	a.archive("t")
	a.archive("idle")
	return a
}

// watchClock makes shiftAll wait for the primary of a table. Servers follow a jump one by one.
func (a *archived) watchClock(table string) {
	a.t.Helper()
	const life = 1000 * 24 * time.Hour
	a.await(fmt.Sprintf("-t %s set clock s v %d", table, life/time.Second))
	a.expires[table] = time.Now().Add(life)
}

func (a *archived) run(command string, texts ...string) string {
	a.t.Helper()
	return a.shell.Succeeds(a.t, "pegasus-shell "+command, texts...)
}

func (a *archived) await(command string, texts ...string) string {
	a.t.Helper()
	return a.shell.AwaitSuccess(a.t, "pegasus-shell "+command, texts...)
}

// awaitHealth waits until health lists a problem, or until it does not.
func (a *archived) awaitHealth(problem string, listed bool) (out string) {
	a.t.Helper()
	testenv.Succeeds(a.t, fmt.Sprintf("health lists %s: %t", problem, listed), func() error {
		if out, _ = a.shell.Try(a.t, "pegasus-shell health"); strings.Contains(out, problem) != listed {
			return fmt.Errorf("health:\n%s", out)
		}
		return nil
	})
	return out
}

func (a *archived) archive(table string) {
	a.t.Helper()
	a.run("-t " + table + " set_app_envs backup.archive local")
	a.write(table, "early", 1)
	a.run("backup " + table + " local --wait")
}

// write writes records, and returns a time after them.
func (a *archived) write(table, hashKey string, count int) time.Time {
	a.t.Helper()
	for i := range count {
		a.await(fmt.Sprintf("-t %s set %s s%d acknowledged", table, hashKey, i))
	}
	return a.moment()
}

// moment returns a time that lies between the earlier and the later writes on every right clock.
func (a *archived) moment() time.Time {
	at := time.Now().Add(clustertime.Tolerance)
	time.Sleep(2 * clustertime.Tolerance)
	return at
}

func (a *archived) restoreCommand(table string, at time.Time) (command, name string) {
	a.restores++
	name = fmt.Sprint("back", a.restores)
	return fmt.Sprintf("restore -a %s --time %s -n %s --wait", table, at.UTC().Format(time.RFC3339Nano), name), name
}

// expectRestore restores a table, and counts the records of hash keys.
func (a *archived) expectRestore(table string, at time.Time, want map[string]int) {
	a.t.Helper()
	command, name := a.restoreCommand(table, at)
	a.await(command)
	for hashKey, count := range want {
		if out := a.await("-t " + name + " multi_get " + hashKey); strings.Count(out, "acknowledged") != count {
			a.t.Errorf("%s: want %d records of %s:\n%s", command, count, hashKey, out)
		}
	}
}

// expectRefusal fails at once if a restore succeeds. It returns the refusal.
func (a *archived) expectRefusal(table string, at time.Time) (out string) {
	a.t.Helper()
	command, _ := a.restoreCommand(table, at)
	testenv.Eventually(a.t, "the refusal of "+command, func() bool {
		out = a.shell.Fails(a.t, "pegasus-shell "+command)
		return strings.Contains(out, "would not be exact")
	})
	return out
}

func (a *archived) servers() []string {
	return append(a.Names(onebox.Meta), a.Names(onebox.Replica)...)
}

// shiftAll shifts every clock, and waits until a record's time to live shows that the primaries
// of the watched tables follow.
func (a *archived) shiftAll(offset time.Duration) {
	a.t.Helper()
	a.shiftEveryClock(offset)
	for table, expires := range a.expires {
		testenv.Eventually(a.t, "the cluster time of "+table+" to follow the clocks", func() bool {
			seconds, _ := strconv.Atoi(regexp.MustCompile(`\d+`).FindString(a.await("-t " + table + " ttl clock s")))
			return (time.Until(expires) - offset - time.Duration(seconds)*time.Second).Abs() < 10*time.Second
		})
	}
}

func withAndWithoutRestart(t *testing.T, test func(t *testing.T, restart bool)) {
	t.Parallel()
	for name, restart := range map[string]bool{"running": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, restart)
		})
	}
}

func TestRestoreIsExactAfterOneClockWasAhead(t *testing.T) {
	withAndWithoutRestart(t, func(t *testing.T, restart bool) {
		a := startArchived(t, 1)
		a.ShiftClock("replica1", time.Hour)
		a.awaitHealth("clock_skew", true)
		a.write("t", "during", 1)
		a.ShiftClock("replica1", 0)
		if restart {
			a.Must(a.RestartProcess("replica1"))
		}
		at := a.write("t", "later", 10)
		a.write("t", "after", 1)
		a.expectRestore("t", at, map[string]int{"during": 1, "later": 10, "after": 0})
		a.awaitHealth("future_timestamps", false)
	})
}

func TestFutureTimestampsAreReportedAndHaveARemedy(t *testing.T) {
	withAndWithoutRestart(t, func(t *testing.T, restart bool) {
		a := startArchived(t, 1)
		before := a.write("t", "before", 1)
		a.shiftAll(oneYear)
		a.expectRefusal("t", a.write("t", "during", 1))
		a.expectRefusal("idle", a.moment())
		a.shiftAll(0)
		if restart {
			a.Must(a.RestartProcess("replica1"))
		}
		at := a.write("t", "later", 10)

		a.awaitHealth("in the future until "+time.Now().Add(oneYear).UTC().Format("2006-01"), true)
		named := regexp.MustCompile(`times up to (\S+) can`).FindStringSubmatch(a.expectRefusal("t", at))
		last, err := time.Parse(time.RFC3339Nano, named[1])
		a.Must(err)
		if last.Before(before) {
			t.Errorf("the refusal names %v, but the clocks were right until %v", last, before)
		}
		a.expectRestore("t", last, map[string]int{"before": 1, "during": 0})
		// A table without writes in the future is not affected.
		a.expectRestore("idle", a.write("idle", "later", 2), map[string]int{"later": 2})

		a.run("create fresh -p 1 -r 1")
		a.await("-t t copy_data -a fresh")
		a.run("rename t old")
		a.run("rename fresh t")
		a.run("drop old --yes")
		a.awaitHealth("future_timestamps", false)
		a.archive("t")
		at = a.write("t", "cured", 2)
		a.write("t", "after", 1)
		a.expectRestore("t", at, map[string]int{"during": 1, "later": 10, "cured": 2, "after": 0})
	})
}

func TestFutureTimestampsSurviveAStopWithWrongClocks(t *testing.T) {
	long(t)
	a := startArchived(t, 3)
	a.run("create plain -p 1 -r 3") // its log is not kept for an archive
	a.watchClock("plain")
	a.shiftAll(time.Hour)
	a.write("plain", "during", 1)
	a.write("t", "during", 1)
	a.Must(a.Stop())
	a.shiftEveryClock(0)
	a.Must(a.Start(a.servers()...))
	a.expectRefusal("t", a.write("t", "later", 1))
	awaitListed := func(table string) {
		testenv.Eventually(t, "future timestamps in table "+table, func() bool {
			return regexp.MustCompile(`future_timestamps.*` + table).MatchString(a.awaitHealth("future_timestamps", true))
		})
	}
	awaitListed("plain")

	// A restored table has only its records to tell.
	a.run("backup plain local --wait")
	a.run("restore -a plain -n restored --wait")
	a.Settle()
	a.await("check_replicas restored --wait")
	awaitListed("restored")
}

func TestRefusalOutlastsTheFutureTimeAndThePrimary(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t) // the failover must end before the future time is reached
	const offset = 30 * time.Second
	a := startArchived(t, 3)
	a.shiftAll(offset)
	a.write("t", "during", 1)
	a.shiftAll(0)
	a.Must(a.Kill(a.Members("t")[0][0].Name))
	at := a.write("t", "later", 10)
	a.expectRefusal("t", at)
	// Before the new primary's first upload, the refusal may already name an end in the future.
	testenv.Succeeds(t, "the end of the refused period", func() error {
		out := a.expectRefusal("t", at)
		_, named, _ := strings.Cut(out, "and after ")
		if end, err := time.Parse(time.RFC3339Nano, strings.TrimSpace(named)); err != nil || end.After(time.Now()) {
			return errors.New(out)
		}
		return nil
	})
	a.expectRestore("t", a.write("t", "cured", 1), map[string]int{"later": 10, "cured": 1})
	a.expectRefusal("t", at)
}

func TestRestoreAfterAllClocksWereBehind(t *testing.T) {
	long(t)
	a := startArchived(t, 1)
	before := a.write("t", "before", 1)
	a.expectRestore("t", before, map[string]int{"before": 1})
	a.shiftAll(-time.Hour)
	during := a.write("t", "during", 1)
	a.write("t", "later", 1)
	a.shiftAll(0)
	a.expectRestore("t", a.write("t", "cured", 1), map[string]int{"during": 1, "later": 1, "cured": 1})
	a.expectRefusal("t", during)
	a.expectRestore("t", before, map[string]int{"before": 1, "during": 0})
	a.awaitHealth("future_timestamps", false)
}

func TestDuplicationWithWrongClocks(t *testing.T) {
	long(t)
	a, remote := startArchived(t, 1), &archived{world: start(t, onebox.Options{Metas: 1, Replicas: 1, NoTables: true, SmallLog: true, Steady: true})}
	remote.shell = remote.Shell()
	a.await("add_cluster far 2 --own_id 1 " + remote.Metas()[0])
	remote.await("add_cluster near 1 --own_id 2 " + a.Metas()[0])
	a.await("add_dup t far --remote_replica_count 1 --wait")

	a.ShiftClock("replica1", 1000*time.Hour)
	remote.ShiftClock("replica1", -1000*time.Hour)
	a.awaitHealth("clock_skew", true)
	remote.awaitHealth("clock_skew", true)
	a.write("t", "skewed", 1)
	remote.await("-t t get skewed s0", "acknowledged")

	a.shiftAll(1000 * time.Hour)
	a.write("t", "during", 1)
	a.shiftAll(0)
	a.write("t", "later", 1)
	a.await("query_dup t -d", "their timestamps are in the future")

	a.run("create fresh -p 1 -r 1")
	a.await("-t t copy_data -a fresh")
	a.await("add_dup fresh far --remote_replica_count 1 --wait")
	remote.await("-t fresh get later s0", "acknowledged")
	remote.await("-t fresh get during s0", "acknowledged")
}
