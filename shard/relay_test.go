package shard

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/nodetest/fixture"
)

// leadBy hands a partition of table 1 over to a member.
func (g *group) leadBy(to *groupNode) {
	g.t.Helper()
	from := g.primary(part0)
	testenv.Eventually(g.t, "the other one leads, and the former one knows it", func() bool {
		// Like a real meta server, repeat the proposal: a hand-over that takes long is abandoned.
		g.meta.With(func() {
			if config := g.meta.Parts[part0]; config.Primary == from.id {
				g.meta.Group.Sessions[from.id].Send(proto.PeerProposal, &proto.Proposal{
					App: g.meta.Apps[1], Config: config, Type: proto.CTUpgradeToPrimary, Node: to.id,
					Settings: g.meta.Group.Settings[1],
				})
			}
		})
		return g.primary(part0) == to && onPartition(to.node, part0, func(p *partition) bool { return p.mayRead(false) }) &&
			onPartition(from.node, part0, func(p *partition) bool { return p.status() == proto.PSSecondary && p.replica.Primary() == to.id })
	})
}

// ledByFirst starts a group of nodes with the given numbers of loops. The first node leads the only
// partition of table 1.
func ledByFirst(t *testing.T, loops ...int) (*group, *groupNode) {
	t.Helper()
	g := newGroup(t, loops, patientTiming)
	g.meta.GroupTable(1, 1, int32(len(loops)))
	g.full(1, 1, len(loops))
	if g.primary(part0) != g.nodes[0] {
		g.leadBy(g.nodes[0])
	}
	return g, g.nodes[0]
}

// TestFormerPrimary: a client of a former primary gets one rejection and is then served through the
// relay. Its scans are not rejected, and continue when it reopens them. A client that never used
// the node as a primary is rejected.
func TestFormerPrimary(t *testing.T) {
	t.Parallel()
	g, first := ledByFirst(t, 2, 2, 1)
	var clients []*fixture.Client // of both loops of the node
	for i := range 2 {
		cl := fixture.DialNode(t, fmt.Sprintf("127.0.0.1:%d", first.opts.ShardPort+i))
		cl.Put(1, 1, "h", fmt.Sprint(i), "v")
		clients = append(clients, cl)
	}
	for i := range 20 {
		clients[0].Put(1, 1, fmt.Sprintf("h%d", i%7), fmt.Sprint(i), "v")
	}
	open := proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, StartInclusive: true, BatchSize: 5}
	opened := clients[0].Batch(clients[0].Call(proto.CodeGetScanner, part0, 0, open.AppendArgs))

	g.leadBy(g.nodes[1])
	hash := proto.KeyHash([]byte("h"))
	for i, cl := range clients {
		get := func() proto.ErrCode {
			r := cl.Call(proto.CodeGet, part0, hash, fixture.KeyArgs("h", fmt.Sprint(i)))
			return r.Code()
		}
		if code := get(); code != proto.ErrInvalidState {
			t.Errorf("client %d was answered %v: it has to learn that another node leads", i, code)
		}
		if code := get(); code != proto.ErrOK {
			t.Errorf("client %d was refused a second time: %v", i, code)
		}
		// After a stall of the machine, a write is rejected because it may have waited.
		testenv.Eventually(t, "a write is passed on", func() bool {
			r := cl.Call(proto.CodePut, part0, hash, fixture.PutArgs("h", fmt.Sprint(i), "new"))
			return r.Code() == proto.ErrOK
		})
		if v, _ := cl.Get(1, 1, "h", fmt.Sprint(i)); v != "new" {
			t.Errorf("client %d reads %q", i, v)
		}
	}
	stranger := fixture.DialNode(t, first.opts.Listen)
	for range 3 {
		if r := stranger.Call(proto.CodeGet, part0, hash, fixture.KeyArgs("h", "0")); r.Code() != proto.ErrInvalidState {
			t.Errorf("who never was a client of the primary is answered %s", r.Err)
		}
	}

	// Continue as Apache Pegasus clients do.
	cl := clients[0]
	var lost proto.ScanResponse
	r := cl.Call(proto.CodeScan, part0, 0, func(b []byte) []byte { return proto.AppendScanArgs(b, opened.Context) })
	if err := lost.DecodeResult(r.Body); r.Code() != proto.ErrOK || err != nil || lost.Error != proto.StorageNotFound {
		t.Fatalf("%v, %v, %v: the client must be told that its context is gone", r.Code(), err, lost.Error)
	}
	seen := scannedKeys(opened)
	open.Start, open.StartInclusive = []byte(seen[len(seen)-1]), false
	for batch := cl.Batch(cl.Call(proto.CodeGetScanner, part0, 0, open.AppendArgs)); ; {
		seen = append(seen, scannedKeys(batch)...)
		if batch.Context < 0 {
			break
		}
		batch = cl.Batch(cl.Call(proto.CodeScan, part0, 0, func(b []byte) []byte { return proto.AppendScanArgs(b, batch.Context) }))
	}
	if !slices.IsSorted(seen) || len(slices.Compact(seen)) != 22 {
		t.Errorf("the scan saw %d records: %q", len(seen), seen)
	}
}

