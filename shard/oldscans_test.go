package shard

import (
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/network/relay"
	"pegasus/shard/nodetest/fixture"
)

// A client that scans the partitions which a table had before it was split gets an error that makes
// it query meta, so that it cannot continue with half of the records. That applies to all sessions
// during the split, and afterwards to those from before it.
func TestScansThatMissedASplit(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.Table(1, 2, nil)
	old := c.Dial()
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
		old.Put(1, 2, key, "s", "v")
	}
	official := proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, StartInclusive: true, ValidateHash: proto.BoolTrue}
	ours := official
	ours.FullScan = proto.BoolTrue
	g := proto.GPID{App: 1, Part: 1}
	scan := func(cl *fixture.Client, req proto.GetScannerRequest) proto.ScanResponse {
		t.Helper()
		return cl.Batch(cl.Call(proto.CodeGetScanner, g, uint64(g.Part), req.AppendArgs))
	}
	all := scan(old, official).KVs.N
	if all == 0 {
		t.Fatal("the partition has no records")
	}
	tell := func(splitting bool) {
		t.Helper()
		a := &proto.Assignments{Revision: 2, Settings: []proto.TableSettings{{AppID: 1, MinReplicas: 1, Splitting: splitting}}}
		c.Meta.With(func() {
			app := c.Meta.Apps[1]
			app.PartitionCount = 4
			a.Apps = []proto.AppInfo{app}
			config := c.Meta.Parts[g]
			config.Ballot++
			config.Partitions, config.SplitAt = 4, 1
			c.Meta.Parts[g] = config
			a.Partitions = []proto.PartitionConfig{config}
		})
		c.Meta.Push(proto.PeerAssign, a)
		testenv.Eventually(t, "the server has heard of it", func() bool {
			return onPartition(c.Node, g, func(p *partition) bool {
				return p.partitions() == 4 && p.shard.tables[1].Splitting == splitting && p.mayRead(false)
			})
		})
	}
	refused := func(what string, cl *fixture.Client) {
		t.Helper()
		r := scan(cl, official)
		if r.KVs.N != 0 || r.Context <= relay.FirstRefused {
			t.Fatalf("%s: %d records, context %d", what, r.KVs.N, r.Context)
		}
		next := func(context int64) proto.Reply {
			return cl.Call(proto.CodeScan, g, uint64(g.Part), func(b []byte) []byte { return proto.AppendScanArgs(b, context) })
		}
		if r := next(r.Context); r.Code() != proto.ErrInvalidState {
			t.Errorf("%s: the next batch is answered %v, which makes no client ask meta", what, r.Code())
		}
		for _, context := range []int64{r.Context, 0} { // as the clients of Java and Go go on
			var end proto.ScanResponse
			if r := next(context); r.Code() != proto.ErrOK || end.DecodeResult(r.Body) != nil || end.Error != proto.StorageIncomplete {
				t.Errorf("%s: scan %d goes on: %v, %+v", what, context, r.Code(), end)
			}
		}
	}
	served := func(what string, cl *fixture.Client, req proto.GetScannerRequest) {
		t.Helper()
		if r := scan(cl, req); r.Context != proto.ScanCompleted {
			t.Errorf("%s: context %d", what, r.Context)
		}
	}

	tell(true)
	between := c.Dial()
	refused("during the split, a session from before", old)
	refused("during the split, a new session", between)
	served("during the split, a client of this project", old, ours)

	tell(false)
	refused("after the split, a session from before", old)
	refused("after the split, a session from during it", between)
	served("after the split, a client of this project", old, ours)
	served("after the split, a new session", c.Dial(), official)
}
