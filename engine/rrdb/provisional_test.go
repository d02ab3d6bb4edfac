package rrdb_test

import (
	"testing"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

func TestProvisionalTimeDiscardsNoArrivingRecord(t *testing.T) {
	const expire = 1000
	key := engine.AppendKey(nil, []byte("h"), nil)
	var loaded engine.BatchBuilder
	loaded.Put(key, expire, 0, []byte("v"))
	load := proto.LoadRequest{Since: 1, Records: loaded.Bytes()}
	put := proto.PutRequest{Key: key, Value: []byte("v"), Expire: expire}
	var duplicate proto.DuplicateRequest
	duplicate.Entries.AddDuplicateEntry(&proto.DuplicateEntry{Timestamp: 1, Code: proto.CodePut, Args: put.AppendArgs(nil), ClusterID: 2})

	for name, write := range map[string]func(*engine.BatchBuilder, *rrdb.Env) error{
		"bulk load": func(b *engine.BatchBuilder, env *rrdb.Env) error {
			_, err := rrdb.Load(b, env, load.AppendArgs(nil), nil)
			return err
		},
		"duplication": func(b *engine.BatchBuilder, env *rrdb.Env) error {
			_, _, err := rrdb.Merge(b, env, duplicate.AppendArgs(nil), nil)
			return err
		},
	} {
		for _, unconfirmed := range []bool{false, true} {
			var b engine.BatchBuilder
			err := write(&b, &rrdb.Env{NowEpoch: 2 * expire, Unconfirmed: unconfirmed})
			r := engine.ReadBatch(b.Bytes())
			if err != nil || !r.Next() {
				t.Fatalf("%s wrote nothing: %v", name, err)
			}
			v, _ := engine.ParseValue(engine.DataV1, r.Record().Value)
			if stored := string(v.User) == "v" && v.Expire == expire; stored != unconfirmed {
				t.Errorf("%s, unconfirmed %v: the record is stored: %v", name, unconfirmed, stored)
			}
		}
	}
}
