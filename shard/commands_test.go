package shard

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/admin"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

func TestRemoteCommands(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, func(o *Options) { o.ConfigText = "cluster_name = \"test\"\n"; o.TransferRate = 7 << 20 })
	c.Table(1, 2, map[string]string{"business.info": "x", "default_ttl": "0"})
	addr := c.Opts.Listen
	help := fixture.Remote(t, addr, "help")
	for name := range admin.Commands() {
		if !strings.Contains(help, "\n"+name+" - ") {
			t.Errorf("help does not name %s", name)
		}
		if one := fixture.Remote(t, addr, "help", name); !strings.HasPrefix(one, name+" - ") || strings.Count(one, "\n") != 2 {
			t.Errorf("help of %s: %q", name, one)
		}
	}
	ok := "{\n  \"error\": \"ok\"\n}"
	const never = `{"last_finish":"-","last_used_ms":"-","recent_enqueue_at":"-","recent_start_at":"-"}`
	const rate, deny = "nfs.max_copy_rate_megabytes_per_disk", "replica.deny-client"
	for _, tc := range []struct{ line, want string }{
		{"no-such-command a", "unknown command 'no-such-command'"},
		{"help none", "cannot find command 'none'"},
		{"flush-log", "Flush done."},
		{"config-dump", "cluster_name = \"test\"\n"},
		{rate, "{\n  \"error\": \"ok\",\n  \"" + rate + "\": \"7\"\n}"},
		{rate + " 50", ok},
		{rate, "{\n  \"error\": \"ok\",\n  \"" + rate + "\": \"50\"\n}"},
		{rate + " -1", "{\n  \"error\": \"ERR: invalid argument '-1', the value is not acceptable\"\n}"},
		{rate + " 1 2", "{\n  \"error\": \"ERR: invalid arguments '1 2', only one argument is acceptable\"\n}"},
		{rate + " DEFAULT", "{\n  \"error\": \"ok\",\n  \"" + rate + "\": 7\n}"},
		{deny, "{\n  \"error\": \"ok\",\n  \"" + deny + "\": \"false\"\n}"},
		{deny + " maybe", "{\n  \"error\": \"ERR: invalid arguments, 'maybe' is not a boolean\"\n}"},
		{"replica.query-app-envs 1.0,7 1.9", "1 processed, 1 not found\n    1.0@" + addr + "@P : business.info=x,default_ttl=0\n    1.9@" + addr + " : not found"},
		{"replica.trigger-checkpoint 7", "0 processed, 0 not found"},
		{"replica.query-compact 1", "2 processed, 0 not found\n    1.0@" + addr + "@P : " + never + "\n    1.1@" + addr + "@P : " + never},
		{"replica.query-compact x", "invalid arguments"},
		{"replica.query-progress x", "invalid arguments"},
		{"replica.kill_partition 1", "killed 0 partitions, left 2 of one member alone"},
		{"replica.kill_partition a", "invalid arguments: kill_partition [app_id [partition_index]]"},
	} {
		words := strings.Fields(tc.line)
		if got := fixture.Remote(t, addr, words[0], words[1:]...); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.line, got, tc.want)
		}
	}
	if got := c.Node.transferBudget.Stats().Rate; got != 7<<20 {
		t.Errorf("the rate of copies is %d", got)
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local).UnixMilli()
	onPartition(c.Node, proto.GPID{App: 1}, func(p *partition) bool {
		p.compact.Ended, p.compact.Took, p.compact.Enqueued, p.compact.Began = at, 77, at+1000, at+2000
		return true
	})
	want := `{"last_finish":"2026-01-02 03:04:05","last_used_ms":"77","recent_enqueue_at":"2026-01-02 03:04:06","recent_start_at":"2026-01-02 03:04:07"}`
	if got := fixture.Remote(t, addr, "replica.query-compact", "1.0"); !strings.HasSuffix(got, "@P : "+want) {
		t.Errorf("query-compact: %s", got)
	}
	var info map[string]string
	if err := json.Unmarshal([]byte(fixture.Remote(t, addr, "server-info")), &info); err != nil || info["version"] != Version || info["start_time"] == "" {
		t.Errorf("server-info: %v, %v", info, err)
	}

	cl := c.Dial()
	cl.Put(1, 2, "k", "", "v")
	if got := fixture.Remote(t, addr, deny, "true"); got != ok {
		t.Fatal(got)
	}
	g, h := fixture.PartOf(1, 2, "k")
	cl.Add(proto.CodeGet, g, h, fixture.KeyArgs("k", "")) // gets no answer
	if r := cl.Call(proto.CodeNegotiation, proto.GPID{}, 0, fixture.NoArgs); r.Seq != cl.Seq {
		t.Errorf("reply to %d", r.Seq)
	}
	c.Quiet()
	if got := fixture.Remote(t, addr, deny, "false"); got != ok {
		t.Fatal(got)
	}
	if v, found := cl.Get(1, 2, "k", ""); !found || v != "v" {
		t.Errorf("read %q", v)
	}
}

