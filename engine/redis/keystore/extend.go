package keystore

import "bytes"

// A key is large if it has more elements or bytes than this. Commands rewrite or delete the records
// of smaller keys at once.
const (
	largeCount = 1024
	largeBytes = 1 << 20
)

// fewRecords returns all live records of a key, without the head, unless the key is large.
func (k *Key) fewRecords(values bool) (all []record, ok bool) {
	if k.IsLarge() {
		return nil, false
	}
	all, next := k.w.collect(k.contents(), nil, values, k.smallQuota())
	return all, next == nil
}

func (k *Key) smallQuota() quota {
	if k.kind == KindSorted {
		return quota{2 * largeCount, largeBytes}
	}
	return quota{largeCount, largeBytes}
}

// needsExtending reports whether a plain key has outgrown its format. A large hash needs a count,
// and a large sorted set an index. Other large keys need only a deadline that can be changed
// without rewriting them.
func (k *Key) needsExtending() bool {
	if k.mayBeLarge {
		k.mayBeLarge = false
		_, small := k.fewRecords(true)
		return !small
	}
	return k.mustExtend || k.kind == KindSorted && k.count > rankedCount ||
		k.expire != 0 && k.IsLarge()
}

// extend gives a plain key an extended head, which the caller stores. If the key is too large to be
// converted at once, the background continues.
func (k *Key) extend() {
	if k.extended {
		return
	}
	e := k.Expiry()
	k.endRecordExpiry()
	k.extended, k.oldExpire, k.expire = true, k.expire, k.w.lasting()
	k.setExpiresAt(e)
	if k.converting = k.oldExpire != 0 || k.expire != 0 || k.kind == KindHash; k.converting {
		// The command's own writes cost nothing more, unless it has converted other keys already.
		q := quota{4 * largeCount, 2 * largeBytes}
		if !k.w.converted {
			q = quota{q.records + len(k.w.writes), q.bytes + k.w.size}
		}
		k.w.converted = true
		k.convert(q)
	}
}

// convert removes the key's old expiry from some records, and counts the fields of a hash.
func (k *Key) convert(q quota) {
	// A compaction would give the table's default TTL to records without an expiry.
	rewrite := k.oldExpire != 0 || k.expire != 0
	some, next := k.w.collect(k.contents(), k.home(k.cursor), rewrite, q)
	for _, r := range some {
		if k.kind == KindHash {
			name := k.elementOf(r.raw)
			if _, listed := k.Hash().listedDeadline(name, r.Expire); listed {
				continue // and counted
			}
			if k.count++; isOwnExpiry(r.Expire, k.oldExpire) {
				k.Hash().listDeadline(name, millisOf(r.Expire))
				continue
			}
		}
		if rewrite && r.Expire != k.expire {
			k.w.put(r.raw, r.User, k.expire)
		}
	}
	if next == nil {
		k.converting, k.cursor, k.oldExpire = false, nil, 0
		return
	}
	k.cursor = k.homeSortKey(next)
	k.schedule(k.w.Now())
}

// convertedPerSecond is a rate of conversion that a busy partition still reaches, in elements.
const convertedPerSecond = 10_000

// MayLastUntil reports whether a key can be given an expiry. The records of a large plain key must
// be converted before their old expiry.
func (k *Key) MayLastUntil(e Expiry) bool {
	old := k.expire
	if k.extended {
		old = k.oldExpire // 0 once it is converted
	}
	if old == 0 || e.At != 0 && secondOf(e.At) <= old {
		return true
	}
	return max(k.count, k.length()) <= convertedPerSecond*int64(old-k.w.Env.NowEpoch)
}

// isConverted reports whether convert has passed a record of an extended key.
func (k *Key) isConverted(raw []byte) bool {
	return !k.converting || bytes.Compare(k.homeSortKey(raw), k.cursor) < 0
}
