package shard

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/netcore/disk"
	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// occupy blocks the workers of a lane until release is called or the test ends.
func occupy(t *testing.T, l *lane.Lane, workers int) (release func()) {
	t.Helper()
	released := make(chan struct{})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	var blocked sync.WaitGroup
	for range workers {
		blocked.Add(1)
		if err := l.Submit(func() { blocked.Done(); <-released }); err != nil {
			t.Fatal(err)
		}
	}
	blocked.Wait()
	return release
}

// proposeUntil repeats a proposal for part0, as a meta server does, until the replica on the given
// node has adopted a later ballot.
func proposeUntil(g *group, adopter *groupNode, change proto.ConfigType, about *groupNode) {
	g.t.Helper()
	config := g.meta.Config(part0)
	testenv.Eventually(g.t, "a new ballot", func() bool {
		g.meta.With(func() {
			g.meta.Group.Frozen = true
			g.meta.Group.Sessions[config.Primary].Send(proto.PeerProposal, &proto.Proposal{
				App: g.meta.Apps[1], Config: config, Type: change, Node: about.id, Settings: g.meta.Group.Settings[1],
			})
		})
		return onPartition(adopter.node, part0, func(p *partition) bool { return p.replica.Ballot() > config.Ballot })
	})
}

func fullScanArgs(b []byte) []byte {
	return (&proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, BatchSize: 1}).AppendArgs(b)
}

func nextBatchArgs(handle int64) func([]byte) []byte {
	return func(b []byte) []byte { return proto.AppendScanArgs(b, handle) }
}

func TestHandOverDoesNotWaitForBackgroundJobs(t *testing.T) {
	t.Parallel()
	g, _ := ledByFirst(t, 1, 1)
	for _, m := range g.nodes {
		occupy(t, m.node.background, backgroundWorkers)
	}
	g.leadBy(g.nodes[1])
	fixture.DialNode(t, g.nodes[1].opts.Listen).Put(1, 1, "h", "s", "v")
}

// The second node is slow to adopt the new ballot, as a remaining secondary or as the new primary.
func TestScanWaitsForAChangeOfTheGroup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change proto.ConfigType
		node   int
		want   proto.StorageStatus
	}{
		"a secondary leaves": {proto.CTRemove, 2, proto.StorageOK},
		"the primary moves":  {proto.CTUpgradeToPrimary, 1, proto.StorageNotFound}, // the client reopens the scan
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, first := ledByFirst(t, 1, 1, 1)
			cl := fixture.DialNode(t, first.opts.Listen)
			cl.Put(1, 1, "h", "1", "v")
			cl.Put(1, 1, "h", "2", "v")
			next := nextBatchArgs(cl.Batch(cl.Call(proto.CodeGetScanner, part0, 0, fullScanArgs)).Context)
			release := occupy(t, g.nodes[1].node.recording, recordingWorkers)
			if c.change == proto.CTRemove { // a secondary confirms the same primary without a disk write
				release = g.nodes[1].freeze()
				defer release()
			}
			proposeUntil(g, first, c.change, g.nodes[c.node])

			// A scan waits for half of its client's timeout.
			const timeout = 400 * time.Millisecond
			began := time.Now()
			cl.Seq++
			frame, mark := proto.AppendRequest(nil, proto.CodeGetScanner, part0, cl.Seq, int32(timeout.Milliseconds()), 0)
			cl.Out = proto.FinishRequest(fullScanArgs(frame), mark)
			cl.Flush()
			if r := cl.Recv(); r.Code() != proto.ErrInvalidState || time.Since(began) < timeout/4 {
				t.Fatalf("%v after %v, want a rejection after %v", r.Code(), time.Since(began), timeout/2)
			}

			scan := cl.Add(proto.CodeScan, part0, 0, next)
			// The former primary relays the second get, so its rejection follows the scan's arrival.
			var r proto.Reply
			for i := 0; i < 2 && r.Seq != scan; i++ {
				cl.Add(proto.CodeGet, part0, proto.KeyHash([]byte("h")), fixture.KeyArgs("h", "1"))
				cl.Flush()
				r = cl.Recv()
			}
			for release(); r.Seq != scan; {
				r = cl.Recv()
			}
			var batch proto.ScanResponse
			if err := batch.DecodeResult(r.Body); r.Code() != proto.ErrOK || err != nil || batch.Error != c.want {
				t.Errorf("%v with status %v, want %v; %v", r.Code(), batch.Error, c.want, err)
			}
		})
	}
}

