package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// oldRelease returns the folder with the programs of the release that `make upgrade-test` names, and
// its cluster version. In other runs they are those of the working tree.
func oldRelease(t *testing.T) (bin string, v proto.ClusterVersion) {
	if bin = os.Getenv("PEGASUS_OLD_BIN"); bin == "" {
		return onebox.Daemons(t), clusterversion.Latest
	}
	n, _ := strconv.Atoi(os.Getenv("PEGASUS_OLD_VERSION"))
	return bin, max(proto.ClusterVersion(n), clusterversion.Initial)
}

// programs is an installation folder whose daemons come from another folder.
type programs string

func (p programs) install(t *testing.T, from string) {
	t.Helper()
	for _, name := range []string{"pegasus-meta", "pegasus-replica"} {
		link := filepath.Join(string(p), name)
		if err := os.Remove(link); err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		if err := os.Symlink(filepath.Join(from, name), link); err != nil {
			t.Fatal(err)
		}
	}
}

// restarter restarts servers for a command of the shell, which asks through one pipe and reads the
// answer from another one.
type restarter struct {
	w         *fixture.World
	ask, done string

	mu        sync.Mutex // the race detector does not see the order that the pipes impose
	restarted []string
}

func newRestarter(t *testing.T, w *fixture.World) *restarter {
	t.Helper()
	r := &restarter{w: w, ask: filepath.Join(w.Tmp, "ask"), done: filepath.Join(w.Tmp, "done")}
	for _, p := range []string{r.ask, r.done} {
		if err := unix.Mkfifo(p, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// Both ends are held open, so that neither side blocks in open.
	ask, err := os.OpenFile(r.ask, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	done, err := os.OpenFile(r.done, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ask.Close(); done.Close() })
	go func() {
		for {
			var address string
			if _, err := fmt.Fscanln(ask, &address); err != nil {
				return
			}
			fmt.Fprintln(done, r.restart(address))
		}
	}()
	return r
}

func (r *restarter) restart(address string) string {
	at := slices.IndexFunc(r.w.Cluster.Nodes, func(n *onebox.Node) bool { return n.Address == address })
	if at < 0 {
		return "no server " + address
	}
	name := r.w.Cluster.Nodes[at].Name
	r.mu.Lock()
	defer r.mu.Unlock()
	r.restarted = append(r.restarted, name)
	if err := r.w.Cluster.RestartDrained(name); err != nil {
		return err.Error()
	}
	return "ok"
}

// takeRestarted returns the sorted names of the servers that were restarted since the last call.
func (r *restarter) takeRestarted() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := r.restarted
	r.restarted = nil
	slices.Sort(names)
	return names
}

// command is what --restart gets.
func (r *restarter) command() string {
	return fmt.Sprintf(`echo "$PEGASUS_NODE" >%s; read -r answer <%s; echo "$answer"; test "$answer" = ok`, r.ask, r.done)
}

// upgradeRun is a cluster whose programs are replaced.
type upgradeRun struct {
	*restarter
	t         *testing.T
	installed programs
	writers   []*fixture.Writer
	redis     *redisLoad
	txns      *txnLoad
}

func (u *upgradeRun) restartMetas(bin string, names ...string) {
	u.installed.install(u.t, bin)
	for _, name := range names {
		u.w.Cluster.Must(u.w.Cluster.Restart(name))
	}
}

// roll runs the upgrade job, which must cause no failover.
func (u *upgradeRun) roll(bin string) {
	// Servers of an earlier release stop without telling clients which writes they have not read.
	if old, _ := oldRelease(u.t); bin != old {
		for _, w := range u.writers {
			before := w.Failed.Load()
			w.Crashing.Store(true)
			defer func() {
				w.Crashing.Store(false)
				if failed, restarts := w.Failed.Load()-before, len(u.w.Cluster.Names(onebox.Replica)); failed > int64(restarts) {
					u.t.Errorf("%s: %d writes failed during %d restarts", w.Name, failed, restarts)
				}
			}()
		}
	}
	u.installed.install(u.t, bin)
	began, earlier := time.Now(), u.w.Cluster.Failovers()
	out := u.w.Script(u.t, "upgrade", "pegasus-shell upgrade --yes --restart '"+u.command()+"'")
	if restarted := u.takeRestarted(); !slices.Equal(restarted, u.w.Cluster.Names(onebox.Replica)) || !strings.Contains(out, "done") {
		u.t.Fatalf("restarted %v\n%s", restarted, out)
	}
	for _, f := range u.w.Cluster.Failovers() {
		if !slices.Contains(earlier, f) {
			u.t.Errorf("a failover during the upgrade: %v", f)
		}
	}
	u.t.Logf("four servers were restarted in %v", time.Since(began))
	u.redis.awaitRound()
	u.txns.awaitRound()
}

// crash kills a replica server, and waits until the writers are served without it.
func (u *upgradeRun) crash(name string) {
	for _, w := range u.writers {
		w.Crashing.Store(true)
		defer w.Crashing.Store(false)
	}
	c := u.w.Cluster
	c.Must(c.Kill(name))
	testenv.Eventually(u.t, "the failover of "+name, func() bool {
		return !slices.Contains(slices.Concat(c.Members("temp")...), c.Named(name))
	})
	// The failover can end within milliseconds, before a writer notices its lost connections.
	const writesToAllPartitions = 100
	for _, w := range u.writers {
		from := w.Writes.Load()
		testenv.Eventually(u.t, "writes after the failover", func() bool { return w.Writes.Load() > from+writesToAllPartitions })
	}
	u.redis.awaitRound()
	u.txns.awaitRound()
}

func (u *upgradeRun) start(name, bin string) {
	u.installed.install(u.t, bin)
	u.w.Cluster.Must(u.w.Cluster.Start(name))
	u.w.Cluster.Settle()
}

// failOver crashes a replica server and starts it from bin.
func (u *upgradeRun) failOver(name, bin string) {
	u.crash(name)
	u.start(name, bin)
}

// `upgrade` restarts all servers one at a time while clients write and read without errors. With
// the programs of an earlier release, the cluster also fails over between the releases, is rolled
// back, upgraded again and finalized.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	now := onebox.Daemons(t)
	old, version := oldRelease(t)
	u := &upgradeRun{t: t, installed: programs(t.TempDir())}
	u.installed.install(t, old)
	// Configuration files say nothing of [backup], which the oldest release does not know.
	const plain = "\n# no [backup]\n"
	o := onebox.Options{
		Bin: string(u.installed), Metas: 3, Replicas: 4, Shards: 2, Tables: []onebox.Table{{Name: "temp", Partitions: 8, Replicas: 3}}, MetaExtra: plain, ReplicaExtra: plain,
	}
	if version >= clusterversion.TableReplacement {
		o.MetaExtra, o.ReplicaExtra = "", ""
	}
	if o.Redis = old != now && version >= clusterversion.ExtendedRedisKeys; o.Redis {
		o.Tables = append(o.Tables, onebox.Table{Name: redisTable, Partitions: 8, Replicas: 3})
	}
	w := fixture.Start(t, o)
	u.restarter = newRestarter(t, w)
	writers, stop := fixture.StartWriters(t, w, 2)
	u.writers = writers
	txns, stopTxns := startTxnLoad(t, w, version >= clusterversion.Transactions)
	u.txns = txns
	stopRedis := func() {}
	if o.Redis {
		u.redis, stopRedis = startRedisLoad(t, w)
	}
	if version < clusterversion.LocalReads { // an old meta server must not store the setting either
		w.Fails(t, setLocalReads, proto.EnvLocalReads)
	} else {
		w.Succeeds(t, setLocalReads)
	}
	if old != now {
		u.restartMetas(now, w.Cluster.Names(onebox.Meta)...) // the oldest release has no upgrade job
	}
	u.roll(now)
	fixture.WantStoredUUIDs(t, w)
	if version < clusterversion.Latest {
		u.rollBackAndFinalize(old, now, version)
	}
	u.useSpread()
	u.useLocalReads()
	stop()
	stopRedis()
	stopTxns()
	fixture.VerifyNoFailures(t, w, writers)
	if old != now {
		for _, table := range o.Tables {
			w.Succeeds(t, "pegasus-shell check_replicas --wait "+table.Name)
		}
	}
}

