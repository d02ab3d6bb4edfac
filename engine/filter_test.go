package engine

import (
	"bytes"
	"testing"
	"time"
)

// The compaction filter without rules, case by case. TestRules covers rules.
func TestFilter(t *testing.T) {
	const now = 300_000_000           // seconds since EpochOffset
	key := func(part uint64) []byte { // of that partition of four
		for i := byte(0); ; i++ {
			if k := AppendKey(nil, []byte{'h', i}, nil); keyPart(k) == part {
				return k
			}
		}
	}
	value := func(v DataVersion, expire uint32, timetag uint64) []byte {
		b := AppendValueHeader(nil, expire, timetag)
		switch v {
		case DataV0:
			return b[:4]
		case DataV2:
			return append([]byte{v2Mark}, b...)
		}
		return b
	}
	tombstone := func(age time.Duration) uint64 {
		return Timetag((EpochOffset+now)*1_000_000-age.Microseconds(), 1, true)
	}
	whole, split := TableOptions{PartitionVersion: -1}, TableOptions{PartitionIndex: 3, PartitionVersion: 3}
	ttl := TableOptions{PartitionVersion: -1, DefaultTTL: 10}
	for name, c := range map[string]struct {
		o       TableOptions
		v       DataVersion
		key     []byte
		value   []byte
		verdict FilterVerdict
		left    uint32
	}{
		"no expiry":                {whole, DataV1, key(0), value(DataV1, 0, 2), Keep, 0},
		"expires now":              {whole, DataV1, key(0), value(DataV1, now, 2), Drop, 0},
		"expires in a second":      {whole, DataV1, key(0), value(DataV1, now+1, 2), Keep, now + 1},
		"layout 0, expired":        {whole, DataV0, key(0), value(DataV0, now, 0), Drop, 0},
		"layout 2, not expired":    {whole, DataV2, key(0), value(DataV2, now+1, 2), Keep, now + 1},
		"layout 2, expired":        {whole, DataV2, key(0), value(DataV2, now, 2), Drop, 0},
		"gets the table's expiry":  {ttl, DataV1, key(0), value(DataV1, 0, 2), SetExpires, now + 10},
		"has an expiry of its own": {ttl, DataV1, key(0), value(DataV1, now+5, 2), Keep, now + 5},
		"of the other half":        {split, DataV1, key(1), value(DataV1, 0, 2), Drop, 0},
		"of the last partition":    {split, DataV1, key(3), value(DataV1, 0, 2), Keep, 0},
		"before the split is known": {
			TableOptions{PartitionIndex: 3, PartitionVersion: 1}, DataV1, key(0), value(DataV1, 0, 2), Keep, 0},
		"a new tombstone": {
			whole, DataV1, key(0), value(DataV1, tombstoneExpire, tombstone(TombstoneLife-time.Second)), Keep, tombstoneExpire},
		"an old tombstone": {
			whole, DataV1, key(0), value(DataV1, tombstoneExpire, tombstone(TombstoneLife)), Drop, 0},
		"a tombstone of the other half": {
			split, DataV1, key(1), value(DataV1, tombstoneExpire, tombstone(0)), Drop, 0},
		"expired in the first second, and no deletion": {
			whole, DataV1, key(0), value(DataV1, tombstoneExpire, tombstone(0)&^1), Drop, 0},
		"no key of ours":   {split, DataV1, []byte{0}, value(DataV1, 5, 2), Keep, 0},
		"no value of ours": {whole, DataV1, key(0), bytes.Repeat([]byte{0, 1}, 5), Keep, 0},
	} {
		verdict, left := Filter(c.o, c.v, now, c.key, c.value)
		if verdict != c.verdict || left != c.left {
			t.Errorf("%s: verdict %d, expiry %d; want %d, %d", name, verdict, left, c.verdict, c.left)
		}
		want := Keep
		if len(c.key) >= keyPrefixLen && c.o == split && keyPart(c.key) != 3 {
			want = Drop
		}
		if verdict, _ := Filter(c.o, c.v, NoTime, c.key, c.value); verdict != want {
			t.Errorf("%s, without a time: verdict %d, want %d", name, verdict, want)
		}
	}
}

func TestTimesOutsideTheRangeOfExpiriesDoNotWrap(t *testing.T) {
	for _, c := range []struct {
		unix            int64
		seconds, filter uint32
	}{
		{-5, 1, NoTime}, {EpochOffset, 1, NoTime}, {EpochOffset + 7, 7, 7}, {EpochOffset + 1<<32 + 7, 1<<32 - 1, NoTime},
	} {
		if s, f := EpochSeconds(c.unix*1e6), FilterTime(c.unix*1e6, true); s != c.seconds || f != c.filter {
			t.Errorf("Unix time %d is %d, for a filter %d; want %d and %d", c.unix, s, f, c.seconds, c.filter)
		}
	}
}

func keyPart(key []byte) uint64 {
	hash, _ := KeyHash(key)
	return hash % 4
}
