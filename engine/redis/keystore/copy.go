package keystore

import (
	"math"

	"pegasus/engine"
)

// CopyTo copies a key that exists to another, replacing its contents.
func (k *Key) CopyTo(to *Key) {
	if k.kind == KindString {
		to.Assign(k.str, k.Expiry())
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
		var fields []record
		k.Elements(func(name []byte, v engine.Value) bool {
			fields = append(fields, record{name, v})
			return true
		})
		for _, f := range fields {
			to.Hash().PutField(f.raw, f.User, k.Hash().FieldExpiry(f.raw, f.Expire).At)
		}
	} else {
		all, _ := k.w.collect(k.contents(), nil, true, quota{math.MaxInt, math.MaxInt})
		for _, r := range all {
			k.w.put(to.raw(k.sortKey(r.raw)), r.User, to.expire)
		}
		to.count, to.first, to.last, to.meta, to.trimmed = k.count, k.first, k.last, k.meta, k.trimmed
	}
	to.Save()
}