// mergeAndRestore merges an archived table, and restores backups of it and of the busy table. It
// does nothing if the old release has no replacement of tables.
func (u *upgradeRun) mergeAndRestore(table string, old proto.ClusterVersion) {
	if old < clusterversion.TableReplacement {
		return
	}
	u.w.Script(u.t, "a merge and backups", strings.ReplaceAll(`pegasus-shell create NAME -p 2 -e backup.archive=local
		pegasus-shell -t NAME set key sort value
		pegasus-shell merge NAME --yes
		pegasus-shell backup NAME local --wait
		pegasus-shell backup temp local --wait
		pegasus-shell restore -a NAME -n NAME_restored --wait
		pegasus-shell restore -a temp -n NAME_temp --wait
		pegasus-shell -t NAME_restored get key sort | grep value
		for table in NAME NAME_restored NAME_temp; do pegasus-shell drop $table --yes; done`, "NAME", table))
}

func (u *upgradeRun) rollBackAndFinalize(old, now string, version proto.ClusterVersion) {
	const finalize = "pegasus-shell finalize_upgrade --yes"
	t, w, metas := u.t, u.w, u.w.Cluster.Names(onebox.Meta)
	w.AwaitSuccess(t, "pegasus-shell health", "upgrade_not_finalized")

	// Of any three members, one is old and one is new after the first two failovers.
	u.failOver("replica1", old)
	u.failOver("replica2", old)
	w.Fails(t, finalize, "replica server "+w.Cluster.Named("replica1").Address+" runs an older release")
	u.wantLocalReadsRefused(version)
	u.mergeAndRestore("mixed", version)
	u.failOver("replica3", now)
	u.failOver("replica4", now)
	u.failOver("replica1", old)
	u.failOver("replica2", old)

	u.roll(old)
	w.Succeeds(t, "pegasus-shell create before_rollback -p 1") // must leave no receipt in the journal
	u.restartMetas(old, metas...)
	w.Succeeds(t, "pegasus-shell drop before_rollback --yes")
	u.redis.awaitRound()

	u.restartMetas(now, metas...)
	u.roll(now)
	u.restartMetas(old, metas[0])
	w.AwaitFailure(t, finalize, "release")
	u.restartMetas(now, metas[0])
	wantClusterVersion(t, w, clusterversion.OrBaseline(version))
	u.wantSpreadRefused(version)
	u.wantLocalReadsRefused(version)
	const setDatabases = "pegasus-shell set_redis_databases --yes temp " + redisTable + " later"
	w.Fails(t, setDatabases, "finalize_upgrade")
	u.txns.enableBy(func() { w.AwaitSuccess(t, finalize) })
	wantClusterVersion(t, w, clusterversion.Latest)
	u.useLocalReads()
	u.failOver("replica1", now)
	w.Succeeds(t, "pegasus-shell create finalized -p 1") // leaves a receipt
	w.Succeeds(t, setDatabases)
	u.restartMetas(now, metas[0])
	w.AwaitSuccess(t, "pegasus-shell redis_databases", "later")
	w.Succeeds(t, "pegasus-shell drop finalized --yes")
	u.mergeAndRestore("latest", version)
	w.Succeeds(t, `pegasus-shell grant restored read temp
		pegasus-shell backup --all local --wait
		pegasus-shell revoke restored read temp
		pegasus-shell restore --all
		pegasus-shell revoke restored read temp`)

	last := w.Cluster.Named("replica2")
	awaitStamp(t, last)
	u.crash(last.Name)
	wantRefusal(t, old, last, "version")
	u.start(last.Name, now)
	u.redis.awaitRound()
}

// An upgrade pauses when a server comes back with another version than was asked for, and ends when
// it is canceled.
func TestUpgradePauses(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 3, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}}})
	r := newRestarter(t, w)
	out, err := w.Try(t, "pegasus-shell upgrade 99.1 --yes --restart '"+r.command()+"'")
	if restarted := r.takeRestarted(); err == nil || len(restarted) != 1 || !strings.Contains(out, "not 99.1") {
		t.Fatalf("restarted %v: %v\n%s", restarted, err, out)
	}
	client, err := w.Cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	a := admin.New(client)
	jobs, err := a.Jobs(t.Context())
	if err != nil || len(jobs) == 0 || jobs[0].Status != "paused" || jobs[0].Version != "99.1" {
		t.Fatal(jobs, err)
	}
	if _, err := a.Drain(t.Context(), w.Cluster.Replicas()[0]); err == nil {
		t.Error("a server is drained beside an upgrade")
	}
	if _, err := a.ControlJob(t.Context(), jobs[0].ID, "cancel"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the cluster to be whole", func() bool {
		_, err := w.Try(t, "pegasus-shell health")
		return err == nil
	})
}
