package keystore

import (
	"encoding/binary"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Hash is a key that is a hash or absent.
type Hash struct{ *Key }

// Hash returns k as a hash.
func (k *Key) Hash() Hash { return Hash{k} }

// A field with its own deadline has that second in its header, and its hash is extended. A
// markDeadline record lists the field with the milliseconds. The count in the head includes every
// listed field, also after it has expired, until the listing is removed.

// trustedCount is the count of a hash above which its fields are not counted again. Native clients
// add and remove fields without updating the head.
const trustedCount = 256

// countedFields returns the size of a hash if its head can be trusted with it.
func (k Hash) countedFields() (n int64, ok bool) {
	if k.converting || k.count <= trustedCount {
		return 0, false
	}
	n = k.count - k.expiredFields()
	return n, n > trustedCount
}

// PutField writes a field with its own deadline, or with 0, and reports whether it is new. In a
// plain hash the deadline is a whole second before the key's. The caller calls EndChanges.
func (k Hash) PutField(name, value []byte, at int64) (added bool) {
	added = !k.uncount(name)
	k.writeField(name, value, at, added)
	return added
}

// writeField is PutField for a field that is absent or no longer counted.
func (k Hash) writeField(name, value []byte, at int64, added bool) {
	raw, expire := k.element(name), k.expire
	if at != 0 {
		expire = secondOf(at)
	}
	switch {
	case !k.extended:
		if added {
			k.sampleGrowth(name, value)
		}
	case at != 0:
		k.listDeadline(name, at)
		k.count++
	case k.isConverted(raw):
		k.count++
	}
	k.nonEmpty = true
	if k.staging {
		k.w.put(k.listing(name), append([]byte(stagedValue), value...), expire)
		return
	}
	if k.listsFields() {
		k.w.put(k.listing(name), nil, expire)
	}
	k.w.put(raw, value, expire)
}

// RemoveField deletes a field and reports whether it existed. The caller calls EndChanges.
func (k Hash) RemoveField(name []byte) bool {
	if _, exist := k.Field(name); !exist {
		return false
	}
	if k.extended {
		k.uncount(name)
	}
	if k.listsFields() {
		k.w.remove(k.listing(name))
	}
	k.w.remove(k.element(name))
	k.nonEmpty = false
	return true
}

// uncount removes a field from the count and the deadlines, and reports whether it was live.
func (k Hash) uncount(name []byte) bool {
	v, exist := k.storedField(name)
	if !exist || !k.extended {
		return exist
	}
	at, listed := k.listedDeadline(name, v.Expire)
	if listed {
		k.w.remove(k.deadlineRecord(v.Expire, name))
	}
	if listed || k.isConverted(k.element(name)) {
		k.count--
	}
	if listed && at <= k.w.Now() {
		k.w.noteExpiredFields(k.Key, false)
		return false
	}
	return true
}

func (k Hash) deadlineRecord(second uint32, name []byte) []byte {
	var number [4]byte
	binary.BigEndian.PutUint32(number[:], second)
	return k.raw([]byte(markDeadline), number[:], name)
}

// listedDeadline returns the deadline of a field with an expiry in its header, if it is listed.
func (k Hash) listedDeadline(name []byte, expire uint32) (at int64, listed bool) {
	if k.soonest == 0 || expire < k.soonest || expire == forever {
		return 0, false
	}
	raw := k.deadlineRecord(expire, name)
	v, listed := k.w.get(raw)
	k.w.relyOnDeadline(raw, decodeMillis(v.User))
	return decodeMillis(v.User), listed
}

func (k Hash) listDeadline(name []byte, at int64) {
	second := secondOf(at)
	k.w.put(k.deadlineRecord(second, name), encodeMillis(at), k.expire)
	if k.soonest == 0 || second < k.soonest {
		k.soonest = second
		k.schedule(millisOf(second))
	}
}

// FieldExpiry returns the expiry of a field apart from its key's, given the one in its header.
func (k Hash) FieldExpiry(name []byte, expire uint32) Expiry {
	if at, listed := k.listedDeadline(name, expire); listed {
		return Expiry{At: at}
	}
	if !isOwnExpiry(expire, k.expire) || expire == k.oldExpire {
		return Expiry{}
	}
	return recordExpiry(expire)
}

// hasExpiredFields reports whether the count of a hash may include fields that have expired.
func (k Hash) hasExpiredFields() bool { return k.soonest != 0 && k.soonest <= k.w.Env.NowEpoch+1 }

// expiredFields returns their number.
func (k Hash) expiredFields() (n int64) {
	if !k.hasExpiredFields() {
		return 0
	}
	now := k.w.Env.NowEpoch
	k.w.eachKey(k.deadlineRecord(k.soonest, nil), k.deadlineRecord(now+1, nil), false, func([]byte, engine.Value) bool {
		n++
		return true
	})
	k.w.each(k.deadlineRecord(now+1, nil), k.deadlineRecord(now+2, nil), false, func(raw []byte, v engine.Value) bool {
		if decodeMillis(v.User) <= k.w.Now() {
			n++
		}
		k.w.relyOnDeadline(raw, decodeMillis(v.User))
		return true
	})
	k.w.relyOnHeader(k.w.Env, now+2) // the later listings are not read
	return n
}

// unlistExpiredFields removes some fields from the count whose records have expired.
func (k Hash) unlistExpiredFields(q quota) {
	all := startingWith(k.raw([]byte(markDeadline)))
	live := k.deadlineRecord(k.w.Env.NowEpoch+1, nil)
	some, next := k.w.collect([]keyRange{{all.lower, live}}, k.deadlineRecord(k.soonest, nil), false, q)
	if len(some) > 0 {
		k.w.noteExpiredFields(k.Key, false)
	}
	for _, r := range some {
		k.w.remove(r.raw)
		k.count--
	}
	if next == nil { // an empty quota finds the first live deadline
		_, next = k.w.collect([]keyRange{{live, all.upper}}, k.deadlineRecord(k.soonest, nil), false, quota{})
	}
	k.soonest = 0
	if len(next) >= len(live) {
		k.soonest = binary.BigEndian.Uint32(next[len(all.lower):])
	}
}

// Create prepares a hash for new fields. One whose last field has expired counts as new, so that
// they do not inherit its expiry.
func (k Hash) Create() {
	if k.kind == KindHash && !k.extended && k.expire != 0 {
		k.Exists()
	}
	k.Become(KindHash)
}

// EndChanges writes the head of a hash whose existing fields have changed, if any have.
func (k Hash) EndChanges(changed bool) {
	if changed {
		k.kind = KindHash // native clients write fields without a head
		k.Save()
	}
}

// ChangeField gives a field another value and keeps its expiry.
func (k Hash) ChangeField(name, value []byte, old *engine.Value, exist bool) {
	at := int64(0)
	if exist {
		at = k.FieldExpiry(name, old.Expire).At
	} else {
		k.Create()
	}
	k.PutField(name, value, at)
	k.EndChanges(true)
}

// sampleGrowth has a plain hash measured after about every 256th new field, and sooner after large
// ones, because its head has no count.
func (k Hash) sampleGrowth(name, value []byte) {
	const every = 256
	draw := (proto.KeyHash(name) ^ uint64(k.w.Now())) % every
	k.mayBeLarge = k.mayBeLarge || int(draw) <= len(value)/(largeBytes/4/every)
}

// ExpireField gives an existing field its own deadline. The caller calls EndChanges.
func (k Hash) ExpireField(name, value []byte, at int64) {
	k.kind = KindHash
	k.extend()
	k.PutField(name, value, at)
}
