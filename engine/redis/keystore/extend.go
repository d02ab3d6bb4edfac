package keystore

import "bytes"

// A key is large if it has more elements or bytes than this. Commands rewrite or delete the records
// of smaller keys at once.
var largeCount = LargeCount

const largeBytes = 1 << 20

// SetLargeCount replaces LargeCount for all tables of a simulation. No command may run meanwhile.
func SetLargeCount(n int) { largeCount = n }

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
// converted at once, the background continues. The key keeps its deadline, which the remaining
// records reach; convertFor precedes a later one.
func (k *Key) extend() {
	if k.extended {
		return
	}
	e := k.Expiry()
	k.endRecordExpiry()
	k.extended, k.oldExpire, k.expire = true, k.expire, k.w.lasting()
	k.setExpiresAt(e)
	if k.converting = k.oldExpire != 0 || k.expire != 0 || k.kind == KindHash; k.converting {
		// The records that the request writes anyway cost nothing more.
		own := k.w.writtenIn(k.contents())
		k.convert(quota{own.records + 4*largeCount, own.bytes + 2*largeBytes})
	}
}

// convertibleAtOnce is half of the limits of a write, which leaves room for the rest of the
// request.
var convertibleAtOnce = quota{MaxRecords / 2, MaxWriteBytes / 2}

// convertFor completes the conversion of an extended key if its records would end before an expiry,
// because background work may be delayed for any time. It returns false if the key is too large for
// that. The progress is stored, so a repeated call succeeds in the end.
func (k *Key) convertFor(e Expiry) bool {
	if !k.converting || k.oldExpire == 0 || e.At != 0 && e.At <= millisOf(k.oldExpire) {
		return true
	}
	// The elements do not change, so they must not win against the writes of another cluster.
	k.inBackground(func() {
		k.convert(convertibleAtOnce)
		k.storeHead()
	})
	return !k.converting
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
			k.count++
			if isOwnExpiry(r.Expire, k.oldExpire) {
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

// isConverted reports whether convert has passed a record of an extended key.
func (k *Key) isConverted(raw []byte) bool {
	return !k.converting || bytes.Compare(k.homeSortKey(raw), k.cursor) < 0
}
