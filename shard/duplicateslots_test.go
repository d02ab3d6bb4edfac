package shard

import (
	"slices"
	"testing"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// A refusal would stop the sender for ever.
func TestIncomingRecordsWithTheReservedHashKeyAreDropped(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	client, g, slot := c.Dial(), proto.GPID{App: 1}, engine.TransactionKey(1)
	var m proto.DuplicateRequest
	for _, key := range [][]byte{slot, fixture.RawKey("k", "s")} { // alone, and before another record
		put := proto.PutRequest{Key: key, Value: []byte("v")}
		m.Entries.AddDuplicateEntry(&proto.DuplicateEntry{Timestamp: 1000, ClusterID: 7, Code: proto.CodePut, Args: put.AppendArgs(nil)})
		if reply := client.Call(proto.CodeDuplicate, g, 0, m.AppendArgs); reply.Code() != proto.ErrOK {
			t.Fatal(reply.Code())
		}
	}
	if got, _ := client.Get(1, 1, "k", "s"); got != "v" {
		t.Errorf("the other record is %q", got)
	}
	if onPartition(c.Node, g, func(p *partition) engine.Outcome {
		var get engine.GetBatch
		get.Add(slot)
		p.settle()
		p.settled().MultiGet(&get, engine.TierAll)
		return get.Outcome(0)
	}) != engine.NotFound {
		t.Error("the slot was written")
	}
}

// A switch-over waits for a lag of zero, and must not leave half a transaction behind.
func TestDuplicationLagsWhileAnIntentIsOpen(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	g := proto.GPID{App: 1}
	// An ID, the home, no locks and an effect. The fake meta server has no route to the home.
	intent := slices.Concat([]byte("I0123456789abcdef\x00\x00"), []byte{0, 3, 0, 1, 'k', 1, 'v', 0, 0})
	c.commitSlots(g, txn.Directory(1), txn.Record{Slot: 1, Content: intent})
	await := func(description string, open bool) {
		testenv.Eventually(t, description, func() bool {
			r := fixture.Get(c.Meta, func() proto.DuplicationReport { return c.Meta.Duplicated[g] })
			return len(r.States) == 1 && (r.States[0].Lag > 0) == open && (r.Committed > r.States[0].Confirmed) == open
		})
	}
	onPartition(c.Node, g, func(p *partition) any {
		settings := p.shard.tables[g.App]
		settings.AppID = g.App
		settings.Duplications = []proto.TableDuplication{{ID: 1, Paused: true, Confirmed: []proto.Decree{p.replica.Committed()}}}
		p.shard.setTable(&settings)
		p.shared.join()
		return nil
	})
	await("no lag", false)
	onPartition(c.Node, g, func(p *partition) any {
		p.resignTransactions()
		p.txns = p.shard.transactions.Lead(featureReplica{p}, &p.txnStats) // loads the intent
		return nil
	})
	await("a lag", true)
}
