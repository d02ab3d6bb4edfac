package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// freezable is a file system of a test's own, mounted as the data directory of a server.
type freezable struct {
	t    *testing.T
	path string
}

// mountFreezable makes the data directory of a server that has not started yet.
func mountFreezable(t *testing.T, cluster, server string) freezable {
	t.Helper()
	testenv.Integration(t)
	d := freezable{t, filepath.Join(cluster, server, "data")}
	const mount = `mkdir -p "$0" && truncate -s 1G "$0.img" && mkfs.ext4 -q "$0.img" && mount -o loop "$0.img" "$0"`
	if out, err := exec.Command("sh", "-c", mount, d.path).CombinedOutput(); err != nil {
		t.Skipf("needs mkfs.ext4 and the right to mount a loop device: %v: %s", err, out)
	}
	// A process that waits for a frozen file system cannot be killed. So the cleanup is left to a
	// process that acts when its input ends, also if the test dies.
	janitor := exec.Command("sh", "-c", `read -r _; fsfreeze -u "$0"; umount -l "$0"`, d.path)
	janitor.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	input, err := janitor.StdinPipe()
	if err == nil {
		err = janitor.Start()
	}
	if err != nil {
		t.Fatal(errors.Join(err, unix.Unmount(d.path, unix.MNT_DETACH)))
	}
	t.Cleanup(func() {
		if err := errors.Join(input.Close(), janitor.Wait()); err != nil {
			t.Errorf("unmounting %s: %v", d.path, err)
		}
	})
	return d
}

// freeze blocks all writes until thaw is called or the test ends.
func (d freezable) freeze() (thaw func()) {
	d.t.Helper()
	if out, err := exec.Command("fsfreeze", "-f", d.path).CombinedOutput(); err != nil {
		d.t.Skipf("cannot freeze a file system: %v: %s", err, out)
	}
	thaw = sync.OnceFunc(func() {
		if out, err := exec.Command("fsfreeze", "-u", d.path).CombinedOutput(); err != nil {
			d.t.Errorf("thawing %s: %v: %s", d.path, err, out)
		}
	})
	d.t.Cleanup(thaw)
	return thaw
}

// openFreezable starts a cluster in which the named servers have disks that can be frozen.
func openFreezable(t *testing.T, o onebox.Options, servers ...string) (*world, map[string]freezable) {
	t.Helper()
	dir, disks := t.TempDir(), map[string]freezable{}
	for _, name := range servers {
		disks[name] = mountFreezable(t, dir, name)
	}
	o.Dir = dir
	w := open(t, o)
	w.PlanFailovers(servers...)
	return w, disks
}

// awaitProblem waits until health lists a problem of a server, or until it does not. Health must not
// call that server dead while it names the cause.
func (w *world) awaitProblem(kind *problem.Kind, server string, listed bool) {
	w.t.Helper()
	address := w.Named(server).Address
	w.Must(testenv.Poll(testcluster.Timeout, func() error {
		health, err := admin.New(w.client).Health(testcluster.Context(w.t))
		if err != nil {
			return err
		}
		has := func(kind *problem.Kind) bool {
			return slices.ContainsFunc(health.Problems, func(p proto.Problem) bool { return p.Name == kind.Name && p.Server == address })
		}
		if has(kind) != listed || has(problem.ServerDead) {
			return fmt.Errorf("waiting for %s of %s to be listed: %t; problems: %+v", kind.Name, address, listed, health.Problems)
		}
		return nil
	}))
}

// everyPartition waits until each partition has answered a read, or taken a write.
func (w *world) everyPartition(write bool) {
	w.t.Helper()
	tb, err := w.client.OpenTable(testcluster.Context(w.t), table)
	w.Must(err)
	for part := range partitions {
		key := []byte(keyIn("stall", part, partitions))
		w.Must(testenv.Poll(testcluster.Timeout, func() error {
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()
			if write {
				return tb.Set(ctx, key, sortKey, key)
			}
			value, err := tb.Get(ctx, key, sortKey)
			if err == nil && string(value) != string(key) {
				w.t.Fatalf("%s holds %q", key, value)
			}
			return err
		}))
	}
}

// awaitMembers waits until a server is a member of all partitions, or of none.
func (w *world) awaitMembers(server string, member bool) {
	w.t.Helper()
	address := w.Named(server).Address
	w.Must(testenv.Poll(testcluster.Timeout, func() error {
		cfg, err := w.client.QueryConfig(testcluster.Context(w.t), table)
		if err != nil {
			return err
		}
		for i, p := range cfg.Partitions {
			is := func(a proto.RPCAddress) bool { return a.String() == address }
			if (is(p.Primary) || slices.ContainsFunc(p.Secondaries, is)) != member {
				return fmt.Errorf("partition %d: waiting for %s to be a member: %t", i, server, member)
			}
		}
		return nil
	}))
}

// All partitions of a server with a frozen disk fail over, and the server rejoins when it thaws.
func TestStalledReplicaDisk(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w, disks := openFreezable(t, onebox.Options{Metas: 1}, "replica1")
	l := startLoad(t, w.client, table, t.Name(), 1)
	t.Cleanup(func() { l.end(); l.tell() })
	w.Must(l.progress(everything()...))

	thaw := disks["replica1"].freeze()
	w.awaitMembers("replica1", false)
	w.everyPartition(true)
	w.awaitProblem(problem.DiskStalled, "replica1", true)

	thaw()
	w.awaitMembers("replica1", true)
	w.awaitProblem(problem.DiskStalled, "replica1", false)
	w.settled(l)
}

