package shard

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// tightLog has room for six segments, so that half of it is soon in use.
func tightLog(o *Options) {
	o.Log = mutlog.Options{
		Sync: mutlog.SyncOS, SegmentSize: 1 << 20, TotalSize: 6 << 20, MaxPending: 256 << 10, MaxRecord: 128 << 10,
		MaxPartitions: 64, Recycle: -1,
	}
	o.Store.WriteBufferBytes = 512 << 10
}

// flood writes so much to partition 1 of a table of two that the log would be full several times.
// Writes that are refused because the log has no room at the moment, or because a restarted primary
// takes a new ballot, are written again.
func flood(cl *fixture.Client, round int) {
	cl.T.Helper()
	value := strings.Repeat("v", 32<<10)
	for i, done := 0, 0; done < 300; i++ {
		key := fmt.Sprintf("flood%d-%d", round, i)
		if g, _ := fixture.PartOf(1, 2, key); g.Part != 1 {
			continue
		}
		done++
		testenv.Eventually(cl.T, "the neighbour takes writes", func() bool {
			g, hash := fixture.PartOf(1, 2, key)
			r := cl.Call(proto.CodePut, g, hash, fixture.PutArgs(key, "", value))
			switch r.Code() {
			case proto.ErrOK, proto.ErrDiskInsufficient, proto.ErrBusy, proto.ErrInvalidState:
			default:
				cl.T.Fatalf("put: %s", r.Err)
			}
			return r.Code() == proto.ErrOK
		})
	}
}

// keysOf are keys of a partition.
func keysOf(part int32, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if g, _ := fixture.PartOf(1, 2, fmt.Sprint("kept", i)); g.Part == part {
			keys = append(keys, fmt.Sprint("kept", i))
		}
	}
	return keys
}

// A failed replica of a group of one does not stop its neighbour: what the log holds of it moves into its directory. When it
// opens again nothing is missing, and the file is gone.
func TestSalvage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, tightLog)
	c.Table(1, 2, nil)
	part := proto.GPID{App: 1, Part: 0}
	keys := keysOf(0, 200)
	cl := c.Dial()
	for i, k := range keys {
		cl.Put(1, 2, k, "", fmt.Sprint("value", i))
	}
	file := onPartition(c.Node, part, func(p *partition) string {
		p.quarantine("by the test")
		return p.dir.Salvage()
	})
	flood(cl, 0)
	if _, err := os.Stat(file); err != nil {
		t.Fatal(err)
	}
	if onPartition(c.Node, part, func(p *partition) bool { return p.shard.log.Holds(part) }) {
		t.Error("the log holds it still")
	}
	for range 2 {
		c.Restart(1)
		c.Served(1, 2)
		cl = c.Dial()
		for i, k := range keys {
			if v, ok := cl.Get(1, 2, k, ""); !ok || v != fmt.Sprint("value", i) {
				t.Fatalf("%s is %q", k, v)
			}
		}
		if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("the file stays: %v", err)
		}
		cl.Put(1, 2, keys[0], "", "value0")
	}
}

// A damaged salvage file fails its replica, and only that.
func TestDamagedSalvage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, tightLog)
	c.Table(1, 2, nil)
	part := proto.GPID{App: 1, Part: 0}
	cl := c.Dial()
	for _, k := range keysOf(0, 50) {
		cl.Put(1, 2, k, "", "value")
	}
	file := onPartition(c.Node, part, func(p *partition) string {
		p.quarantine("by the test")
		return p.dir.Salvage()
	})
	flood(cl, 0)
	c.Stop()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, b[:len(b)/2], 0o644); err != nil {
		t.Fatal(err)
	}
	c.Opts = NodeOptions(t, c.Dir, 1, c.Opts.Metas...)
	tightLog(&c.Opts)
	c.Start()
	if why := onPartition(c.Node, part, func(p *partition) string { return p.life.Reason() }); !strings.Contains(why, datadir.SalvageFile) {
		t.Errorf("failure %q", why)
	}
	testenv.Eventually(t, "the neighbour serves", func() bool {
		return onPartition(c.Node, proto.GPID{App: 1, Part: 1}, func(p *partition) bool { return p != nil && p.mayRead(false) })
	})
}

// What the log holds of a replica without a directory may be all that there is of it: it is kept,
// and does not keep the neighbours from writing.
func TestOrphanIsKept(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, tightLog)
	c.Table(1, 2, nil)
	part := proto.GPID{App: 1, Part: 0}
	cl := c.Dial()
	for _, k := range keysOf(0, 50) {
		cl.Put(1, 2, k, "", "value")
	}
	dir := onPartition(c.Node, part, func(p *partition) string {
		p.quarantine("by the test")
		return p.dir.Path
	})
	c.Stop()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	c.Opts = NodeOptions(t, c.Dir, 1, c.Opts.Metas...)
	tightLog(&c.Opts)
	c.Start()
	kept := func() (is bool) {
		onShard(c.Node, 0, func(sh *Shard) { is = sh.log.Holds(part) })
		_, err := os.Stat(c.Node.disks.StandIn(part).Salvage())
		return is || err == nil
	}
	if !kept() {
		t.Error("it is lost at the start")
	}
	flood(c.Dial(), 0)
	if !kept() {
		t.Error("it is lost when the log is full")
	}
}
