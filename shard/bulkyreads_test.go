package shard

import (
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/nodetest/fixture"
)

// Only a large read of a restricted table is paced in the lane of long reads, with the same result.
func TestLargeReadsOfARestrictedTableArePaced(t *testing.T) {
	t.Parallel()
	const records = 64
	s := newSolo(t, disk.NewMem(1), "/log")
	p := s.open(solo1, mem.New(mem.Options{}))
	for hashKey, size := range map[string]int{"small": 100, "large": 15 << 10} {
		for i := range records {
			s.turn(func() {
				s.request(proto.CodePut, solo1, fixture.PutArgs(hashKey, seqName(i), strings.Repeat("v", size)))
			})
			s.finish()
		}
	}
	// leavesLoop reads all records of a hash key by name.
	leavesLoop := func(hashKey string, restricted bool) bool {
		get := proto.MultiGetRequest{HashKey: []byte(hashKey)}
		for i := range records {
			get.SortKeys.AddBlob([]byte(seqName(i)))
		}
		var seq int32
		var left bool
		s.turn(func() {
			own := p.account
			ledger := fairshare.NewLedger(new(fairshare.Activity)) // no turn of the loop revises it
			ledger.ExtraTime = time.Hour
			p.account = ledger.Account(1)
			if restricted {
				ledger.Account(2).Request()
				p.account.Request()
				p.account.Count(time.Hour)
				ledger.EndTurn(int64(time.Hour))
			}
			before := s.sh.stats.ColdReads
			seq = s.request(proto.CodeMultiGet, solo1, get.AppendArgs)
			left = s.sh.stats.ColdReads > before
			p.account = own
		})
		s.finish()
		var r proto.MultiGetResponse
		if err := r.DecodeResult(s.replies[seq].Body); err != nil || r.Error != proto.StorageOK || r.KVs.N != records {
			t.Fatalf("%s: %d records, %v, %v", hashKey, r.KVs.N, r.Error, err)
		}
		return left
	}
	if leavesLoop("large", false) || leavesLoop("small", true) {
		t.Error("a small read, or one of an unrestricted table, leaves the loop")
	}
	if !leavesLoop("large", true) {
		t.Fatal("a large read of a restricted table stays on the loop")
	}
	short, long := s.sh.reads.Lanes()
	testenv.Eventually(t, "a lane has counted the read", func() bool { return short.Stats().Done+long.Stats().Done > 0 })
	if short.Stats().Done > 0 {
		t.Error("it ran as a short read")
	}
}

// Many large values asked for in one turn are read in portions, and are no failure of the store.
func TestManyLargeGetsInOneTurn(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	cl := c.Dial()
	value := strings.Repeat("y", 900<<10)
	cl.Put(1, 1, "big", "s", value)
	g, h := fixture.PartOf(1, 1, "big")
	n := 1500 // more than a gigabyte in all
	if fixture.RaceEnabled || testing.Short() {
		n = 150
	}
	for range n {
		cl.Add(proto.CodeGet, g, h, fixture.KeyArgs("big", "s"))
	}
	go cl.Conn.Write(cl.Out)
	for i := range n {
		if v, ok := cl.Value(cl.Recv()); !ok || v != value {
			t.Fatalf("get %d: %d bytes, %v", i, len(v), ok)
		}
	}
	c.Quiet()
	if kept := onPartition(c.Node, g, func(p *partition) int { return p.shard.gets.Kept() }); kept > engine.MaxKept {
		t.Errorf("%d bytes kept", kept)
	}
}
