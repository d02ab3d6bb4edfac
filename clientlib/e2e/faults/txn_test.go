package faults

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// txnLab is a cluster under a txnLoad. It needs no test hosts.
type txnLab struct {
	*failoverLab
	*txnLoad
	t     *testing.T
	shell *testcluster.Shell
}

// txnSetup describes a txnLab. The zero value is a spread table under all workloads.
type txnSetup struct {
	spareServers int
	bankOnly     bool // see txnLoad
	noLayout     bool // which leaves out the Redis application
}

func startTxnLab(t *testing.T, setup txnSetup) *txnLab {
	testcluster.ShortLeases(t)
	dir := t.TempDir()
	provider := fmt.Sprintf("[backup]\narchive_interval = \"1s\"\n"+
		"[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", filepath.Join(dir, "backups"))
	w := start(t, onebox.Options{
		Dir: dir, Metas: 1, Replicas: replicas + setup.spareServers, SmallLog: true, ReplicaExtra: provider,
		// A server that fails this often would be kept out of its partitions.
		MetaExtra: "[cluster]\nprobation = \"no\"\nlive_percentage = 1\n" + provider,
		Tables:    []onebox.Table{{Name: table, Partitions: splitPartitions, Replicas: replicas}},
		Redis:     true,
	})
	if !setup.noLayout {
		w.recreateAsSpread()
	}
	if !setup.bankOnly { // the bank has no reads that a secondary answers
		w.applyLocalReads(table)
	}
	bank, err := fixture.OpenBank(testcluster.Context(t), w.openTable(table))
	w.Must(err)
	l := &txnLab{
		failoverLab: &failoverLab{world: w, random: testenv.Rand(t)},
		txnLoad:     &txnLoad{t: t, bank: bank, bankOnly: setup.bankOnly, site: w}, t: t, shell: w.Shell(),
	}
	if !setup.noLayout {
		l.openApp()
	}
	l.run(w)
	return l
}

// recreateAsSpread replaces the empty table, because onebox creates tables without a layout.
func (w *world) recreateAsSpread() {
	w.t.Helper()
	ctx := testcluster.Context(w.t)
	w.Must(w.client.DropTable(ctx, table))
	_, err := w.client.CreateTable(ctx, clientlib.TableSpec{
		Name: table, Partitions: splitPartitions, Replicas: replicas,
		Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSpread},
	})
	w.Must(err)
	w.Settle()
}

func (w *world) openTable(name string) *clientlib.Table {
	w.t.Helper()
	tb, err := w.client.OpenTable(testcluster.Context(w.t), name)
	w.Must(err)
	return tb
}

// command runs the shell on the table while the clients work.
func (l *txnLab) command(format string, args ...any) {
	l.t.Helper()
	l.shell.Succeeds(l.t, "pegasus-shell -t "+table+" "+fmt.Sprintf(format, args...))
	l.awaitProgress()
}

func (l *txnLab) anyPrimary() string {
	names := l.primaries()
	return names[l.random.IntN(len(names))]
}

// crash keeps a server down until the clients are served without it.
func (l *txnLab) crash(victim string) {
	l.t.Helper()
	l.Must(l.Kill(victim))
	l.awaitProgress()
	l.Must(l.Start(victim))
	l.Settle()
}

var txnFaults = []struct {
	name  string
	apply func(l *txnLab, victim string)
}{
	{"killed", (*txnLab).crash},
	{"paused", func(l *txnLab, victim string) {
		l.Must(l.Pause(victim))
		l.awaitProgress()
		l.Must(l.Resume(victim))
	}},
	{"drained", func(l *txnLab, victim string) { l.restart(victim) }},
	{"killed and started at once", func(l *txnLab, victim string) {
		l.Must(l.Kill(victim))
		l.Must(l.Start(victim))
	}},
	// The second failover can bring back a decision that the first successor lacked.
	{"killed, then its successor", func(l *txnLab, victim string) {
		part := max(slices.Index(l.primaries(), victim), 0)
		l.Must(l.Kill(victim))
		successor := victim
		testenv.Eventually(l.t, "a new primary", func() bool {
			successor = l.primaries()[part]
			return successor != victim
		})
		l.Must(l.Kill(successor))
		l.Must(l.Start(victim, successor))
	}},
}

