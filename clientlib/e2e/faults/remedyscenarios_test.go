package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/rocks/rockstest"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/testenv"
)

// remedyValue does not compress.
func remedyValue(i int) []byte {
	v := make([]byte, 150)
	_, _ = rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)}).Read(v) // never fails
	return v
}

// compact puts the records of the table into one file on every member, and returns the members
// with the primary first.
func (o *operator) compact() []*onebox.Node {
	o.t.Helper()
	o.Settle()
	o.compactTable(table)
	return o.members(len(o.Replicas()))
}

func (o *operator) compactTable(name string) {
	o.t.Helper()
	a := admin.New(o.client)
	o.Must(a.StartManualCompact(o.t.Context(), name, admin.CompactSpec{}))
	testenv.Succeeds(o.t, "the compaction", func() error {
		jobs, err := a.Jobs(o.t.Context())
		if err == nil && slices.ContainsFunc(jobs, func(j admin.Job) bool { return !j.IsEnded() }) {
			return fmt.Errorf("jobs: %+v", jobs)
		}
		return err
	})
}

// members waits until the partition has so many members, and returns them with the primary first.
func (o *operator) members(count int) (list []*onebox.Node) {
	o.t.Helper()
	testenv.Eventually(o.t, fmt.Sprint(count, " members"), func() bool {
		list = o.Members(table)[0]
		return len(list) == count
	})
	return list
}

// store returns the directory of the table's store on a server.
func (o *operator) store(n *onebox.Node) string {
	o.t.Helper()
	config, err := o.client.QueryConfig(testcluster.Context(o.t), table)
	o.Must(err)
	return filepath.Join(n.Dir, "data", "reps", config.Partitions[0].PID.String()+".pegasus", "rdb")
}

func remedyLostServers(o *operator) {
	o.start(onebox.Options{Replicas: 3})
	o.Settle()
	o.shell.Succeeds(o.t, "pegasus-shell set_meta_level freezed")
	first := o.Members(table)[0][0]
	o.Must(o.Kill(first.Name))
	o.sees(problem.PartitionUnreadable, table)
	o.shell.Succeeds(o.t, o.command("get_meta_level"), "freezed")
	o.runs("set_meta_level steady")
	o.seesNo(problem.PartitionUnreadable)
	o.write(0)

	rest := o.members(2)
	o.Must(o.Kill(rest[0].Name, rest[1].Name))
	o.sees(problem.PartitionDead, table)
	o.shell.Succeeds(o.t, o.command("ddd_diagnose"), rest[0].Address)
	o.Must(o.Start(rest[0].Name))
	o.seesNo(problem.PartitionDead)

	o.sees(problem.PartitionUnwritable, table)
	o.Must(o.Start(first.Name, rest[1].Name))
}

