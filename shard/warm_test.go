package shard

import (
	"fmt"
	"slices"
	"testing"
	"unsafe"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/nodetest/fixture"
)

const cacheLine = 64

// warm names a field of every cache line that requests need, whatever is put between them.
func TestWarmFields(t *testing.T) {
	t.Parallel()
	var p partition
	var lines []uintptr
	// These read all of their own.
	for at := range unsafe.Sizeof(p.committed) {
		lines = append(lines, (unsafe.Offsetof(p.committed)+at)/cacheLine)
	}
	for at := range unsafe.Sizeof(p.writes) {
		lines = append(lines, (unsafe.Offsetof(p.writes)+at)/cacheLine)
	}
	for _, field := range []uintptr{
		unsafe.Offsetof(p.caches), unsafe.Offsetof(p.life),
		unsafe.Offsetof(p.slowAfter), unsafe.Offsetof(p.hotReads),
		unsafe.Offsetof(p.hotWrites), unsafe.Offsetof(p.meter) + uintptr(meter.Get)*unsafe.Sizeof(p.meter[0]),
		unsafe.Offsetof(p.meter) + uintptr(meter.Put)*unsafe.Sizeof(p.meter[0]), unsafe.Offsetof(p.records), unsafe.Offsetof(p.records) + unsafe.Sizeof(p.records) - 1,
		unsafe.Offsetof(p.env) + unsafe.Offsetof(p.env.NowEpoch),
		unsafe.Offsetof(p.env) + unsafe.Offsetof(p.env.Limits) + unsafe.Offsetof(p.env.Limits.ScanMaxIter),
		unsafe.Offsetof(p.env) + unsafe.Offsetof(p.env.Version),
		unsafe.Offsetof(p.env) + unsafe.Offsetof(p.env.MaxMemory),
		unsafe.Offsetof(p.env) + unsafe.Offsetof(p.env.RedisEvents),
		unsafe.Offsetof(p.env) + unsafe.Offsetof(p.env.KeyCache),
		unsafe.Offsetof(p.settings) + unsafe.Offsetof(p.settings.DefaultTTL),
		unsafe.Offsetof(p.settings) + unsafe.Offsetof(p.settings.Rules),
	} {
		lines = append(lines, field/cacheLine)
	}
	end := (unsafe.Offsetof(p.settings) + unsafe.Offsetof(p.settings.Rules)) / cacheLine
	for line := range end + 1 {
		if !slices.Contains(lines, line) {
			t.Errorf("no field of line %d is named; named are %v", line, lines)
		}
	}
}

// A shard with so many partitions that it looks ahead serves each request as one with few: pipelined frames of many partitions, of
// few, of none that is here, and frames that come in pieces.
func TestManyPartitions(t *testing.T) {
	t.Parallel()
	const partitions = warmFrom
	c := newCluster(t, 1)
	c.Table(1, partitions, nil)
	cl := c.Dial()
	n := 5 * warmAhead
	for i := range n {
		key := fmt.Sprint("key ", i)
		g, h := fixture.PartOf(1, partitions, key)
		cl.Add(proto.CodePut, g, h, fixture.PutArgs(key, "s", key))
	}
	cl.Flush()
	for range n {
		if s := cl.Status(cl.Recv()); s != proto.StorageOK {
			t.Fatal(s)
		}
	}
	asked := map[int32]string{}
	for i := range n {
		key := fmt.Sprint("key ", i)
		g, h := fixture.PartOf(1, partitions, key)
		switch {
		case i%5 == 0:
			key = "missing"
		case i%7 == 0:
			g.App, key = 9, "no table"
		}
		asked[cl.Add(proto.CodeGet, g, h, fixture.KeyArgs(key, "s"))] = key
	}
	for len(cl.Out) > 0 { // in pieces that end within frames
		piece := cl.Out[:min(len(cl.Out), 3333)]
		if _, err := cl.Conn.Write(piece); err != nil {
			t.Fatal(err)
		}
		cl.Out = cl.Out[len(piece):]
	}
	for range n {
		r := cl.Recv()
		key, ok := asked[r.Seq]
		delete(asked, r.Seq)
		switch {
		case !ok:
			t.Fatalf("reply to %d, which was not asked or is answered", r.Seq)
		case key == "no table":
			if r.Code() != proto.ErrObjectNotFound {
				t.Errorf("%s: %s", key, r.Err)
			}
		default:
			if v, found := cl.Value(r); found != (key != "missing") || found && v != key {
				t.Errorf("%s: %q, %v", key, v, found)
			}
		}
	}
	c.Quiet()
}
