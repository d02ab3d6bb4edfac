package faults

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/encryption"
	"pegasus/netcore/testenv"
)

// onePartition starts a cluster whose table has one partition, with a replica on every server, and
// the records a0 to a29, b0 to b29 and c0 to c29 in its log.
func onePartition(t *testing.T, o onebox.Options) *world {
	t.Helper()
	o.Metas, o.SmallLog, o.Tables = 1, true, []onebox.Table{{Name: table, Partitions: 1, Replicas: o.Replicas}}
	w := start(t, o)
	w.Settle()
	for _, prefix := range []string{"a", "b", "c"} {
		w.fill(prefix)
	}
	return w
}

func (w *world) dumpLog(name, dir string) string {
	w.t.Helper()
	out, err := exec.Command(filepath.Join(onebox.Daemons(w.t), "pegasus-replica"), "mlog_dump", "--detailed", "--input="+dir,
		"--config="+w.Named(name).Config()).CombinedOutput()
	if err != nil {
		w.t.Logf("mlog_dump of %s: %v", dir, err)
	}
	return string(out)
}

// damageLog flips a byte of the mutation that wrote a key, in a log that may be encrypted.
func (w *world) damageLog(name, key string) {
	w.t.Helper()
	dirs, err := filepath.Glob(filepath.Join(w.dataOf(name), "slog", "*"))
	w.Must(err)
	entry := regexp.MustCompile(`(?m)^([0-9a-f]{16}) @(\d+) +mutation .*\n +set "` + key + `"`)
	for _, dir := range dirs {
		found := entry.FindStringSubmatch(w.dumpLog(name, dir))
		if found == nil {
			continue
		}
		file := filepath.Join(dir, found[1]+".log")
		data, err := os.ReadFile(file)
		w.Must(err)
		at, err := strconv.Atoi(found[2])
		w.Must(err)
		if !bytes.HasPrefix(data, []byte("PegasLog")) {
			at += encryption.HeaderLen
		}
		data[at+100] ^= 0xff
		w.Must(os.WriteFile(file, data, 0o600))
		return
	}
	w.t.Fatalf("no log of %s has %s", name, key)
}

// lacks checks that a record is gone.
func (w *world) lacks(key string) {
	w.t.Helper()
	handle, err := w.client.OpenTable(testcluster.Context(w.t), table)
	w.Must(err)
	if got, err := handle.Get(testcluster.Context(w.t), []byte(key), nil); got != nil || err != nil {
		w.t.Errorf("%s is %q, %v", key, got, err)
	}
}

// keptCopy waits for a server's copy of its damaged log, and checks that it has the last write.
func (w *world) keptCopy(name string) {
	w.t.Helper()
	var dirs []string
	testenv.Eventually(w.t, name+" has kept a copy of its log", func() bool {
		dirs, _ = filepath.Glob(filepath.Join(w.dataOf(name), "reps", "*.damaged-log"))
		return len(dirs) == 1
	})
	if out := w.dumpLog(name, dirs[0]); !strings.Contains(out, `set "c29"`) || !strings.Contains(out, "1 damaged ranges") {
		w.t.Errorf("the copy on %s:\n%s", name, out)
	}
}

// replicasAgree checks that all members have the same records, without a repair.
func (w *world) replicasAgree() {
	w.t.Helper()
	w.Settle()
	if out := w.Shell().Succeeds(w.t, "pegasus-shell check_replicas --wait "+table, "the replicas agree"); strings.Contains(out, "rebuilt") {
		w.t.Errorf("the replicas differed:\n%s", out)
	}
}

