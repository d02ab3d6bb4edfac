package rrdb_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// spoil overwrites memory that is used for something else now.
func spoil(b []byte) {
	for i := range b {
		b[i] = 0xee
	}
}

// runToEnd runs a read in small slices.
func runToEnd(t *testing.T, read rrdb.Read) {
	t.Helper()
	for state := rrdb.More; state != rrdb.Done; {
		var err error
		if state, err = read.Run(engine.TierAll, engine.SliceLimit{MaxRows: 2}); err != nil {
			t.Fatal(err)
		}
	}
}

// A read may go on when the frame of its request is gone.
func TestReadsKeepNothingOfTheirRequest(t *testing.T) {
	env, store := testEnv(), mem.New(mem.Options{})
	var sortKeys, fullKeys proto.List
	for i := range 9 {
		name := fmt.Sprint("s", i)
		put(t, store, "hash", name, "v"+name)
		sortKeys.AddBlob([]byte(name))
		fullKeys.AddFullKey(proto.FullKey{HashKey: []byte("hash"), SortKey: []byte(name)})
	}
	hash := []byte("hash")
	for name, c := range map[string]struct {
		code proto.Code
		args []byte
	}{
		"range": {proto.CodeMultiGet, (&proto.MultiGetRequest{
			HashKey: hash, Start: []byte("s1"), StartInclusive: true, Stop: []byte("s8"), FilterType: proto.FilterAnywhere, FilterPattern: []byte("s"),
		}).AppendArgs(nil)},
		"backwards": {proto.CodeMultiGet, (&proto.MultiGetRequest{
			HashKey: hash, Start: []byte("s1"), Stop: []byte("s8"), FilterType: proto.FilterPrefix, FilterPattern: []byte("s"), Reverse: true,
		}).AppendArgs(nil)},
		"sort keys": {proto.CodeMultiGet, (&proto.MultiGetRequest{HashKey: hash, SortKeys: sortKeys}).AppendArgs(nil)},
		"batch":     {proto.CodeBatchGet, (&proto.BatchGetRequest{Keys: fullKeys}).AppendArgs(nil)},
		"count":     {proto.CodeSortkeyCount, proto.AppendBlobArg(nil, hash)},
		"scan": {proto.CodeGetScanner, (&proto.GetScannerRequest{
			Start: []byte(rawKey("hash", "s1")), StartInclusive: true, Stop: []byte(rawKey("hash", "s8")), HashFilterType: proto.FilterPostfix,
			HashFilter: []byte("sh"), SortFilterType: proto.FilterPrefix, SortFilter: []byte("s"),
		}).AppendArgs(nil)},
	} {
		answer := func(spoiled bool) []byte {
			var scans rrdb.Scans
			args := bytes.Clone(c.args)
			read, err := scans.Read(store, env, c.code, args)
			if err != nil {
				t.Fatal(name, err)
			}
			defer read.Close()
			if spoiled {
				spoil(args)
			}
			runToEnd(t, read)
			return read.AppendReply(nil)
		}
		if want, got := answer(false), answer(true); !bytes.Equal(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

// A write's batch and reply share no memory with the request, or with the record that it was
// evaluated on.
func TestWritesKeepNothingOfTheirRequest(t *testing.T) {
	env := testEnv()
	hash, key := []byte("hash"), []byte(rawKey("hash", "s"))
	var kvs, sortKeys, mutations proto.List
	kvs.AddKeyValue(proto.KeyValue{Key: []byte("s"), Value: []byte("value")})
	sortKeys.AddBlob([]byte("s"))
	mutations.AddMutation(proto.Mutation{SortKey: []byte("s"), Value: []byte("value")})
	for code, args := range map[proto.Code][]byte{
		proto.CodePut:         (&proto.PutRequest{Key: key, Value: []byte("value")}).AppendArgs(nil),
		proto.CodeRemove:      proto.AppendBlobArg(nil, key),
		proto.CodeMultiPut:    (&proto.MultiPutRequest{HashKey: hash, KVs: kvs}).AppendArgs(nil),
		proto.CodeMultiRemove: (&proto.MultiRemoveRequest{HashKey: hash, SortKeys: sortKeys}).AppendArgs(nil),
		proto.CodeIncr:        (&proto.IncrRequest{Key: key, Increment: 1}).AppendArgs(nil),
		proto.CodeCheckAndSet: (&proto.CheckAndSetRequest{
			HashKey: hash, CheckType: proto.CheckExist, ReturnCheckValue: true, SetValue: []byte("value"),
		}).AppendArgs(nil),
		proto.CodeCheckAndMutate: (&proto.CheckAndMutateRequest{
			HashKey: hash, CheckType: proto.CheckExist, ReturnCheckValue: true, Mutations: mutations,
		}).AppendArgs(nil),
	} {
		effect := func(spoiled bool) string {
			args, raw := bytes.Clone(args), append(engine.AppendValueHeader(nil, 0, 0), "12345"...)
			var b engine.BatchBuilder
			var reply rrdb.Reply
			var err error
			if code.IsAtomic() {
				reply, err = rrdb.Eval(&b, env, code, args, engine.Found, raw)
			} else {
				reply, err = rrdb.Encode(&b, env, code, args)
			}
			if err != nil || reply.Status() != proto.StorageOK || b.Count() == 0 {
				t.Fatalf("%v: %+v, %d records, %v", code, reply, b.Count(), err)
			}
			if spoiled {
				spoil(args)
				spoil(raw)
			}
			return fmt.Sprintf("%q %q", b.Bytes(), reply.Append(nil, env, 7))
		}
		if want, got := effect(false), effect(true); got != want {
			t.Errorf("%v: %s, want %s", code, got, want)
		}
	}
}

// watchedStore knows how many iterators are open: each keeps what has been deleted since from being
// removed.
type watchedStore struct {
	*mem.Store
	open int
}

type watchedIterator struct {
	engine.Iterator
	store *watchedStore
}

func (s *watchedStore) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	it, err := s.Store.NewIterator(o)
	s.open++
	return &watchedIterator{it, s}, err
}

func (it *watchedIterator) Close() {
	it.store.open--
	it.Iterator.Close()
}

// A scan that waits for its next batch ends when it is fetched, cleared, too old, or the replica
// closes, and holds nothing in the store then. Nobody gets it twice.
func TestScansEnd(t *testing.T) {
	env, store := testEnv(), &watchedStore{Store: mem.New(mem.Options{})}
	for i := range 9 {
		put(t, store, "h", fmt.Sprint(i), "v")
	}
	var scans rrdb.Scans
	request := (&proto.GetScannerRequest{Start: []byte(rawKey("h", "")), Stop: []byte(rawKey("i", "")), BatchSize: 2}).AppendArgs(nil)
	last := int64(0)
	park := func(expires int64) int64 {
		t.Helper()
		read, err := scans.Read(store, env, proto.CodeGetScanner, request)
		if err != nil {
			t.Fatal(err)
		}
		runToEnd(t, read)
		handle := scans.Put(read.(*rrdb.Scanner), expires, 100)
		if handle <= last {
			t.Errorf("handle %d follows %d", handle, last)
		}
		last = handle
		return handle
	}
	want := func(what string, n int) {
		t.Helper()
		if scans.Len() != n || store.open != n {
			t.Errorf("%s: %d scans wait, %d iterators are open, want %d", what, scans.Len(), store.open, n)
		}
	}
	fetch := func(handle int64) (rrdb.Read, error) {
		return scans.Read(store, env, proto.CodeScan, proto.AppendScanArgs(nil, handle))
	}
	first, second := park(10), park(20)
	cleared := park(30)
	park(40)
	park(50)
	want("all", 5)
	scans.Expire(9)
	want("none is too old", 5)
	read, err := fetch(first)
	if err != nil {
		t.Fatal(err)
	}
	read.Close()
	want("one was fetched", 4)
	if _, err := fetch(first); !errors.Is(err, rrdb.ErrNoScanner) {
		t.Errorf("it is fetched twice: %v", err)
	}
	scans.Expire(20)
	want("another is too old", 3)
	if _, err := fetch(second); !errors.Is(err, rrdb.ErrNoScanner) {
		t.Errorf("one that was too old is fetched: %v", err)
	}
	for range 2 {
		scans.Clear(proto.AppendClearScannerArgs(nil, cleared))
		want("one is cleared", 2)
	}
	scans.CloseAll()
	want("the replica closes", 0)
	last = 0
	if next := park(60); next == first {
		t.Errorf("handle %d is used again by what begins later", next)
	}
	scans.CloseAll()
}

// A scan sees all that was there when it began, also the half that belongs to another partition
// since.
func TestScanOutlivesASplit(t *testing.T) {
	env, store := testEnv(), mem.New(mem.Options{})
	env.PartitionVersion = 1
	want := 0
	for i := range 64 {
		hashKey := fmt.Sprint("h", i)
		put(t, store, hashKey, "", "v")
		if proto.KeyHash([]byte(hashKey))%2 == uint64(env.GPID.Part) {
			want++
		}
	}
	req := proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, BatchSize: 5}
	sc, err := rrdb.NewScanner(store, env, req.AppendArgs(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer sc.Close()
	split := *env
	split.PartitionVersion = 3
	for got := 0; ; sc.NextBatch(&split) {
		runToEnd(t, sc)
		var reply proto.ScanResponse
		if err := reply.DecodeResult(sc.AppendReply(nil)); err != nil {
			t.Fatal(err)
		}
		got += reply.KVs.N
		if !sc.Unfinished() {
			if got != want {
				t.Errorf("%d records, want %d", got, want)
			}
			return
		}
	}
}

// A client that knows of more partitions than there are here gets those of one of them.
func TestScanOfOneOfMorePartitions(t *testing.T) {
	env, store := testEnv(), mem.New(mem.Options{})
	var want [4]int32
	for i := range 64 {
		hashKey := fmt.Sprint("h", i)
		put(t, store, hashKey, "", "v")
		want[proto.KeyHash([]byte(hashKey))%4]++
	}
	for index, n := range want {
		req := proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, OnlyReturnCount: proto.BoolTrue, Partitions: 4, Partition: int32(index)}
		sc, err := rrdb.NewScanner(store, env, req.AppendArgs(nil))
		if err != nil {
			t.Fatal(err)
		}
		runToEnd(t, sc)
		var reply proto.ScanResponse
		if err := reply.DecodeResult(sc.AppendReply(nil)); err != nil || reply.Count != n {
			t.Errorf("partition %d has %d records, want %d; %v", index, reply.Count, n, err)
		}
		sc.Close()
	}
}
