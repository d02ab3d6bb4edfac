package keystore

import "pegasus/engine"

// CopyTo copies a key that exists to another, replacing its contents.
func (k *Key) CopyTo(to *Key) {
	if k.kind == KindString {
		k.Str().copyTo(to)
		return
	}
	if k.kind == KindSorted && 2*k.count > MaxRecords || max(k.count, k.length()) > MaxRecords {
		k.w.Stop(ErrTooManyElements) // before reading it
	}
	to.Exists() // fields without a head are replaced too
	to.Clear()
	to.create(k.kind, k.Expiry())
	if k.extended {
		to.extend()
	}
	if k.kind == KindHash {
		// Native fields may outlast a string. Without them, no field needs a lookup.
		empty := to.extended && !to.converting && to.count == 0 && to.soonest == 0
		k.Elements(func(name []byte, v engine.Value) bool {
			at := k.Hash().FieldExpiry(name, v.Expire).At
			if empty {
				to.Hash().writeField(name, v.User, at, true)
			} else {
				to.Hash().PutField(name, v.User, at)
			}
			return true
		})
	} else {
		k.copyRecords(to)
	}
	to.Save()
}

// copyRecords copies the records and attributes of a key that is not a hash, with its indexes.
func (k *Key) copyRecords(to *Key) {
	ranges := k.contents()
	if k.kind == KindSorted && k.Sorted().ranks() != nil {
		ranges = append(ranges, startingWith(k.raw([]byte(markRanks))))
		if to.rankCounts, to.undivided = k.rankCounts, k.undivided; to.undivided != nil {
			to.schedule(k.w.Now())
		}
	}
	for _, r := range ranges {
		k.w.eachOf(part{lower: r.lower, upper: r.upper, recycled: true}, func(raw []byte, v engine.Value) bool {
			k.w.buffered += len(v.User)
			k.w.put(to.raw(k.sortKey(raw)), append([]byte(nil), v.User...), to.expire)
			return true
		})
	}
	to.count, to.first, to.last, to.runs, to.meta, to.trimmed = k.count, k.first, k.last, k.runs, k.meta, k.trimmed
	to.low, to.high = k.low, k.high
}