func TestFirstBatchIsRelayedAfterAHandOver(t *testing.T) {
	t.Parallel()
	g, first := ledByFirst(t, 1, 1)
	cl := fixture.DialNode(t, first.opts.Listen)
	cl.Put(1, 1, "h", "s", "v")
	_, long := first.node.shards[0].reads.Lanes()
	release := occupy(t, long, first.opts.Limits.ReadWorkers)
	cl.Add(proto.CodeGetScanner, part0, 0, fullScanArgs)
	cl.Flush()
	testenv.Eventually(t, "the scan to reach the lane", func() bool { return long.Stats().Depth > 0 })
	g.leadBy(g.nodes[1])
	release()
	if keys := scannedKeys(cl.Batch(cl.Recv())); len(keys) != 1 {
		t.Errorf("the batch has the keys %q", keys)
	}
}

// A client reopens a scan behind the last record of its last batch. After a batch without records
// it would start over, so then the scan must fail instead.
func TestDiscardedBatchRepeatsNoRecord(t *testing.T) {
	t.Parallel()
	for countOnly, want := range map[proto.OptBool]proto.ErrCode{proto.BoolFalse: proto.ErrOK, proto.BoolTrue: proto.ErrInvalidState} {
		s := newSolo(t, disk.NewMem(1), "/log")
		p := s.open(solo1, newColdStore(always, false))
		for i := range 10 {
			s.put(seqName(i), "v")
		}
		s.finish()
		open := proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, BatchSize: 3, OnlyReturnCount: countOnly}
		var seq int32
		s.turn(func() { seq = s.request(proto.CodeGetScanner, solo1, open.AppendArgs) })
		s.finish()
		var batch proto.ScanResponse
		if err := batch.DecodeResult(s.replies[seq].Body); err != nil {
			t.Fatal(err)
		}
		s.turn(func() {
			seq = s.request(proto.CodeScan, solo1, nextBatchArgs(batch.Context))
			p.assigned.Restore(2)
			p.assigned.Assign(consensus.Config{Ballot: 2, Primary: proto.NodeID{9}})
			p.assigned.adopt()
		})
		s.finish()
		s.want(seq, want)
		if want == proto.ErrOK && (batch.DecodeResult(s.replies[seq].Body) != nil || batch.Error != proto.StorageNotFound || batch.KVs.N != 0) {
			t.Errorf("a former primary answers %+v", batch)
		}
	}
}

func TestScanContexts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, func(o *Options) { o.Limits.MaxScanners = 3 })
	c.Table(1, 1, nil)
	cl := c.Dial()
	g, h := fixture.PartOf(1, 1, "h")
	for i := range 20 {
		cl.Put(1, 1, "h", fmt.Sprint(i), "v")
	}
	open := func() int64 {
		req := proto.GetScannerRequest{Start: fixture.RawKey("h", ""), Stop: engine.AppendNextHashKey(nil, []byte("h")), StartInclusive: true, BatchSize: 3}
		return cl.Batch(cl.Call(proto.CodeGetScanner, g, h, req.AppendArgs)).Context
	}
	known := func(handle int64) bool {
		r := cl.Call(proto.CodeScan, g, h, func(b []byte) []byte { return proto.AppendScanArgs(b, handle) })
		var m proto.ScanResponse
		if err := m.DecodeResult(r.Body); err != nil {
			t.Fatal(err)
		}
		return m.Error == proto.StorageOK
	}
	parked := func() int {
		return onPartition(c.Node, g, func(p *partition) int { return p.scanners.Len() })
	}
	handles := []int64{open(), open(), open(), open()}
	if parked() != 3 || known(handles[0]) || !known(handles[3]) {
		t.Fatalf("%d parked, handles %v; the oldest must go when the table is full", parked(), handles)
	}
	if known(handles[3]) {
		t.Fatal("a handle may be used once")
	}
	cl.Add(proto.CodeClearScanner, g, h, func(b []byte) []byte { return proto.AppendClearScannerArgs(b, handles[1]) })
	if known(handles[1]) {
		t.Fatal("cleared scanner is known")
	}
	if parked() == 0 {
		t.Fatal("nothing waits to expire")
	}
	last := onPartition(c.Node, g, func(p *partition) int64 { // its time is over at once
		scanner := p.scanners.Take(handles[2])
		p.scanners.CloseAll()
		return p.scanners.Put(scanner, p.shard.loop.Now(), 1)
	})
	testenv.Eventually(t, "scanners expire", func() bool { return parked() == 0 })
	if known(last) {
		t.Fatal("expired scanner is known")
	}
	open()
	c.Meta.SetStatus(1, proto.AppDropped)
	testenv.Eventually(t, "the replica closes", func() bool {
		return onPartition(c.Node, g, func(p *partition) bool { return p == nil })
	})
	if r := cl.Call(proto.CodeGet, g, h, fixture.KeyArgs("h", "1")); r.Code() != proto.ErrObjectNotFound {
		t.Fatalf("dropped table: %v", r.Code())
	}
	c.Meta.SetStatus(1, proto.AppAvailable)
	c.Served(1, 1)
	if v, ok := cl.Get(1, 1, "h", "1"); !ok || v != "v" {
		t.Fatal("recalled table lost a record")
	}
	c.Quiet()
}
