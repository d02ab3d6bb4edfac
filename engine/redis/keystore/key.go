package keystore

import (
	"slices"

	"pegasus/engine"
)

// Open reads a key's type and metadata.
func (w *Tx) Open(name []byte) *Key { return w.OpenAs(name, KindNone) }

// OpenAs is Open for a command that needs a type. It spares hash commands the check whether all
// fields of a plain hash have expired.
func (w *Tx) OpenAs(name []byte, want Kind) *Key {
	if w.counting {
		return w.openCounted(name, want)
	}
	k := w.at(name)
	head := k.home([]byte(markHead))
	value := slices.Clip(head[:len(head)-len(markHead)])
	if want != KindNone && want != KindString {
		w.prefetch(value, head)
	}
	v, exist := w.get(value)
	if exist {
		k.kind, k.str, k.expire = KindString, v.User, v.Expire
		if !k.hasExpired() {
			return k
		}
		k.forget()
		k.expiredString = true
	}
	if v.Expire != 0 {
		k.foundExpired(v, v.Expire)
	}
	k.openHeadAt(head)
	if k.kind == KindHash && (k.Hash().hasExpiredFields() || !k.extended && want != KindHash) {
		k.Exists()
	}
	return k
}

func (k *Key) openHead() { k.openHeadAt(k.home([]byte(markHead))) }

func (k *Key) openHeadAt(raw []byte) {
	k.headRead = true
	if v, exist := k.w.get(raw); exist {
		k.setHead(raw, v)
	} else if v.Expire != 0 && parseHead(v.User).kind != KindNone {
		k.foundExpired(v, v.Expire)
	}
}

// setHead takes over the key's head record.
func (k *Key) setHead(raw []byte, v engine.Value) {
	k.headRead = true
	k.head, k.expire, k.timetag, k.hasHead = parseHead(v.User), v.Expire, v.Timetag, true
	if k.extended {
		k.expire, k.unwritten = k.w.lasting(), k.size
	}
	if k.kind != KindForeign && k.hasExpired() {
		if k.kind != KindNone {
			k.foundExpired(v, secondOf(k.Deadline()))
		}
		k.hide()
	} else if k.extended {
		k.relyOnHead(raw)
	}
}

// hide makes a key absent whose records are still readable. The next write removes them.
func (k *Key) hide() {
	was := *k
	k.forget()
	k.expired, k.expiredString, k.headRead = &was, was.expiredString, true
}

// purge removes the records of an expired key, before they could be mistaken for new ones.
func (k *Key) purge() {
	if k.expiredString {
		k.w.remove(k.home())
	}
	if k.expired != nil {
		*k = *k.expired
		if k.hasLostItsFields() {
			k.w.noteExpiredFields(k, true)
		} else if k.extended {
			k.w.noteExpired(k)
		}
		k.drop()
	}
	k.expiredString = false
}

// hasLostItsFields reports whether a hidden key has ended with its last field, not its deadline.
func (k *Key) hasLostItsFields() bool { return k.soonest != 0 && !k.hasExpired() }

// Exists reports whether the key exists. All its fields may have expired, and other programs write
// fields without a head record.
func (k *Key) Exists() bool {
	switch k.kind {
	case KindNone, KindHash:
		if k.HasElements() {
			k.kind = KindHash
			return true
		}
		if k.kind == KindHash {
			k.hide()
		}
		return false
	case KindForeign:
		return false
	}
	return true
}

// Become gives an absent key a type.
func (k *Key) Become(as Kind) {
	if k.kind == KindNone {
		k.create(as, k.w.DefaultExpiry())
	}
}

// create gives an absent key a type and an expiry.
func (k *Key) create(as Kind, e Expiry) {
	if as != KindString && !k.headRead { // a native client may have written a string over the key
		k.openHead()
		if k.kind != KindNone && k.kind != KindForeign {
			k.drop()
		}
	}
	k.purge()
	if as == KindString || !k.dropped && !(k.extended && as == KindSorted) {
		k.head, k.hasHead = head{extended: as == KindStream}, false
	}
	k.kind = as
	if k.extended {
		k.expire = k.w.lasting()
		k.setExpiresAt(e)
	} else {
		k.setRecordExpiry(e)
	}
}

