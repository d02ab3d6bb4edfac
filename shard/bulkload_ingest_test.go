package shard

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/format/backup"
	"pegasus/engine/format/bulkload"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// loadedCount is what the files of ingesting have under the key "n".
const loadedCount = 1_000_000

// ingesting is a group with a table of one partition, whose members are ready to load a file.
func ingesting(t *testing.T) (*group, *fixture.Loading) {
	root, folder := WithFolder(t)
	proxy := fixture.NewMetaProxy(t)
	// Another ballot would have records written.
	g := newGroup(t, []int{1, 2, 1}, folder, WithMetaProxy(proxy), patientTiming)
	proxy.SetMeta(g.meta)
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)

	records := map[string]string{string(fixture.RawKey("n", "s")): strconv.Itoa(loadedCount)}
	for i := range 100 {
		records[string(fixture.RawKey(fmt.Sprint("k", i), "s"))] = "loaded"
	}
	name := filepath.Join(t.TempDir(), "1.sst")
	w, err := rocks.NewSSTWriter(name)
	noError(t, err)
	for _, key := range slices.Sorted(maps.Keys(records)) {
		noError(t, w.Put([]byte(key), append(engine.AppendValueHeader(nil, 0, 0), records[key]...)))
	}
	noError(t, w.Close())
	store, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: root})
	noError(t, err)
	f, err := os.Open(name)
	noError(t, err)
	size, err := f.Seek(0, 2)
	noError(t, err)
	info, err := store.Write(t.Context(), bulkload.FileName("in", 0, "1.sst"), f, size)
	noError(t, errors.Join(err, f.Close()))
	noError(t, bulkload.WritePartition(t.Context(), store, "in", 0, []backup.File{{Name: "1.sst", Size: size, MD5: info.MD5}}))

	l := fixture.NewLoading(t, g.meta, 1, 1, "in")
	for _, node := range l.Members(part0) {
		if !l.Until(part0, node, proto.LoadFetch, proto.LoadReady).Ingests {
			t.Fatal("a member cannot ingest the file")
		}
	}
	l.Order.Since, l.Order.Whole = time.Now().UnixMicro(), g.meta.Config(part0).Ballot
	return g, l
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// write makes the primary load the partition, and reports whether it used ingestion.
func write(l *fixture.Loading, g *group) (ingested bool) {
	primary := g.primary(part0)
	l.Until(part0, primary.id, proto.LoadWrite, proto.LoadDone)
	return onPartition(primary.node, part0, func(p *partition) bool { return p.settled().(engine.Ingester).Ingested() == l.Order.Load })
}

func (g *group) holds(key, want string) {
	g.t.Helper()
	if got, err := g.client().get(1, 1, key); got != want || err != nil {
		g.t.Errorf("%s is %q, %v; want %q", key, got, err, want)
	}
}

// The files take effect at one moment: cached rows are gone, no increment counts on from what was
// there before, and doing it again undoes nothing.
func TestIngestion(t *testing.T) {
	t.Parallel()
	g, l := ingesting(t)
	c := g.client()
	noError(t, c.put(1, 1, "k1", "before"))
	g.holds("k1", "before")
	var adding sync.WaitGroup
	var stop atomic.Bool
	var before, after atomic.Int64
	for range 4 {
		conn := fixture.DialNode(t, g.primary(part0).opts.Listen)
		adding.Go(func() {
			for !stop.Load() {
				if conn.Number(conn.Call(proto.CodeIncr, part0, 0, fixture.IncrArgs("n", "s", 1))) > loadedCount {
					after.Add(1)
				} else {
					before.Add(1)
				}
			}
		})
	}
	defer func() { stop.Store(true); adding.Wait() }()
	testenv.Eventually(t, "increments before the load", func() bool { return before.Load() > 20 })
	if !write(l, g) {
		t.Error("records were written")
	}
	testenv.Eventually(t, "increments after the load", func() bool { return after.Load() > 20 })
	stop.Store(true)
	adding.Wait()
	g.holds("n", fmt.Sprint(loadedCount+after.Load()))
	g.holds("k1", "loaded")

	noError(t, c.put(1, 1, "k2", "after"))
	l.Everywhere(proto.LoadHold, proto.LoadHeld)
	write(l, g)
	g.holds("k2", "after")

	// Each member has it for itself, without the files.
	l.Everywhere(proto.LoadForget, proto.LoadGone)
	stopTogether(g.nodes...)
	for _, m := range g.nodes {
		if left, _ := filepath.Glob(filepath.Join(m.dir, "loading", "*")); len(left) > 0 {
			t.Errorf("left: %q", left)
		}
		m.opts.Timing = quickTiming() // a member may have been left alone while they stopped
		m.restart(1)
	}
	g.full(1, 1, 3)
	g.same(1, 1)
	g.holds("k99", "loaded")
}

// A server that joins later has no files, and the log has none of their records.
func TestLearningPastAnIngestion(t *testing.T) {
	t.Parallel()
	g, l := ingesting(t)
	if !write(l, g) {
		t.Fatal("records were written")
	}
	l.Everywhere(proto.LoadForget, proto.LoadGone)
	newcomer := g.add(1)
	g.secondary(part0).stop()
	testenv.Eventually(t, "the newcomer is a member", func() bool { return slices.Contains(g.meta.Config(part0).Secondaries, newcomer.id) })
	g.same(1, 1)
	if content, _ := newcomer.content(part0); len(content) != 101 {
		t.Errorf("it has %d records", len(content))
	}
}

func TestRecordsInPlaceOfAnIngestion(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*group, *fixture.Loading){
		"members have changed": func(_ *group, l *fixture.Loading) { l.Order.Whole-- },
		"somebody follows the changes": func(g *group, _ *fixture.Loading) {
			onPartition(g.primary(part0).node, part0, func(p *partition) bool {
				p.shared.Reads(1, p.replica.Committed(), p.shard.loop.Now())
				return true
			})
		},
		"clients have seen records": func(g *group, l *fixture.Loading) {
			l.Until(part0, g.secondary(part0).id, proto.LoadWrite, proto.LoadDone)
		},
	} {
		t.Run(name, func(t *testing.T) {
			g, l := ingesting(t)
			change(g, l)
			noError(t, g.client().put(1, 1, "k2", "since"))
			if write(l, g) {
				t.Error("the files were ingested")
			}
			g.holds("k1", "loaded")
			g.holds("k2", "since")
		})
	}
}