// TestWritesAfterStandstill: a write that waited in the socket of a paused former primary may have
// timed out at its client, and must not undo that client's later writes.
func TestWritesAfterStandstill(t *testing.T) {
	t.Parallel()
	g, first := ledByFirst(t, 1, 1, 1)
	cl := fixture.DialNode(t, first.opts.Listen)
	cl.Put(1, 1, "h", "s", "before")
	g.leadBy(g.nodes[1])
	hash := proto.KeyHash([]byte("h"))
	put := func(value string) proto.ErrCode {
		r := cl.Call(proto.CodePut, part0, hash, fixture.PutArgs("h", "s", value))
		return r.Code()
	}
	testenv.Eventually(t, "writes are passed on", func() bool { return put("passed on") == proto.ErrOK })

	if code := putDuringStall(first.node, cl, hash, "h", "old"); code != proto.ErrInvalidState {
		t.Errorf("a write that had waited was answered %v", code)
	}
	if v, _ := cl.Get(1, 1, "h", "s"); v != "passed on" {
		t.Errorf("the record is %q", v)
	}
	testenv.Eventually(t, "writes are passed on again", func() bool { return put("new") == proto.ErrOK })
}

// putDuringStall sends a put to partition 0 while its event loop is stalled.
func putDuringStall(n *Node, cl *fixture.Client, hash uint64, key, value string) proto.ErrCode {
	onPartition(n, part0, func(*partition) bool {
		cl.Add(proto.CodePut, part0, hash, fixture.PutArgs(key, "s", value))
		cl.Flush()
		<-time.After(2 * standstill)
		return true
	})
	r := cl.Recv()
	return r.Code()
}

// keyIn returns a hash key of one of the two partitions of table 1.
func keyIn(partition int32) string {
	for i := 0; ; i++ {
		key := fmt.Sprint("k", i)
		if g, _ := fixture.PartOf(1, 2, key); g.Part == partition {
			return key
		}
	}
}

// After a split, a client without a hash survives neither ERR_PARENT_PARTITION_MISUSED nor a
// routing refresh, so a stall must cause neither.
func TestStalledParentServesHashlessClients(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 2, map[string]string{"replica.split.validate_partition_hash": "true"})
	cl, key := c.Dial(), keyIn(1)
	if code := putDuringStall(c.Node, cl, 0, key, "hashless"); code != proto.ErrOK {
		t.Errorf("a write without a hash was answered %v", code)
	}
	for range 2 { // the first one is rejected even without a stall
		if code := putDuringStall(c.Node, cl, proto.KeyHash([]byte(key)), key, "stale"); code != proto.ErrParentPartitionMisused {
			t.Errorf("a write with a hash was answered %v", code)
		}
	}
	if v, _ := cl.Get(1, 2, key, "s"); v != "hashless" {
		t.Errorf("the child has %q", v)
	}
}

func TestStalledFormerParentAnswersBusy(t *testing.T) {
	t.Parallel()
	g, first := ledByFirst(t, 1, 1)
	cl := fixture.DialNode(t, first.opts.Listen)
	cl.Put(1, 1, keyIn(0), "s", "before")
	g.leadBy(g.nodes[1])
	onPartition(first.node, part0, func(p *partition) bool {
		p.learnPartitions(&proto.PartitionConfig{GPID: part0, Partitions: 2, SplitAt: 1})
		return true
	})
	for half := range int32(2) {
		if code := putDuringStall(first.node, cl, 0, keyIn(half), "stale"); code != proto.ErrBusy {
			t.Errorf("a write for partition %d was answered %v", half, code)
		}
	}
}