// Transactions stay atomic, strictly serializable and executed once while primaries fail.
// `make faults` raises the number of failovers.
func TestTransactionsThroughFailovers(t *testing.T) {
	failovers := 3
	if text := os.Getenv(envFailovers); text != "" {
		var err error
		failovers, err = strconv.Atoi(text)
		testenv.Must(t, err)
	}
	if !timed() {
		t.Parallel()
	}
	l := startTxnLab(t, txnSetup{})
	for i := range failovers {
		l.awaitLocalReads(table) // so the fault meets running read leases
		f, victim := txnFaults[i%len(txnFaults)], l.anyPrimary()
		t.Logf("%s: fault %d: %s is %s", time.Now().Format(clockFormat), i+1, victim, f.name)
		f.apply(l, victim)
		l.Settle()
		l.awaitProgress()
	}
	l.verify()
	l.shell.AwaitSuccess(t, "pegasus-shell health")
}

// Transactions stay whole through each operation that copies, moves or rewrites records.
func TestTransactionsThroughOperations(t *testing.T) {
	long(t)
	for _, s := range []struct {
		name  string
		setup txnSetup
		run   func(*txnLab)
	}{
		{"wipe", txnSetup{}, (*txnLab).wipe},
		{"move", txnSetup{spareServers: 1}, (*txnLab).move},
		{"split", txnSetup{}, (*txnLab).splitSlowly},
		{"kill_in_split", txnSetup{}, (*txnLab).killInSplit},
		{"merge", txnSetup{}, (*txnLab).merge},
		{"set_layout", txnSetup{bankOnly: true, noLayout: true}, (*txnLab).changeLayout},
		{"set_layout_spread", txnSetup{bankOnly: true}, (*txnLab).leaveSpread},
		{"bulk_load", txnSetup{}, (*txnLab).bulkLoad},
		{"compaction", txnSetup{}, (*txnLab).compact},
		{"export", txnSetup{}, (*txnLab).export},
		{"backup", txnSetup{}, (*txnLab).restoreBackups},
		{"restore_time", txnSetup{}, (*txnLab).restoreMoments},
		{"duplication", txnSetup{}, (*txnLab).switchOver},
	} {
		t.Run(s.name, func(t *testing.T) {
			l := startTxnLab(t, s.setup)
			s.run(l)
			if l.lists.final == nil { // restores have verified the table already
				l.verify()
			}
			l.shell.AwaitSuccess(t, "pegasus-shell check_replicas --wait "+table)
		})
	}
}

// wipe replaces the data of each server in turn, so that only copies are left.
func (l *txnLab) wipe() {
	for _, name := range l.Names(onebox.Replica) {
		l.Must(l.Kill(name))
		l.Must(l.WipeData(name))
		l.Must(l.Start(name))
		l.awaitProgress()
		l.Settle()
	}
}

func (l *txnLab) move() {
	l.finish(l.admin().Decommission(testcluster.Context(l.t), l.Named(l.busiest()).Address))
	l.crash(l.busiest())
}

func (l *txnLab) awaitSplit() {
	l.t.Helper()
	testenv.Eventually(l.t, "the end of the split", func() bool { return l.unsplit(table) == 0 })
	l.Settle()
}

// splitSlowly keeps a partition undivided for a time, so that transactions span partition counts.
func (l *txnLab) splitSlowly() {
	ctx, count := testcluster.Context(l.t), int32(splitPartitions)
	for ; ; count *= 2 { // a split may end before the pause
		l.Must(l.admin().Split(ctx, table, 2*count))
		if l.admin().ControlSplit(ctx, table, proto.SplitControlPause, count-1, 0) == nil {
			break
		}
		l.awaitSplit()
	}
	testenv.Eventually(l.t, "the other partitions to be split", func() bool { return l.unsplit(table) == 1 })
	l.work()
	l.command("restart_split %s", table)
	l.awaitSplit()
}