// A partition that is killed learns anew.
func TestKillPartition(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1, 1}, noFailover)
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	c := g.client()
	if err := c.put(1, 1, "k", "v"); err != nil {
		t.Fatal(err)
	}
	m := g.secondary(part0)
	if got := fixture.Remote(t, m.opts.Listen, "replica.kill_partition", "1", "0"); got != "killed 1 partitions, left 0 of one member alone" {
		t.Error(got)
	}
	// Its primary notices when it has something to send. Of an idle one the metas take care.
	if err := c.put(1, 1, "k", "w"); err != nil {
		t.Fatal(err)
	}
	defer g.explain(part0)
	testenv.Eventually(t, "it is moved aside", func() bool {
		aside, err := filepath.Glob(filepath.Join(m.dir, datadir.ReplicasDir, "*.err"))
		return err == nil && len(aside) == 1
	})
	g.full(1, 1, 3)
	g.same(1, 1)
}

// Checkpoints that are asked for are kept as the table says.
func TestKeptCheckpoints(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, map[string]string{"rocksdb.checkpoint.reserve_min_count": "1", "rocksdb.checkpoint.reserve_time_seconds": "0"})
	cl := c.Dial()
	dir := onPartition(c.Node, only, func(p *partition) datadir.Replica { return p.dir })
	kept := func() (names []string) {
		all, err := filepath.Glob(filepath.Join(dir.Path, "checkpoint.*"))
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	trigger := func() {
		t.Helper()
		want := "1 processed, 0 not found\n    1.0@" + c.Opts.Listen + "@P : triggered"
		if got := fixture.Remote(t, c.Opts.Listen, "replica.trigger-checkpoint", "1.0"); got != want {
			t.Fatalf("%q", got)
		}
		testenv.Eventually(t, "the checkpoint is made", func() bool {
			return onPartition(c.Node, only, func(p *partition) bool { return !p.checkpointing })
		})
	}
	for i := range 3 {
		cl.Put(1, 1, "k", "", fmt.Sprint(i))
		decree := onPartition(c.Node, only, func(p *partition) proto.Decree { return p.replica.Committed() })
		trigger()
		if names := kept(); len(names) != 1 || filepath.Base(names[0]) != fmt.Sprint("checkpoint.", decree) {
			t.Errorf("after decree %d: %q", decree, names)
		}
	}
	trigger() // of the same decree
	if names := kept(); len(names) != 1 {
		t.Errorf("%q", names)
	}
	c.Meta.SetEnvs(1, nil)
	testenv.Eventually(t, "the envs are gone", func() bool {
		return onPartition(c.Node, only, func(p *partition) bool { return p.settings.CheckpointMin == 0 })
	})
	for i := range 3 {
		cl.Put(1, 1, "k", "", fmt.Sprint(i))
		trigger()
	}
	names := kept()
	if len(names) != 4 {
		t.Fatalf("of young checkpoints %q are left", names)
	}
	later := c.Node.clock.Read()
	later.Micros += time.Hour.Microseconds()
	if err := dir.DropCheckpoints(defaultCheckpointMin, defaultCheckpointTime, later); err != nil || len(kept()) != 2 {
		t.Errorf("of old ones %q, %v", kept(), err)
	}
}
