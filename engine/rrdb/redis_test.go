package rrdb_test

import (
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

func TestDuplicatedCollectionsAndScriptsGetNoDefaultTTL(t *testing.T) {
	const given = 1100
	for head, want := range map[string][]uint32{"set 1": {0, 0, given, 0}, "native": {given, given, given, 0}} {
		var duplicate proto.DuplicateRequest
		for _, sort := range []string{"member", "\x00h", "", "\x00L" + strings.Repeat("a", 40)} {
			put := proto.PutRequest{Key: engine.AppendKey(nil, []byte("k"), []byte(sort)), Value: []byte(head)}
			duplicate.Entries.AddDuplicateEntry(&proto.DuplicateEntry{Timestamp: 1, Code: proto.CodePut, Args: put.AppendArgs(nil), ClusterID: 2})
		}
		env, args := &rrdb.Env{NowEpoch: 1000, DefaultTTL: 100}, duplicate.AppendArgs(nil)
		if _, err := env.Survey(args, func(uint64) bool { return true }); err != nil {
			t.Fatal(err)
		}
		env.UpdateRedisHeads(false)
		var b engine.BatchBuilder
		if _, _, err := rrdb.Merge(&b, env, args, nil); err != nil {
			t.Fatal(err)
		}
		var got []uint32
		for r := engine.ReadBatch(b.Bytes()); r.Next(); {
			v, _ := engine.ParseValue(engine.DataV1, r.Record().Value)
			got = append(got, v.Expire)
		}
		if !slices.Equal(got, want) {
			t.Errorf("head %q: expiries %v, want %v", head, got, want)
		}
	}
}