// work lets the clients run for some steps.
func (l *txnLab) work() {
	l.t.Helper()
	for range 3 {
		l.awaitProgress()
	}
}

func (l *txnLab) killInSplit() {
	part := 1 + l.random.IntN(splitPartitions/2)
	victim := l.primaries()[part]
	l.splitUpTo(table, part)
	l.Must(l.Kill(victim))
	l.t.Logf("%d partitions were undivided at the kill", l.unsplit(table))
	l.awaitProgress()
	l.Must(l.Start(victim))
	l.awaitSplit()
}

func (l *txnLab) merge() {
	for _, count := range []int{4, 2, 1} {
		l.command("merge %s --to %d --yes", table, count)
	}
}

func (l *txnLab) changeLayout() {
	for _, layout := range []string{"slots", "none", "single", "none"} {
		l.command("set_layout %s %s --yes", table, layout)
	}
}

// leaveSpread alternates between the layouts that the Redis application can use.
func (l *txnLab) leaveSpread() {
	for _, layout := range []string{"single", "spread", "single", "spread"} {
		l.command("set_layout %s %s --yes", table, layout)
	}
}

func (l *txnLab) bulkLoad() {
	const records = 20_000
	ctx := testcluster.Context(l.t)
	l.loadable(l.table, "loads/"+table, records)
	l.Must(l.admin().StartBulkLoad(ctx, &proto.StartBulkLoadRequest{
		AppName: table, FileProviderType: "local", RemoteRootPath: "loads",
	}))
	testenv.Eventually(l.t, "the end of the load", func() bool {
		status, err := l.admin().BulkLoadStatus(ctx, table)
		return err == nil && status.AppStatus == proto.BulkLoadSucceed
	})
	scanned, err := scanRecords(testcluster.Context(l.t), l.table)
	l.Must(err)
	for i := range records {
		if got := scanned[string(loadedKey(i))]; got != loadedValue(i) {
			l.t.Fatalf("%s is %q", loadedKey(i), got)
		}
	}
}

// compact has passes rewrite the busy records, with a rule that matches the internal ones too.
func (l *txnLab) compact() {
	l.command("set_app_envs default_ttl 86400")
	l.command("add_compaction_operation -o delete --hashkey-pattern transactions --yes")
	l.command("add_compaction_operation -o update-ttl -v 86400 --hashkey-pattern bank --yes")
	for range 3 {
		ctx := testcluster.Context(l.t)
		for part := range splitPartitions {
			l.Must(l.table.Set(ctx, []byte(keyIn("transactions", part, splitPartitions)), nil, []byte("doomed")))
		}
		l.shell.AwaitSuccess(l.t, "pegasus-shell start_manual_compact --bottommost "+table)
		testenv.Eventually(l.t, "the end of the compaction", func() bool {
			percent, err := l.admin().ManualCompactProgress(ctx, table)
			scanned, scanErr := scanRecords(ctx, l.table)
			return errors.Join(err, scanErr) == nil && percent == 100 &&
				!slices.Contains(slices.Collect(maps.Values(scanned)), "doomed")
		})
		l.crash(l.anyPrimary()) // its successors read the internal records
	}
}

func (l *txnLab) export() {
	for range 10 {
		file := filepath.Join(l.t.TempDir(), "records.jsonl")
		l.command("export %s", file)
		records := fixture.RecordsIn(l.t, file)
		if len(records) < len(fixture.BankKeys()) {
			l.t.Fatalf("the export has only %v", records)
		}
		for key := range records {
			hashKey, err := hex.DecodeString(strings.Split(key, "/")[0])
			if err != nil || engine.IsTransactionHashKey(hashKey) {
				l.t.Fatalf("the export has the record %s", key)
			}
		}
	}
}