// A client of the primary from before a split does not know the child partition. Its requests are
// relayed even if this server has never led the child.
func TestClientsOfASplitPartition(t *testing.T) {
	t.Parallel()
	g, first := ledByFirst(t, 1, 1)
	second := g.nodes[1]
	g.leadBy(second)
	cl := fixture.DialNode(t, second.opts.Listen)
	cl.Put(1, 1, "h", "s", "v")
	g.leadBy(first)
	get := func() proto.ErrCode {
		r := cl.Call(proto.CodeGet, part0, proto.KeyHash([]byte("h")), fixture.KeyArgs("h", "s"))
		return r.Code()
	}
	was := func(splitAt proto.Decree) { // and second has never led it
		onPartition(second.node, part0, func(p *partition) bool {
			p.reigns, p.splitAt = 0, splitAt
			p.shard.relays = p.shard.newRelays()
			p.shard.relays.Start(p.shard.loop)
			return true
		})
	}
	was(0)
	if a, b := get(), get(); a != proto.ErrInvalidState || b != proto.ErrInvalidState {
		t.Errorf("of a partition that was not split: %v, %v", a, b)
	}
	was(1)
	if a, b := get(), get(); a != proto.ErrInvalidState || b != proto.ErrOK {
		t.Errorf("of a new half: %v, %v", a, b)
	}
}

func scannedKeys(r proto.ScanResponse) (keys []string) {
	list := r.KVs.Reader()
	for range r.KVs.N {
		keys = append(keys, string(list.KeyValue().Key))
	}
	return keys
}

// A server that relays a request names its user, and the primary authorizes it.
func TestRelayedForAUser(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{2, 1}, patientTiming, Guarded(t, access.Required))
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	first, second := g.nodes[0], g.nodes[1]
	if g.primary(part0) != first {
		g.leadBy(first)
	}
	book := fixture.ACLSnapshot(t, 5)
	for i := range book.Grants {
		book.Grants[i].On = "*"
	}
	lax := *book
	lax.Grants = []access.Grant{{To: access.Everyone, On: "*", Rights: proto.RightRead | proto.RightWrite}}
	first.opts.Login.Install(&lax)
	second.opts.Login.Install(book)
	enter := func(name string) *fixture.Client {
		t.Helper()
		cl := fixture.DialNode(t, first.opts.Listen)
		if err := cl.LogIn(name, name); err != nil {
			t.Fatal(err)
		}
		if code := cl.Code(proto.CodePut, fixture.PutArgs("h", name, "v")); code != proto.ErrOK {
			t.Fatalf("%s at the primary: %v", name, code)
		}
		return cl
	}
	reader, writer := enter("reader"), enter("writer")
	g.leadBy(second)
	testenv.Eventually(t, "a write is passed on", func() bool { return writer.Code(proto.CodePut, fixture.PutArgs("h", "s", "v")) == proto.ErrOK })
	testenv.Eventually(t, "a read is passed on", func() bool { return reader.Code(proto.CodeGet, fixture.KeyArgs("h", "s")) == proto.ErrOK })
	var code proto.ErrCode
	testenv.Eventually(t, "the write is not rejected for a stall", func() bool {
		code = reader.Code(proto.CodePut, fixture.PutArgs("h", "s", "v"))
		return code != proto.ErrInvalidState
	})
	if code != proto.ErrACLDeny {
		t.Errorf("a write of a reader that was passed on: %v", code)
	}
}

func TestOnlyServersAreExemptAsRelays(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, Guarded(t, access.Required))
	cl, sh := c.Dial(), c.Node.shards[0]
	frame, mark := proto.AppendRequest(nil, proto.CodeGet, part0, 1, 10_000, 0)
	cl.Out = proto.FinishRelayed(fixture.KeyArgs("h", "s")(frame), mark, "")
	cl.Flush()
	cl.Recv()
	relays := make(chan bool, 1)
	sh.call(func() {
		found := false
		sh.loop.EachSession(func(s *loop.Session) {
			st, ok := s.State.(*session.State)
			found = found || ok && st.Relays
		})
		relays <- found
	})
	if <-relays {
		t.Error("a client without a login counts as a relaying server")
	}
}
