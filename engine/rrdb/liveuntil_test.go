package rrdb_test

import (
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

func TestLiveUntilIsTheFirstDeadlineAmongTheLiveRecords(t *testing.T) {
	store := mem.New(mem.Options{})
	var batch engine.BatchBuilder
	for sortKey, expire := range map[string]uint32{"a": 0, "b": testNow, "c": testNow + 9, "d": testNow + 5} {
		batch.Put([]byte(rawKey("hash", sortKey)), expire, 0, []byte("v"))
	}
	if err := store.Apply(1, batch.Bytes()); err != nil {
		t.Fatal(err)
	}
	listed := func(sortKeys ...string) (m proto.MultiGetRequest) {
		for _, s := range sortKeys {
			m.SortKeys.AddBlob([]byte(s))
		}
		return m
	}
	second := func(n int64) int64 { return 1000 * (testNow + n + engine.EpochOffset) }
	for name, c := range map[string]struct {
		request proto.MultiGetRequest
		want    int64
	}{
		"all":                  {proto.MultiGetRequest{}, second(4)},
		"reverse, keys only":   {proto.MultiGetRequest{Reverse: true, NoValue: true}, second(4)},
		"up to the later one":  {proto.MultiGetRequest{Stop: []byte("d")}, second(8)},
		"lasting and expired":  {proto.MultiGetRequest{Stop: []byte("c")}, 0},
		"listed":               {listed("a", "c", "x"), second(8)},
		"listed, none expires": {listed("a", "b"), 0},
	} {
		c.request.HashKey = []byte("hash")
		read := mustRead(t, store, testEnv(), proto.CodeMultiGet, c.request.AppendArgs(nil))
		runToEnd(t, read)
		if got := read.(rrdb.Expiring).LiveUntil(); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
		read.Close()
	}
	get := rrdb.NewGetRead(store, testEnv(), proto.CodeGet, []byte(rawKey("hash", "d")))
	runToEnd(t, get)
	if got := get.(rrdb.Expiring).LiveUntil(); got != second(4) {
		t.Errorf("get: %d, want %d", got, second(4))
	}
}
