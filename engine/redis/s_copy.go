package redis

import (
	"math"

	"pegasus/engine"
)

// copyTo copies a key that exists to another, replacing its contents.
func (k *key) copyTo(to *key) {
	if k.kind == aString {
		to.assign(k.str, k.expiry())
		return
	}
	if k.kind == aSorted && 2*k.count > maxWrites || max(k.count, k.length()) > maxWrites {
		k.w.fail(ErrTooManyElements) // before reading it
	}
	to.exists() // fields without a head are replaced too
	to.clear()
	to.create(k.kind, k.expiry())
	if k.extended {
		to.extend()
	}
	if k.kind == aHash {
		var fields []record
		k.elements(func(name []byte, v engine.Value) bool {
			fields = append(fields, record{name, v})
			return true
		})
		for _, f := range fields {
			to.Hash().putField(f.raw, f.User, k.Hash().ownExpiry(f.raw, f.Expire).at)
		}
	} else {
		all, _ := k.w.collect(k.contents(), nil, true, quota{math.MaxInt, math.MaxInt})
		for _, r := range all {
			k.w.put(to.raw(k.sortKey(r.raw)), r.User, to.expire)
		}
		to.count, to.first, to.last, to.meta, to.trimmed = k.count, k.first, k.last, k.meta, k.trimmed
	}
	to.writeHead()
}
