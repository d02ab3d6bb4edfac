package redis

// open reads a key's type and metadata.
func (w *Tx) open(name []byte) *key { return w.openAs(name, nothing) }

// openAs is open for a command that needs a type. It spares hash commands the check whether all
// fields of a plain hash have expired.
func (w *Tx) openAs(name []byte, want kind) *key {
	k := w.at(name)
	if v, exist := w.get(k.home()); exist {
		k.kind, k.str, k.expire = aString, v.User, v.Expire
		if !k.hasExpired() {
			return k
		}
		k.forget()
		k.expiredString = true
	}
	k.openHead()
	if k.kind == aHash && (k.Hash().hasExpiredFields() || !k.extended && want != aHash) {
		k.exists()
	}
	return k
}

func (k *key) openHead() {
	k.headRead = true
	v, exist := k.w.get(k.home([]byte(markHead)))
	if !exist {
		return
	}
	k.head, k.expire, k.hasHead = parseHead(v.User), v.Expire, true
	if k.extended {
		k.expire = k.w.lasting()
	}
	if k.kind != foreign && k.hasExpired() {
		k.hide()
	}
}

// hide makes a key absent whose records are still readable. The next write removes them.
func (k *key) hide() {
	was := *k
	k.forget()
	k.expired, k.expiredString, k.headRead = &was, was.expiredString, true
}

// purge removes the records of an expired key, before they could be mistaken for new ones.
func (k *key) purge() {
	if k.expiredString {
		k.w.remove(k.home())
	}
	if k.expired != nil {
		if *k = *k.expired; k.extended {
			k.w.noteExpired(k)
		}
		k.drop()
	}
	k.expiredString = false
}

// exists reports whether the key exists. All its fields may have expired, and other programs write
// fields without a head record.
func (k *key) exists() bool {
	switch k.kind {
	case nothing, aHash:
		if k.any() {
			k.kind = aHash
			return true
		}
		if k.kind == aHash {
			k.hide()
		}
		return false
	case foreign:
		return false
	}
	return true
}

// become gives an absent key a type.
func (k *key) become(as kind) {
	if k.kind == nothing {
		k.create(as, recordExpiry(k.w.Env.Lasting()))
	}
}

// create gives an absent key a type and an expiry.
func (k *key) create(as kind, e expiry) {
	if as != aString && !k.headRead { // a native client may have written a string over the key
		if k.openHead(); k.kind > aString && k.kind != foreign {
			k.drop()
		}
	}
	k.purge()
	if as == aString || !k.dropped && !(k.extended && as == aSorted) {
		k.head, k.hasHead = head{extended: as == aStream}, false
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
func (k *key) empty() bool {
	switch k.kind {
	case aHash:
		return !k.any()
	case aList:
		return k.last == k.first
	case aStream:
		return false
	}
	return k.count <= 0
}

// writeHead ends every change of a key that is not a string. It removes the key if no elements are
// left.
func (k *key) writeHead() {
	if k.empty() {
		k.w.noteChange(k, true)
		k.Sorted().removeRanks()
		if k.extended && (k.kind == aHash || k.kind == aList && k.reclaiming) {
			k.drop() // it has records besides its elements
		} else {
			k.vacate(k.extended && k.kind == aSorted)
		}
		return
	}
	k.w.noteChange(k, false)
	if !k.extended && k.needsExtending() {
		k.extend()
	}
	if k.extended && k.kind == aSorted {
		k.Sorted().updateScoreBounds()
		k.Sorted().updateRanks()
	}
	if k.extended || k.kind != aHash || !k.hasHead {
		k.storeHead()
	}
}

func (k *key) storeHead() {
	k.w.put(k.home([]byte(markHead)), k.encode(), k.expire)
	k.hasHead = true
}

// queueMemory is how many seconds an emptied sorted set keeps its extended head.
const queueMemory = 300

// vacate ends a key that has no live records left. The head remains while dead records do. For a
// queue it remains for a while, so that the next push need not look for native fields among the
// deleted members.
func (k *key) vacate(queue bool) {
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

// clear deletes the key. Its cost does not depend on the key's size.
func (k *key) clear() {
	switch k.kind {
	case nothing:
		k.purge()
	case aString:
		k.w.noteChange(k, true)
		k.w.remove(k.home())
		k.endRecordExpiry()
		k.forget()
	default:
		k.w.noteChange(k, true)
		k.drop()
	}
}

// setString makes the key a string with an expiry as records store it.
func (k *key) setString(value []byte, expire uint32) { k.assign(value, recordExpiry(expire)) }

// assign makes the key a string.
func (k *key) assign(value []byte, e expiry) {
	if k.kind > aString {
		k.drop()
	} else if k.kind == aString {
		k.endRecordExpiry()
	}
	k.purge()
	k.forget()
	k.kind = aString
	k.setRecordExpiry(e)
	k.change(value)
}

// change gives a string another value and keeps its expiry.
func (k *key) change(value []byte) {
	k.become(aString)
	k.str = value
	k.w.put(k.home(), value, k.expire)
	k.w.noteChange(k, false)
}

// openToReplace opens a key that is about to become a string. It reads the old string only if the
// caller needs it, or to withdraw the notice of its expiry.
func (w *Tx) openToReplace(name []byte, needsOld bool) *key {
	if needsOld || w.ExpiryNotices {
		return w.open(name)
	}
	k := w.at(name)
	k.openHead()
	return k
}

// StoredString returns the string under a name as native clients read it, without the milliseconds
// of its expiry.
func (w *Tx) StoredString(name []byte) (value []byte, exist bool) {
	v, exist := w.get(w.at(name).home())
	return v.User, exist
}
