package enginetest

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/engine"
)

// testRedisRecords checks that the default TTL and the rules spare the records of Redis
// collections, and no native record that resembles one.
func testRedisRecords(t *testing.T, open Opener) {
	const tagged = "\x00{\x00\x03{t}"
	records := []struct {
		hash, sort, value string
		spared            bool
	}{
		{"set", "\x00e", "12345678", true},
		{"set", "\x00h", "set 1", true},
		{"set", "member", "", true},
		{"set", "\x00{\x00\x05{set}", "a string with a hash tag", false},
		{"list", "\x00h", "list -1 0", true},
		{"list", "\x00lposition", "item", true},
		{"t", "", "a string", false},
		{"t", tagged + "\x00g12345678member", "", true},
		{"t", tagged + "\x00h", "\x02\x03\x01\x01\x02", true},
		{"t", "field", "native", false},
		{"new", "\x00d", "state" + engine.RedisStageSuffix, true},
		{"new", "\x00g12345678member", "", true},
		{"new", "field", "native", false},
		{"db", "\x00L" + strings.Repeat("0f", 20), "return 1", true},
		{"\x00redis:due1234567812345678", "\x00dset", "", true},
		{"numbers", "\x00L", "76", false},
		{"numbers", "\x00d", "100", false},
		{"numbers", "\x00g", "103", false},
		{"numbers", "\x00h", "104", false},
		{"binary", "\x00h", "\x02\x03\x01\x09\x02", false},
		{"words", "\x00h", "set up", false},
	}
	always := []engine.Rule{{Kind: engine.RuleTTL}}
	for _, o := range []engine.TableOptions{
		{DefaultTTL: 1000},
		{Rules: &engine.Rules{Operations: []engine.Operation{{Op: engine.RuleDelete, Rules: always}}}},
		{Rules: &engine.Rules{Operations: []engine.Operation{
			{Op: engine.RuleTTLFromNow, Value: 1000, Rules: always},
			{Op: engine.RuleTTLFromNow, Value: 1000, Rules: []engine.Rule{{Kind: engine.RuleHashKey, Pattern: []byte("expired")}}},
		}}},
	} {
		s := fresh(t, open)
		var b engine.BatchBuilder
		for _, r := range records {
			b.Put(key(r.hash, r.sort), 0, 0, []byte(r.value))
		}
		b.Put(key("expired", "member"), 2, 0, nil)
		apply(t, s, 1, b.Bytes())
		o.PartitionVersion = -1
		s.SetTableOptions(o)
		if err := s.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
		for _, r := range records {
			var get engine.GetBatch
			get.Add(key(r.hash, r.sort))
			s.MultiGet(&get, engine.TierAll)
			v, err := engine.ParseValue(engine.DataV1, get.Value(0))
			if spared := err == nil && v.Expire == 0; spared != r.spared {
				t.Errorf("%+v: %q %q: spared %v", o, r.hash, r.sort, spared)
			}
		}
		wantGone(t, s, key("expired", "member"))
	}
}

func testWeakTombstones(t *testing.T, open Opener) {
	s := fresh(t, open)
	long := time.Now().Add(-engine.TombstoneLife - time.Hour).UnixMicro()
	var b engine.BatchBuilder
	b.WeakTombstone(key("k", "new"), engine.Timetag(long, 5, false), time.Now().UnixMicro())
	b.WeakTombstone(key("k", "old"), engine.Timetag(long, 5, false), long)
	apply(t, s, 1, b.Bytes())
	if err := s.Compact(engine.CompactOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, kept := get(t, s, key("k", "new")); !kept {
		t.Error("a weak tombstone's life is counted from its timetag")
	}
	wantGone(t, s, key("k", "old"))
}

func testHasRedisKeys(t *testing.T, open Opener) {
	dir := filepath.Join(t.TempDir(), "store")
	s := open(t, dir)
	defer func() { closeStore(t, s) }()
	check := func(want bool) {
		t.Helper()
		before := s.HasRedisKeys()
		if _, err := s.Flush(); err != nil {
			t.Fatal(err)
		}
		closeStore(t, s)
		if s = open(t, dir); before != want || s.HasRedisKeys() != want {
			t.Fatalf("%v, and %v after a restart; want %v", before, s.HasRedisKeys(), want)
		}
	}
	check(false)
	apply(t, s, 1, batch(key("string", ""), []byte("hash"), key("numbers", "\x00h"), []byte("104")))
	check(false)
	apply(t, s, 2, batch(key("k", "\x00h"), []byte("hash")))
	check(true)
}
