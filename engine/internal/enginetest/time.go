package enginetest

import (
	"testing"
	"time"

	"pegasus/engine"
)

// Time checks that compactions follow the time given to setTime, and delete nothing by age without
// a confirmed one. The stores of open must start without a time.
func Time(t *testing.T, open Opener, setTime func(micros int64, confirmed bool)) {
	// Long before the system's time, by which all of the records have expired.
	past := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	now := engine.EpochSeconds(past.UnixMicro())
	expired, live, permanent, ruled, tombstone := key("h", "expired"), key("h", "live"), key("h", "permanent"), key("ruled", ""), key("h", "tombstone")
	var b engine.BatchBuilder
	b.Put(expired, now-1, 42, nil)
	b.Put(live, now+3600, 42, nil)
	b.Put(permanent, 0, 42, nil)
	b.Put(ruled, 0, 42, nil)
	b.Tombstone(tombstone, engine.Timetag(past.Add(time.Hour-engine.TombstoneLife).UnixMicro(), 5, false))
	s := fresh(t, open)
	apply(t, s, 1, b.Bytes())
	const defaultTTL = 100_000
	s.SetTableOptions(engine.TableOptions{PartitionVersion: -1, DefaultTTL: defaultTTL, Rules: &engine.Rules{Operations: []engine.Operation{
		{Op: engine.RuleDelete, Rules: []engine.Rule{{Kind: engine.RuleHashKey, Match: engine.MatchPrefix, Pattern: []byte("ruled")}}},
	}}})

	// compact returns the expiries of the remaining records.
	compact := func(when string, want ...[]byte) map[string]uint32 {
		t.Helper()
		if err := s.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
		left := map[string]uint32{}
		for _, k := range [][]byte{expired, live, permanent, ruled, tombstone} {
			var b engine.GetBatch
			b.Add(k)
			s.MultiGet(&b, engine.TierAll)
			if b.Outcome(0) == engine.Found {
				v, err := engine.ParseValue(s.DataVersion(), b.Value(0))
				if err != nil {
					t.Fatal(err)
				}
				left[string(k)] = v.Expire
			}
		}
		for _, k := range want {
			if _, ok := left[string(k)]; !ok {
				t.Fatalf("%s: %q was dropped", when, k)
			}
		}
		if len(left) != len(want) {
			t.Fatalf("%s: %d records are left, want %q", when, len(left), want)
		}
		return left
	}
	keepsAll := func(when string) {
		t.Helper()
		if expire := compact(when, expired, live, permanent, ruled, tombstone)[string(permanent)]; expire != 0 {
			t.Fatalf("%s: the default TTL gave expiry %d", when, expire)
		}
	}
	keepsAll("before any time")
	setTime(past.UnixMicro(), true)
	setTime(past.AddDate(1, 0, 0).UnixMicro(), false)
	keepsAll("with an unconfirmed time")
	if at := s.CompactedAt(); !at.IsZero() {
		t.Errorf("a compaction without a confirmed time counts as finished at %v", at)
	}
	setTime(time.Hour.Microseconds(), true)
	keepsAll("in 1970")

	const slack = 600 // seconds that the test may take
	setTime(past.UnixMicro(), true)
	if expire := compact("with a confirmed time", live, permanent, tombstone)[string(permanent)]; expire-now-defaultTTL > slack {
		t.Errorf("the default TTL gave expiry %d, want %d", expire, now+defaultTTL)
	}
	if got := s.DroppedExpiry(); got != now-1 {
		t.Errorf("the latest dropped expiry is %d, want %d", got, now-1)
	}
	if late := s.CompactedAt().Sub(past); late < 0 || late > slack*time.Second {
		t.Errorf("finished at %v, want %v", s.CompactedAt(), past)
	}
	setTime(past.Add(2*time.Hour).UnixMicro(), true)
	compact("two hours later", permanent)
}