// empty reports whether a key that has a type has no elements left, and so ends.
func (k *Key) empty() bool {
	switch k.kind {
	case KindHash:
		return !k.HasElements()
	case KindList:
		return k.last == k.first
	case KindString, KindStream:
		return false
	}
	return k.count <= 0
}

// Save ends every change of a key with a head. It removes the key if no elements are
// left.
func (k *Key) Save() {
	if k.staging {
		k.updateIndexes() // the stage record holds the head
		return
	}
	if k.empty() {
		k.w.noteChange(k, true)
		k.Sorted().removeRanks()
		if k.extended && (k.kind == KindHash || k.kind == KindList && k.reclaiming) {
			k.drop() // it has records besides its elements
		} else {
			k.vacate(k.extended && k.kind == KindSorted)
		}
		return
	}
	k.w.noteChange(k, false)
	if !k.extended && k.needsExtending() {
		k.extend()
	}
	k.updateIndexes()
	if k.extended || k.kind != KindHash || !k.hasHead {
		k.storeHead()
	}
}

func (k *Key) storeHead() {
	k.w.put(k.home([]byte(markHead)), k.appendTo(k.w.buffer(k.likelySize())), k.expire)
	k.hasHead = true
}

// queueMemory is how many seconds an emptied sorted set keeps its extended head.
const queueMemory = 300

// vacate ends a key that has no live records left. The head remains while dead records do. For a
// queue it remains for a while, so that the next push need not look for native fields among the
// deleted members.
func (k *Key) vacate(queue bool) {
	k.endRecordExpiry()
	k.unschedule()
	was, expiredString := k.head, k.expiredString
	k.forget()
	k.headRead, k.expiredString = true, expiredString
	switch {
	case was.dropped:
		k.head = head{extended: true, generation: was.generation, reclaiming: true, dropped: true}
		k.expire = k.w.lasting()
		k.storeHead()
	case queue:
		k.extended, k.expire = true, k.w.Env.NowEpoch+queueMemory
		k.storeHead()
	default:
		k.w.remove(k.home([]byte(markHead)))
	}
	if was.reclaiming && !was.dropped {
		k.w.remove(k.home([]byte(markProgress)))
	}
}

func (k *Key) isPlainString() bool { return k.kind == KindString && !k.extended }

// Clear deletes the key. Its cost does not depend on the key's size.
func (k *Key) Clear() {
	switch {
	case k.kind == KindNone:
		k.purge()
	case k.isPlainString():
		k.w.noteChange(k, true)
		k.w.remove(k.home())
		k.endRecordExpiry()
		k.forget()
	default:
		k.w.noteChange(k, true)
		k.drop()
	}
}

// SetString makes the key a string with an expiry as records store it.
func (k *Key) SetString(value []byte, expire uint32) { k.Assign(value, recordExpiry(expire)) }

// Assign makes the key a string of one record.
func (k *Key) Assign(value []byte, e Expiry) {
	if k.isPlainString() {
		k.endRecordExpiry()
	} else if k.kind != KindNone {
		k.drop()
	}
	k.purge()
	k.forget()
	k.kind = KindString
	k.setRecordExpiry(e)
	k.SetValue(value)
}

// SetValue gives a string another value and keeps its expiry.
func (k *Key) SetValue(value []byte) {
	if k.IsChunked() {
		k.Assign(value, k.Expiry())
		return
	}
	k.Become(KindString)
	k.str = value
	k.w.put(k.home(), value, k.expire)
	k.w.noteChange(k, false)
}

// OpenToReplace opens a key that is about to become a string. It reads the old string only if the
// caller needs it, or to withdraw the notice of its expiry.
func (w *Tx) OpenToReplace(name []byte, needsOld bool) *Key {
	if needsOld || w.ExpiryNotices {
		return w.Open(name)
	}
	k := w.at(name)
	k.openHead()
	return k
}

// StoredString returns the string under a name as native clients read it, without the milliseconds
// of its expiry.
func (w *Tx) StoredString(name []byte) (value []byte, exist bool) {
	k := w.at(name)
	if v, exist := w.get(k.home()); exist {
		return v.User, true
	}
	k.openHead()
	return k.Bytes(), k.IsChunked()
}
