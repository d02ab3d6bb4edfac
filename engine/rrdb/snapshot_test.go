package rrdb_test

import (
	"fmt"
	"strconv"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// busyStore rewrites all its records in one mutation after each lookup that may block, as the event
// loop may do while a read lane works. It counts snapshots.
type busyStore struct {
	*mem.Store
	t           *testing.T
	sortKeys    []string
	deletes     bool // every second mutation deletes the records
	taken, open int
}

func (s *busyStore) rewrite() {
	var b engine.BatchBuilder
	decree := s.AppliedDecree() + 1
	for _, sort := range s.sortKeys {
		key := []byte(rawKey("h", sort))
		if s.deletes && decree%2 == 0 {
			b.Delete(key)
		} else {
			b.Put(key, 0, 0, fmt.Append(nil, decree))
		}
	}
	if err := s.Apply(decree, b.Bytes()); err != nil {
		s.t.Fatal(err)
	}
}

func (s *busyStore) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	s.Store.MultiGet(b, tier)
	if tier == engine.TierAll {
		s.rewrite()
	}
}

func (s *busyStore) Snapshot() (engine.Snapshot, error) {
	snapshot, err := s.Store.Snapshot()
	s.taken, s.open = s.taken+1, s.open+1
	return busySnapshot{snapshot, s}, err
}

type busySnapshot struct {
	engine.Snapshot
	store *busyStore
}

func (s busySnapshot) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	s.Snapshot.MultiGet(b, tier)
	s.store.rewrite()
}

func (s busySnapshot) Close() {
	s.store.open--
	s.Snapshot.Close()
}

func newBusyStore(t *testing.T, records int, o mem.Options) *busyStore {
	s := &busyStore{Store: mem.New(o), t: t}
	for i := range records {
		s.sortKeys = append(s.sortKeys, strconv.Itoa(i))
	}
	s.rewrite()
	return s
}

// readAll starts a MULTI_GET or BATCH_GET that names all records.
func (s *busyStore) readAll(code proto.Code) rrdb.Read {
	multi, batch := proto.MultiGetRequest{HashKey: []byte("h")}, proto.BatchGetRequest{}
	for _, sort := range s.sortKeys {
		multi.SortKeys.AddBlob([]byte(sort))
		batch.Keys.AddFullKey(proto.FullKey{HashKey: multi.HashKey, SortKey: []byte(sort)})
	}
	if code == proto.CodeBatchGet {
		return mustRead(s.t, s, testEnv(), code, batch.AppendArgs(nil))
	}
	return mustRead(s.t, s, testEnv(), code, multi.AppendArgs(nil))
}

// countValues returns how often each value occurs in the reply of a finished read.
func countValues(t *testing.T, code proto.Code, read rrdb.Read) map[string]int {
	t.Helper()
	counts := map[string]int{}
	if code == proto.CodeBatchGet {
		var reply proto.BatchGetResponse
		if err := reply.DecodeResult(read.AppendReply(nil)); err != nil || reply.Error != proto.StorageOK {
			t.Fatal(reply.Error, err)
		}
		r := reply.Data.Reader()
		for range reply.Data.N {
			counts[string(r.FullData().Value)]++
		}
		return counts
	}
	var reply proto.MultiGetResponse
	if err := reply.DecodeResult(read.AppendReply(nil)); err != nil || reply.Error != proto.StorageOK {
		t.Fatal(reply.Error, err)
	}
	for _, record := range decoded(reply.KVs) {
		counts[record.value]++
	}
	return counts
}

func TestNamedKeysSeeAllOfAWriteOrNone(t *testing.T) {
	paths := []struct {
		name    string
		first   engine.Tier
		cold    bool // the last record is not in memory
		room    int  // for the results of the first run
		deletes bool
	}{
		{name: "loop", first: engine.TierCache},
		{name: "cold", first: engine.TierCache, cold: true},
		{name: "loop without room", first: engine.TierCache, room: 100},
		{name: "lane", first: engine.TierAll},
		{name: "lane without room", first: engine.TierAll, room: 100},
		{name: "lane with deletes", first: engine.TierAll, deletes: true},
	}
	for _, path := range paths {
		for _, code := range []proto.Code{proto.CodeMultiGet, proto.CodeBatchGet} {
			for _, n := range []int{1, 32, 33, 1025} {
				last := rawKey("h", strconv.Itoa(n-1))
				store := newBusyStore(t, n, mem.Options{WouldBlock: func(key []byte) bool { return path.cold && string(key) == last }})
				store.deletes = path.deletes
				read := store.readAll(code)
				read.Allow(path.room)
				state, err := read.Run(path.first, engine.SliceLimit{})
				for ; err == nil && state != rrdb.Done; state, err = read.Run(engine.TierAll, engine.SliceLimit{}) {
					store.rewrite()
					read.Allow(0)
				}
				if err != nil {
					t.Fatal(err)
				}
				for value, count := range countValues(t, code, read) {
					if count != n {
						t.Errorf("%s, %v: %d of %d records are from write %s", path.name, code, count, n, value)
					}
				}
				read.Close()
			}
		}
	}
}

func TestShortReadsTakeNoSnapshot(t *testing.T) {
	for tier, keys := range map[engine.Tier]int{engine.TierCache: 1024, engine.TierAll: 32} {
		store := newBusyStore(t, keys, mem.Options{})
		read := store.readAll(proto.CodeMultiGet)
		if state, err := read.Run(tier, engine.SliceLimit{}); state != rrdb.Done || store.taken != 0 {
			t.Errorf("%d keys: state %v (%v) after %d snapshots", keys, state, err, store.taken)
		}
		read.Close()
	}
}

func TestNamedKeysReleaseTheirSnapshot(t *testing.T) {
	for name, end := range map[string]func(rrdb.Read){
		"completion": func(read rrdb.Read) { runToEnd(t, read) },
		"Restart":    rrdb.Read.Restart,
		"Close":      rrdb.Read.Close,
	} {
		store := newBusyStore(t, 2000, mem.Options{})
		read := store.readAll(proto.CodeMultiGet)
		if state, err := read.Run(engine.TierAll, engine.SliceLimit{}); state != rrdb.More || store.open != 1 {
			t.Fatalf("state %v (%v) with %d snapshots", state, err, store.open)
		}
		end(read)
		after := store.open
		read.Close()
		if after != 0 || store.open != 0 {
			t.Errorf("%d snapshots are open after %s, and %d after Close", after, name, store.open)
		}
	}
}
