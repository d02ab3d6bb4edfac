package rrdb

import (
	"fmt"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/proto"
)

// TestScansKeepWhatCannotGoOn: a client goes on behind the last record that it has seen. A
// scan whose last batch had none, as those that only count, is the last to give way to others.
func TestScansKeepWhatCannotGoOn(t *testing.T) {
	store := mem.New(mem.Options{})
	var b engine.BatchBuilder
	for i := range 9 {
		b.Put(key("h", fmt.Sprint(i)), 0, 0, nil)
	}
	if err := store.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	env := &Env{PartitionVersion: -1, DataVersion: engine.DataV1, Limits: DefaultLimits}
	var table Scans
	defer table.CloseAll()
	park := func(onlyCount proto.OptBool) int64 {
		req := proto.GetScannerRequest{Start: key("h", ""), Stop: key("i", ""), BatchSize: 2, OnlyReturnCount: onlyCount}
		s, err := NewScanner(store, env, req.AppendArgs(nil))
		if err != nil {
			t.Fatal(err)
		}
		if state, err := s.Run(engine.TierAll, engine.SliceLimit{}); state != Done || err != nil || !s.Unfinished() {
			t.Fatalf("%v, %v", state, err)
		}
		return table.Put(s, 0, 2)
	}
	counting, first := park(proto.BoolTrue), park(proto.BoolUnset)
	second := park(proto.BoolUnset)
	if _, there := table.waiting[first]; there || len(table.waiting) != 2 {
		t.Fatalf("%v wait, the scan that can go on without its context should have gone", table.waiting)
	}
	third := park(proto.BoolTrue)
	if _, there := table.waiting[second]; there {
		t.Fatal("the second scan should have gone")
	}
	fourth := park(proto.BoolTrue) // now the oldest must go
	for handle, want := range map[int64]bool{counting: false, third: true, fourth: true} {
		if _, there := table.waiting[handle]; there != want {
			t.Errorf("scan %d of %d, %d, %d waits: %v", handle, counting, third, fourth, there)
		}
	}
}

func key(hashKey, sortKey string) []byte {
	return engine.AppendKey(nil, []byte(hashKey), []byte(sortKey))
}

// A record that expires between two batches of a scan is not in the later batch.
func TestScanJudgesExpiryByTheBatch(t *testing.T) {
	store := mem.New(mem.Options{})
	env := &Env{NowEpoch: 100, PartitionVersion: -1, DataVersion: engine.DataV1, Limits: DefaultLimits}
	var b engine.BatchBuilder
	for i := range 4 {
		b.Put(key("h", fmt.Sprint(i)), env.NowEpoch+1, 0, []byte("v"))
	}
	if err := store.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	scan := proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, StartInclusive: true, BatchSize: 2}
	sc, err := NewScanner(store, env, scan.AppendArgs(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer sc.Close()
	for batch, want := range []int{2, 0} {
		if batch > 0 {
			later := *env
			later.NowEpoch++
			sc.NextBatch(&later)
		}
		if state, err := sc.Run(engine.TierAll, engine.SliceLimit{}); state != Done || err != nil {
			t.Fatal(state, err)
		}
		var reply proto.ScanResponse
		if err := reply.DecodeResult(sc.AppendReply(nil)); err != nil || reply.KVs.N != want {
			t.Errorf("batch %d has %d records, want %d; %v", batch+1, reply.KVs.N, want, err)
		}
	}
}

// A scan releases memory after a large batch, and must keep its bounds while other scans use the pool.
func TestScanKeepsItsBoundsAfterLargeBatches(t *testing.T) {
	store := mem.New(mem.Options{})
	env := &Env{PartitionVersion: -1, DataVersion: engine.DataV1, Limits: DefaultLimits}
	var b engine.BatchBuilder
	for i := range 9 {
		b.Put(key("h", fmt.Sprint(i)), 0, 0, make([]byte, keptBytes))
	}
	if err := store.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	open := func(hashKey, stop string) *Scanner {
		req := proto.GetScannerRequest{Start: key(hashKey, ""), Stop: key(hashKey, stop), BatchSize: 2}
		sc, err := NewScanner(store, env, req.AppendArgs(nil))
		if err != nil {
			t.Fatal(err)
		}
		return sc
	}
	sc := open("h", "5")
	defer sc.Close()
	for batch, want := range []int{2, 2, 1} {
		if batch > 0 {
			open("a", "1").Close()
			sc.NextBatch(env)
		}
		if state, err := sc.Run(engine.TierAll, engine.SliceLimit{}); state != Done || err != nil {
			t.Fatal(state, err)
		}
		var reply proto.ScanResponse
		if err := reply.DecodeResult(sc.AppendReply(nil)); err != nil || reply.KVs.N != want {
			t.Fatalf("batch %d has %d records, want %d; %v", batch+1, reply.KVs.N, want, err)
		}
	}
	if sc.Unfinished() {
		t.Error("the scan continues past its stop key")
	}
}