func remedyHungAndFullDisk(o *operator) {
	dir := o.t.TempDir()
	disk := mountFreezable(o.t, dir, "replica1")
	o.start(onebox.Options{Dir: dir, Replicas: 1, SmallLog: true})
	server := o.Named("replica1").Address
	thaw := disk.freeze()
	o.sees(problem.DiskStalled, server)
	thaw()
	o.awaitHealthy()

	// Each remedy frees about 24 MiB, and the disk lacks 8 MiB.
	const records, lacking = 48, 8 << 20
	value := make([]byte, 512<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	each := func(name string, f func(tb *clientlib.Table, key []byte) error) {
		tb, err := o.client.OpenTable(o.t.Context(), name)
		o.Must(err)
		for i := range records {
			testenv.Succeeds(o.t, "a write to "+name, func() error { return f(tb, remedyKey(i)) })
		}
	}
	for _, name := range []string{"deleted", "dropped"} {
		o.shell.Succeeds(o.t, "pegasus-shell create "+name+" -p 1 -r 1")
		each(name, func(tb *clientlib.Table, key []byte) error {
			rand.Shuffle(len(value), func(i, j int) { value[i], value[j] = value[j], value[i] })
			return tb.Set(o.t.Context(), key, sortKey, value)
		})
		o.compactTable(name)
	}
	var space unix.Statfs_t
	o.Must(unix.Statfs(disk.path, &space))
	reserve := int64(space.Blocks) * space.Bsize / 10
	leave := func(ballast string, left int64) {
		fill(o.t, disk.path, filepath.Join(disk.path, ballast), left)
		o.sees(problem.DiskFull, server)
		o.sees(problem.PartitionUnwritable, "full disk")
	}

	leave("first", reserve-lacking)
	o.shell.Succeeds(o.t, o.command("app_stat -u"), "deleted")
	each("deleted", func(tb *clientlib.Table, key []byte) error { return tb.Del(o.t.Context(), key, sortKey) })
	o.awaitHealthy()

	leave("second", reserve-lacking)
	o.runs("drop dropped --reserve_seconds 1 --yes")
	o.awaitHealthy()

	leave("third", 16<<20)
	o.Must(os.Remove(filepath.Join(disk.path, "third")))
}

func remedyFailedDisks(o *operator) {
	o.start(onebox.Options{Replicas: 3})
	n := o.Named("replica1")
	withLog, second := filepath.Join(n.Dir, "data"), filepath.Join(n.Dir, "second")
	o.shell.Succeeds(o.t, fmt.Sprintf("pegasus-shell add_disk -n %s -d disk2:%s", n.Address, second))
	o.reconfigure(n.Name, "data_dirs", `["data", "second"]`)
	o.Settle()

	o.Must(os.Rename(second, second+".lost"))
	o.sees(problem.DiskFailed, n.Address, "disk2")
	o.Must(o.Kill(n.Name))
	o.Must(os.Mkdir(second, 0o755))
	o.Must(o.Start(n.Name))
	o.shell.AwaitSuccess(o.t, o.command("add_disk -n %s -d disk2:%s", n.Address, second))
	o.awaitHealthy()

	o.Must(os.Rename(withLog, withLog+".lost"))
	o.sees(problem.DiskFailed, n.Address, "disk1")
	o.Must(o.Kill(n.Name))
	o.Must(os.Mkdir(withLog, 0o755))
	o.runs("pegasus-replica --config %s --disk-gone %s", n.Config(), withLog)
	o.Must(o.Start(n.Name))
}

func remedyDamagedFiles(o *operator) {
	o.start(onebox.Options{Replicas: 3})
	members := o.compact()
	o.shell.Succeeds(o.t, "pegasus-shell backup "+table+" local --wait")

	// A repair waits while it would leave too few members.
	absent := members[2]
	o.Must(o.Kill(absent.Name))
	o.awaitMembers(absent.Name, false)
	damaged := o.members(2)[0]
	rockstest.Rot(o.t, o.store(damaged))
	testenv.Succeeds(o.t, "a scan to meet the damage", func() error {
		scan, err := o.shell.Try(o.t, "pegasus-shell -t "+table+" count_data -c")
		if _, entries := o.health(problem.Corruption); len(entries) == 0 {
			return errors.Join(fmt.Errorf("health lists no corruption after this scan:\n%s", scan), err)
		}
		return nil
	})
	o.sees(problem.Corruption, damaged.Address)
	o.Must(o.Start(absent.Name))
	o.seesNo(problem.Corruption)
	o.awaitHealthy()

	// The backup lacks this record, so it must come from the damaged table.
	o.shell.Succeeds(o.t, "pegasus-shell -t "+table+" set later s value")
	for _, n := range o.compact() {
		rockstest.Rot(o.t, o.store(n))
	}
	o.shell.Fails(o.t, "pegasus-shell check_replicas "+table+" --wait", "every replica is damaged")
	o.sees(problem.Corruption, table)
	first, last := namedKeys(o, o.sees(problem.DataLost, table))

	o.runs("create salvaged -p 1")
	o.shell.Fails(o.t, "pegasus-shell -t "+table+" copy_data -a salvaged", "`health`")
	out := o.shell.Fails(o.t, o.command("-t %s copy_data -a salvaged --skip_unreadable", table), "1 left out")
	after, before := namedKeys(o, out)
	if after+1 < first || before-1 > last || !strings.Contains(out, fmt.Sprintf("copied %d records", remedyRecords+1-(before-after-1))) {
		o.t.Errorf("health names the keys %d to %d, and copy_data prints:\n%s", first, last, out)
	}
	o.runs("restore -a %s -n restored --wait", table)
	o.runs("-t restored copy_data -a salvaged --no_overwrite")
	o.runs("drop %s --yes", table)
	o.runs("rename salvaged %s", table)
	o.shell.Succeeds(o.t, "pegasus-shell -t "+table+" get later s", `"value"`)
}

// namedKeys returns the numbers of the first two keys in a text.
func namedKeys(o *operator, text string) (first, second int) {
	o.t.Helper()
	keys := regexp.MustCompile(`"k\d+"`).FindAllString(text, 2)
	if _, err := fmt.Sscanf(strings.Join(keys, " "), `"k%d" "k%d"`, &first, &second); err != nil {
		o.t.Fatalf("no key range in %s: %v", text, err)
	}
	return first, second
}

// All servers of a onebox share one certificate, so the shell can reach none of them.
func remedyExpiredCertificate(o *operator) {
	o.start(onebox.Options{Replicas: 1, Secure: true})
	authority := filepath.Dir(o.Access().Authorities)
	var expiry time.Time
	install := func(validity time.Duration) {
		expiry = time.Now().Add(validity)
		issued := onebox.Issuance{Authority: authority, Out: filepath.Join(o.t.TempDir(), "server"), Validity: validity}
		o.Must(issued.Server("onebox", []string{"127.0.0.1", "localhost"}))
		for _, extension := range []string{".key", ".pem"} {
			o.Must(os.Rename(issued.Out+extension, filepath.Join(authority, "server"+extension)))
		}
	}
	// A server refuses a certificate that expires before it is loaded, as it may on a busy machine.
	validity := 8 * time.Second
	install(validity)
	testenv.Succeeds(o.t, "the certificate to expire", func() error {
		out, entries := o.health(problem.CertificateExpired)
		if slices.ContainsFunc(entries, func(e string) bool { return strings.Contains(e, "the shell cannot connect") }) {
			return nil
		}
		if time.Since(expiry) > validity {
			validity *= 2
			install(validity)
		}
		return fmt.Errorf("health prints:\n%s", out)
	})
	o.sees(problem.CertificateExpired)
	o.shell.AwaitFailure(o.t, "pegasus-shell --timeout 3s ls", problem.CertificateExpired.Remedy)
	install(365 * 24 * time.Hour)
}

// Without failover, the primary waits for a hung secondary and then loses its lease.
func remedyHungMember(o *operator) {
	o.start(onebox.Options{Replicas: 2, MetaExtra: "[cluster]\nprobe_interval = \"1s\"\n"})
	o.Settle()
	o.shell.Succeeds(o.t, "pegasus-shell set_meta_level freezed")
	members := o.members(2)
	tb, err := o.client.OpenTable(testcluster.Context(o.t), table)
	o.Must(err)
	ctx, stop := context.WithCancel(o.t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for i := range 2 {
		writers.Go(func() {
			for ctx.Err() == nil {
				_ = tb.Set(ctx, remedyKey(i), sortKey, remedyValue(i)) // fails during the fault
			}
		})
	}
	o.write(0)
	o.Must(o.Pause(members[1].Name))
	o.sees(problem.WritesStalled, table, "the slowest secondary is "+members[1].Address)
	o.sees(problem.ReadsFailing, "no answer from "+members[0].Address)
	o.Must(o.Kill(members[1].Name))
	o.Must(o.Start(members[1].Name))
	o.shell.Succeeds(o.t, o.command("get_meta_level"), "freezed")
	o.runs("set_meta_level steady")
}

func remedyDivergentReplicas(o *operator) {
	o.start(onebox.Options{Replicas: 2})
	members := o.compact()
	store, named := o.store(members[1]), fmt.Sprintf("%q : %q", remedyKey(7), sortKey)
	o.Must(o.Kill(members[1].Name))
	rockstest.Remove(o.t, store, remedyKey(7))
	o.Must(o.Start(members[1].Name))
	// A check before the server has rejoined finds nothing.
	o.shell.AwaitFailure(o.t, "pegasus-shell check_replicas "+table+" --wait", "key "+named, "no majority")
	o.sees(problem.ReplicaMismatch, named)
	for _, n := range members {
		if aside, _ := filepath.Glob(filepath.Join(n.Dir, "data", "reps", "*.err")); len(aside) > 0 {
			o.t.Errorf("quarantined without a majority: %v", aside)
		}
	}
	o.write(7)
	o.shell.Succeeds(o.t, o.command("check_replicas %s --wait", table), "the replicas agree")
}

func remedyLostMetaMajority(o *operator) {
	o.start(onebox.Options{Metas: 2, Replicas: 1})
	o.Must(o.Kill("meta2"))
	o.sees(problem.NoMetaLeader, "1 of 2")
	o.shell.AwaitFailure(o.t, "pegasus-shell --timeout 3s health", "meta_unavailable  "+o.Named("meta2").Address)
	o.Must(o.Start("meta2"))
}