// When all disks stall together, no partition loses a member, and reads go on.
func TestAllDisksStall(t *testing.T) {
	long(t) // on a loaded machine a member may be lost for other reasons
	testcluster.ShortLeases(t)
	servers := []string{"replica1", "replica2", "replica3"}
	w, disks := openFreezable(t, onebox.Options{Metas: 1, Sync: "os"}, servers...)
	time.Sleep(settling)
	w.everyPartition(true)
	before, err := w.client.QueryConfig(testcluster.Context(t), table)
	w.Must(err)
	tb, err := w.client.OpenTable(testcluster.Context(t), table)
	w.Must(err)
	var thaws []func()
	for _, name := range servers {
		thaws = append(thaws, disks[name].freeze())
	}
	for part := range partitions {
		p := startProbe(tb, part, false)
		defer p.end()
	}
	for _, name := range servers {
		w.awaitProblem(problem.DiskStalled, name, true)
	}
	time.Sleep(2 * settling) // the duration of the fault
	w.everyPartition(false)
	for _, thaw := range thaws {
		thaw()
	}
	w.everyPartition(true)
	after, err := w.client.QueryConfig(testcluster.Context(t), table)
	w.Must(err)
	for i, p := range after.Partitions {
		if was := before.Partitions[i].Ballot; p.Ballot != was {
			t.Errorf("partition %d went from ballot %d to %d", i, was, p.Ballot)
		}
	}
}

// A meta leader with a frozen disk is replaced, so that a dead replica server still fails over.
func TestStalledMetaLeader(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w, disks := openFreezable(t, onebox.Options{Metas: 3}, "meta1", "meta2", "meta3")
	old := w.metaLeader().Name
	thaw := disks[old].freeze()
	w.Must(w.Kill("replica1"))
	w.awaitMembers("replica1", false)
	w.everyPartition(true)
	w.awaitProblem(problem.DiskStalled, old, true)
	thaw()
	w.awaitProblem(problem.DiskStalled, old, false)
}

// TestStallTimes prints how long stalled disks interrupt service. The aim for each row is 15 s.
func TestStallTimes(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	const rounds = 3
	reading, writing := &row{event: "replica disk frozen, with reads: write"}, &row{event: "replica disk frozen, without reads: write"}
	meta := &row{event: "meta leader's disk frozen, primary killed: write"}
	var elections []time.Duration
	w, disks := openFreezable(t, onebox.Options{Metas: 3}, "meta1", "meta2", "meta3", "replica1")
	writes := func(r *row) (list []watched) {
		for part := range partitions {
			list = append(list, watched{part, false, r})
		}
		return list
	}
	freezeReplica := func(list []watched) {
		var thaw func()
		w.watch(list, func() { thaw = disks["replica1"].freeze() })
		thaw()
		w.awaitMembers("replica1", true)
		time.Sleep(settling)
	}
	time.Sleep(settling)
	freezeReplica(writes(writing)) // once: after a stall the event loops leave writes to the lanes
	for range rounds {
		list := writes(reading)
		for part := range partitions {
			list = append(list, watched{part, true, &row{}})
		}
		freezeReplica(list)
	}
	for range rounds {
		old, victim := w.metaLeader().Name, w.busiest()
		var thaw func()
		w.watch(writes(meta), func() {
			began := time.Now()
			thaw = disks[old].freeze()
			w.Must(w.Kill(victim))
			testenv.Eventually(t, "a new meta leader", func() bool { return w.metaLeader().Name != old })
			elections = append(elections, time.Since(began).Round(time.Millisecond))
		})
		thaw()
		w.Must(w.Start(victim))
		w.Settle()
		w.awaitProblem(problem.DiskStalled, old, false)
	}
	t.Logf("a new meta leader after %v\n%s", elections, print([]*row{reading, writing, meta}))
}

func mountSmall(t *testing.T, cluster, server, size string) string {
	t.Helper()
	testenv.Integration(t)
	disk := filepath.Join(cluster, server, "data")
	if err := os.MkdirAll(disk, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("needs the right to mount a tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(disk, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return disk
}

// fillUp leaves not a byte on a disk, although its server may be writing too.
func fillUp(t *testing.T, disk string) (name string) {
	t.Helper()
	f, err := os.Create(filepath.Join(disk, "junk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
	return f.Name()
}

// Reads continue through a rolling restart on disks that something else has filled, and each
// restarted server rejoins its groups.
func TestRollingRestartOnFullDisks(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	dir, servers, disks := t.TempDir(), []string{"replica1", "replica2", "replica3"}, []string{}
	for _, name := range servers {
		// After a restart, the two logs and the reserve file need a little over 200 MiB.
		disks = append(disks, mountSmall(t, dir, name, "400m"))
	}
	w := open(t, onebox.Options{Dir: dir, Metas: 1})
	w.everyPartition(true)
	w.Settle()
	var junk []string
	for _, disk := range disks {
		testenv.Eventually(t, "the reserve exists", func() bool {
			info, err := os.Stat(filepath.Join(disk, ".reserve"))
			return err == nil && info.Size() > 0
		})
		junk = append(junk, fillUp(t, disk))
	}
	for _, name := range servers {
		w.awaitProblem(problem.DiskFull, name, true)
	}
	for _, name := range servers {
		w.Must(w.Kill(name))
		w.awaitMembers(name, false)
		w.everyPartition(false)
		w.Must(w.Start(name))
		w.awaitMembers(name, true)
	}
	w.everyPartition(false)
	for _, name := range junk {
		w.Must(os.Remove(name))
	}
	w.everyPartition(true)
}

func TestFullMetaDiskIsNamed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	disk := mountSmall(t, dir, "meta2", "32m")
	w := open(t, onebox.Options{Dir: dir, Metas: 3})
	junk := fillUp(t, disk)
	w.awaitProblem(problem.DiskFull, "meta2", true)
	w.Must(os.Remove(junk))
	w.awaitProblem(problem.DiskFull, "meta2", false)
}
