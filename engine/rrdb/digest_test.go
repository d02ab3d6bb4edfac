package rrdb

import (
	"encoding/binary"
	"fmt"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/proto"
)

// A scan for digests sums up what a scan for records would return, and lists the keys of single
// buckets.
func TestDigests(t *testing.T) {
	store := mem.New(mem.Options{})
	env := &Env{GPID: proto.GPID{App: 1}, DataVersion: engine.DataV1, PartitionVersion: -1, Limits: DefaultLimits, NowEpoch: 1000}
	var b engine.BatchBuilder
	var want proto.Digests
	keys := map[string]uint64{}
	var bucket int
	for i := range 3000 {
		key, value, expire := engine.AppendKey(nil, fmt.Append(nil, "h", i), []byte("s")), fmt.Append(nil, i), uint32(i%3*800)
		b.Put(key, expire, 7, value)
		if engine.Expired(expire, env.NowEpoch) {
			continue
		}
		digest, at := proto.RecordDigest(key, value, int32(expire))
		want[at] += digest
		bucket = at
		if len(keys) == 0 {
			keys[string(key)] = digest
		}
	}
	b.Tombstone(engine.AppendKey(nil, []byte("dead"), nil), engine.Timetag(1, 2, false))
	if err := store.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	scan := func(set proto.BucketSet) (resp proto.ScanResponse) {
		req := proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, FullScan: proto.BoolTrue, Digest: proto.BoolTrue, Buckets: set}
		s, err := NewScanner(store, env, req.AppendArgs(nil))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		for state := More; state != Done; {
			if state, err = s.Run(engine.TierAll, engine.SliceLimit{}); err != nil {
				t.Fatal(err)
			}
		}
		if err := resp.DecodeResult(s.AppendReply(nil)); err != nil || resp.Context != proto.ScanCompleted {
			t.Fatalf("%+v, %v", resp, err)
		}
		return resp
	}
	var got proto.Digests
	if resp := scan(nil); !got.Add(resp.Digests) || got != want || resp.KVs.N != 0 {
		t.Errorf("%d records, digests of %d bytes, the same: %v", resp.KVs.N, len(resp.Digests), got == want)
	}
	set := proto.NewBucketSet()
	set.Add(bucket)
	resp := scan(set)
	sum, rows := uint64(0), resp.KVs.Reader()
	for range resp.KVs.N {
		sum += binary.BigEndian.Uint64(rows.KeyValue().Value)
	}
	if resp.KVs.N == 0 || sum != want[bucket] || len(resp.Digests) != 1 {
		t.Errorf("%d records with sum %x, want %x", resp.KVs.N, sum, want[bucket])
	}
}