// restore checks a restore into a partition count; 0 is that of the source.
func (l *txnLab) restore(source string, count int, s span) {
	l.t.Helper()
	name := fmt.Sprint("restored", l.lists.tick())
	line := fmt.Sprintf("pegasus-shell restore -a %s -n %s --wait %s", table, name, source)
	if count != 0 {
		line += fmt.Sprint(" --partition_count ", count)
	}
	l.t.Log(line)
	testenv.Eventually(l.t, "the archive to reach the moment", func() bool {
		out, err := l.shell.Try(l.t, line)
		if err != nil && !strings.Contains(out, "does not go that far") {
			l.t.Fatalf("%v: %s", err, out)
		}
		return err == nil
	})
	l.verifyCopy(l.openTable(name), s)
	l.Must(l.admin().DropTable(testcluster.Context(l.t), name, 1))
}

func (l *txnLab) restoreBackups() {
	spans := map[int64]span{}
	for range 4 {
		from := l.lists.tick()
		l.command("backup %s local --wait", table)
		backups, err := l.admin().Backups(testcluster.Context(l.t))
		l.Must(err)
		spans[backups[0].ID] = span{from, l.lists.tick()}
	}
	l.verify()
	for id, s := range spans {
		for _, count := range []int{0, 2, 3, 16} {
			l.restore(fmt.Sprint("-t ", id), count, s)
		}
	}
}

// restoreMoments restores moments before, during and after a split, and one during a failover.
func (l *txnLab) restoreMoments() {
	l.command("set_app_envs backup.archive local")
	// An automatic backup may be running.
	l.shell.AwaitSuccess(l.t, "pegasus-shell backup "+table+" local --wait")
	var restores []func()
	note := func(count int) {
		from, at, to := l.lists.tick(), time.Now(), l.lists.tick()
		restores = append(restores, func() {
			l.restore("--time "+at.Format(time.RFC3339Nano), count, span{from, to})
		})
	}
	for _, count := range []int{0, 0, 3} {
		l.awaitProgress()
		note(count)
	}
	l.splitUpTo(table, splitPartitions/2)
	note(0)
	note(4)
	l.awaitSplit()
	for _, count := range []int{0, 0, 5} {
		l.awaitProgress()
		note(count)
	}
	victim := l.busiest()
	l.Must(l.Kill(victim))
	note(0)
	l.Must(l.Start(victim))
	l.Settle()
	l.verify()
	for _, restore := range restores {
		restore()
	}
}

// switchOver continues the history in another cluster, once the duplication has no lag.
func (l *txnLab) switchOver() {
	fromPlain(l.t)
	other := start(l.t, onebox.Options{
		Metas: 1, Replicas: 1, SmallLog: true, Redis: true,
		Tables: []onebox.Table{{Name: "unused", Partitions: 1, Replicas: 1}}, // a Redis port needs one
	})
	l.command("add_cluster other 2 %s --own_id 1", other.Metas()[0])
	l.command("add_dup %s other -r 1 --wait", table)
	l.crash(l.anyPrimary())
	l.stop()

	// A report that confirms a later write is newer than the stop.
	ctx := testcluster.Context(l.t)
	feed, err := l.table.Changes(ctx, nil)
	l.Must(err)
	defer feed.Close()
	for part := range splitPartitions {
		l.Must(l.table.Set(ctx, []byte(keyIn("end", part, splitPartitions)), nil, nil))
	}
	ends := map[int32]proto.Decree{}
	for len(ends) < splitPartitions {
		change, err := feed.Next(ctx)
		l.Must(err)
		if strings.HasPrefix(string(change.HashKey), "end") {
			ends[int32(change.Partition)] = proto.Decree(change.Decree)
		}
	}
	testenv.Succeeds(l.t, "a lag of zero", func() error {
		list, err := l.admin().Duplications(ctx, table)
		for part := int32(0); err == nil && part < splitPartitions; part++ {
			if s := list[0].PartitionStates[part].More; s == nil || s.Lag != 0 || s.Confirmed < ends[part] {
				err = fmt.Errorf("partition %d reports %+v", part, s)
			}
		}
		return err
	})
	l.run(other)
}