func TestLastResortRevivesTheOnlyCopy(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := onePartition(t, onebox.Options{Replicas: 1, Encrypted: true})
	handle, err := w.client.OpenTable(testcluster.Context(t), table)
	w.Must(err)
	feed, err := handle.Changes(testcluster.Context(t), nil)
	w.Must(err)
	amongLost := feed.Token()
	w.Must(feed.Close())
	name, sh := w.outage()[0], w.Shell()
	w.damageLog(name, "b0")
	w.Must(w.Start(name))
	sh.AwaitFailure(t, "pegasus-shell health", "partition_dead", "ddd_diagnose", "is damaged", "the last resort keeps decrees up to")
	sh.Succeeds(t, "pegasus-shell ddd_diagnose", w.Named(name).Address, filepath.Join(w.dataOf(name), "slog"), "written until")
	sh.Fails(t, "pegasus-shell ddd_diagnose -d </dev/null", "pass --yes")
	sh.Fails(t, "pegasus-shell health", "partition_dead")

	sh.Succeeds(t, "pegasus-shell ddd_diagnose -d --yes", "and loses decrees", ".damaged-log", "can tear transactions")
	sh.AwaitSuccess(t, "pegasus-shell health")
	w.has("a")
	w.lacks("b0")
	w.lacks("c29")
	w.keptCopy(name)
	for server, text := range map[string]string{name: "last resort: ", "meta1": "from a damaged log: it keeps decrees up to"} {
		testenv.Eventually(t, server+" has logged the loss", func() bool { // a meta server logs every event
			log, err := os.ReadFile(w.Named(server).Log())
			return err == nil && bytes.Contains(log, []byte(text))
		})
	}

	w.fill("d")
	if feed, err = handle.Changes(testcluster.Context(t), amongLost); err == nil {
		_, err = feed.Next(testcluster.Context(t))
		w.Must(feed.Close())
	}
	if !errors.Is(err, clientlib.ErrChangesLost) {
		t.Errorf("a feed that has read lost writes: %v", err)
	}
	w.Must(w.Start(w.outage()...))
	w.has("a")
	w.has("d")
	w.lacks("c29")
}

func TestLastResortChoosesTheMemberWithTheMostData(t *testing.T) {
	long(t)
	t.Parallel()
	testcluster.ShortLeases(t)
	w := onePartition(t, onebox.Options{Replicas: 3, ReplicaExtra: longGrace})
	all, sh := w.outage(), w.Shell()
	w.shortenGrace()
	for i, key := range []string{"a5", "c0", "b5"} {
		w.damageLog(all[i], key)
	}
	w.Must(w.Start(all...))
	testenv.Succeeds(t, "all members report their damage", func() error {
		if out, _ := sh.Try(t, "pegasus-shell ddd_diagnose | grep -c written"); strings.TrimSpace(out) != "6" {
			return fmt.Errorf("%s rows", out)
		}
		return nil
	})
	sh.Succeeds(t, "pegasus-shell ddd_diagnose -d --yes", "proposed "+w.Named(all[1]).Address)
	w.Settle()
	w.has("a")
	w.has("b")
	w.lacks("c0")
	w.fill("d")
	for _, name := range all {
		w.keptCopy(name)
	}
	w.replicasAgree()
}

func TestMembersThatReturnAfterTheLastResortAreQuarantined(t *testing.T) {
	long(t)
	t.Parallel()
	testcluster.ShortLeases(t)
	// By default the metas revive nothing while most servers are down.
	w := onePartition(t, onebox.Options{
		Replicas: 3, MetaExtra: "[cluster]\nlive_percentage = 0\nmin_live_nodes = 1", ReplicaExtra: longGrace,
	})
	all, sh := w.outage(), w.Shell()
	w.shortenGrace()
	w.damageLog(all[0], "b0")
	w.Must(w.Start(all[0]))
	sh.AwaitSuccess(t, "pegasus-shell ddd_diagnose -d --yes", "proposed", w.Named(all[1]).Address+" is down and may have the lost writes")
	w.has("a")
	for _, name := range all[1:] {
		w.Must(w.Start(name))
		testenv.Eventually(t, name+" has quarantined its replica", func() bool { return len(w.quarantined(name)) == 1 })
		w.fill("d")
	}
	w.Settle()
	w.lacks("c29")
	w.replicasAgree()
}

// The other cluster has confirmed more decrees than the partition keeps and then writes.
func TestDuplicationContinuesAfterTheLastResort(t *testing.T) {
	long(t)
	t.Parallel()
	testcluster.ShortLeases(t)
	if secured() {
		t.Skip("the two clusters would need credentials for each other")
	}
	w := onePartition(t, onebox.Options{Replicas: 1})
	other, sh := start(t, onebox.Options{Metas: 1, Replicas: 1, SmallLog: true, NoTables: true}), w.Shell()
	sh.Succeeds(t, "pegasus-shell add_cluster other 2 "+other.Metas()[0]+" --own_id 1 && pegasus-shell add_dup "+table+" other --wait")
	name := w.outage()[0]
	w.damageLog(name, "b0")
	w.Must(w.Start(name))
	sh.AwaitSuccess(t, "pegasus-shell ddd_diagnose -d --yes", "proposed")
	w.fill("d")
	other.Shell().AwaitSuccess(t, "pegasus-shell -t "+table+" get d29 ''", `"d29"`)
	other.has("d")
	other.has("c")
}
