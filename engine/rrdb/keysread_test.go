package rrdb_test

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// lookupCounter counts the keys that are looked up.
type lookupCounter struct {
	engine.Store
	keys int
}

func (s *lookupCounter) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	s.keys += b.Len()
	s.Store.MultiGet(b, tier)
}

func TestLookupsInMemoryStopEarlyBeyondTheirBudget(t *testing.T) {
	const records, size = 64, 16 << 10
	env, data := testEnv(), mem.New(mem.Options{})
	multi, batch := proto.MultiGetRequest{HashKey: []byte("h")}, proto.BatchGetRequest{}
	for i := range records {
		name := fmt.Sprint(i)
		put(t, data, "h", name, strings.Repeat("v", size))
		multi.SortKeys.AddBlob([]byte(name))
		batch.Keys.AddFullKey(proto.FullKey{HashKey: []byte("h"), SortKey: []byte(name)})
	}
	for code, args := range map[proto.Code][]byte{proto.CodeMultiGet: multi.AppendArgs(nil), proto.CodeBatchGet: batch.AppendArgs(nil)} {
		for budget, want := range map[int]rrdb.State{0: rrdb.Done, 2 * records * size: rrdb.Done, records * size / 4: rrdb.WouldBlock} {
			store := &lookupCounter{Store: data}
			read := mustRead(t, store, env, code, args)
			state, err := read.Run(engine.TierCache, engine.SliceLimit{MaxBytes: budget})
			if state != want || err != nil || state == rrdb.WouldBlock && store.keys > 2 {
				t.Errorf("%v with %d bytes: state %v after %d lookups, %v", code, budget, state, store.keys, err)
			}
			if err := (&replica{}).finish(read); err != nil {
				t.Fatal(err)
			}
			if a := answerOfReply(t, code, read.AppendReply(nil)); a.records != records || a.status != proto.StorageOK {
				t.Errorf("%v with %d bytes: %+v", code, budget, a)
			}
			read.Close()
		}
	}
}
