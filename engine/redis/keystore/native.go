package keystore

import (
	"bytes"
	"time"

	"pegasus/engine"
)

// Native clients share strings and hash fields with Redis clients. Under a key with a head, a
// native write has the effect of the matching Redis command on that head, or is refused if that
// command would fail with WRONGTYPE. Records without a head are not restricted.

// RawCopies remembers when native clients wrote heads. Tools of earlier releases copy keys record
// by record, and the elements that follow such a head are already counted in it. The zero value is
// ready.
type RawCopies struct {
	first, last int64 // timestamps of the heads
	active      int64 // timestamp of the latest record of any of their keys
}

const (
	// rawCopyPause is the time without a record after which a raw copy is over.
	rawCopyPause = 5 * time.Minute
	// rawCopyLimit is the time that one key may take. Later writes under its head are checked, and
	// do not prolong the copy, so that an application's writes cannot keep it open.
	rawCopyLimit = time.Hour
)

// NoteHead records that a native write with a timestamp has stored a head.
func (c *RawCopies) NoteHead(timestamp int64) {
	if timestamp-c.active > rawCopyPause.Microseconds() {
		c.first = timestamp
	}
	c.last, c.active = timestamp, timestamp
}

// NoteElement records that a native write with a timestamp has continued a copy.
func (c *RawCopies) NoteElement(timestamp int64) { c.active = timestamp }

func (c *RawCopies) include(head engine.Value, nowMillis int64) bool {
	written := engine.TimetagTimestamp(head.Timetag)
	return c.first <= written && written <= c.last && nowMillis-c.active/1000 <= rawCopyPause.Milliseconds() &&
		nowMillis-written/1000 <= rawCopyLimit.Milliseconds()
}

// NativeVerdict is the outcome for the records of a native write.
type NativeVerdict uint8

// The verdicts.
const (
	NativeUnrelated NativeVerdict = iota // the caller stores the records
	NativeCopied                         // likewise, and they continue a raw copy
	NativeAdopted                        // the transaction has them, with the changes of the heads
	NativeRefused                        // the caller discards the transaction
)

// nativeRole is the meaning that a record has for Redis clients.
type nativeRole uint8

const (
	roleInternal nativeRole = iota
	roleString
	roleField
	roleHead
)

// nativeKey returns the unread key of a record, which replaces the previous one.
func (w *Tx) nativeKey(raw []byte) (k *Key, role nativeRole) {
	hash, sort, _ := engine.SplitKey(raw)
	name, plain := named(hash, sort)
	if len(hash) == 0 || !plain && bytes.Equal(name, hash) {
		return nil, roleInternal
	}
	w.hash, w.firstKey.w = hash, nil
	k = w.at(name)
	rest := k.homeSortKey(raw)
	switch name, escaped := bytes.CutPrefix(rest, []byte(markName)); {
	case len(rest) == 0:
		role = roleString
	case string(rest) == markHead:
		role = roleHead
	case escaped == (escape(name) != nil):
		role = roleField
	}
	return k, role
}

// openNative reads a key's head. managed is false if it has none, or is being copied.
func (k *Key) openNative(copies *RawCopies) (managed, copied bool) {
	raw := k.home([]byte(markHead))
	v, exist := k.w.get(raw)
	if !exist {
		return false, false
	}
	if copies.include(v, k.w.Now()) {
		return false, true
	}
	k.setHead(raw, v)
	return k.kind != KindForeign, false
}

// NativeRecord returns the stored value that an atomic operation of a native client works on. The
// remains of an expired or deleted key count as absent.
func (w *Tx) NativeRecord(raw []byte, copies *RawCopies) (stored []byte, exist bool) {
	k, role := w.nativeKey(raw)
	if role == roleField {
		if managed, _ := k.openNative(copies); managed && (k.kind == KindNone || k.kind == KindHash) {
			v, exist := k.Field(k.elementOf(raw))
			stored = engine.AppendValueHeader(w.buffer(engine.ValueHeaderLen+len(v.User)), v.Expire, v.Timetag)
			return append(stored, v.User...), exist
		}
	}
	if stored, exist = w.fetch(raw); role == roleString && !isLive(w.Env, stored) {
		k.openHead()
		if k.IsChunked() {
			return k.assembled(true), true
		}
	}
	if exist {
		w.RelyUntil(RecordLiveUntil(w.Env, stored))
	}
	return stored, exist
}

// WriteNative examines the records of a native write, which must stay unchanged until Flush.
func (w *Tx) WriteNative(batch []byte, copies *RawCopies) NativeVerdict {
	verdict := NativeUnrelated
	var seen []byte // the key whose fields have been examined
	for r := engine.ReadBatch(batch); r.Next(); {
		raw := r.Record().Key
		k, role := w.nativeKey(raw)
		if role == roleHead {
			return NativeUnrelated // a tool that copies or clears records
		}
		if role == roleInternal || verdict == NativeAdopted || role == roleField && bytes.Equal(seen, KeyPrefix(raw)) {
			continue
		}
		if role == roleField {
			seen = KeyPrefix(raw)
		}
		switch managed, copied := k.openNative(copies); {
		case copied:
			verdict = NativeCopied
		case managed && role == roleField && k.isPlainHash() && k.expire == 0:
			// The head says nothing about the fields.
		case managed:
			verdict = NativeAdopted
		}
	}
	if verdict != NativeAdopted {
		return verdict
	}
	for r := engine.ReadBatch(batch); r.Next(); {
		if !w.adoptNative(r.Record(), copies) {
			return NativeRefused
		}
	}
	return NativeAdopted
}

// adoptNative writes a record, unless it returns false.
func (w *Tx) adoptNative(r engine.Record, copies *RawCopies) bool {
	v, _ := engine.ParseValue(engine.DataV1, r.Value) // a deletion has none
	gone := r.Delete || engine.Expired(v.Expire, w.Env.NowEpoch)
	if k, role := w.nativeKey(r.Key); role != roleInternal {
		managed, _ := k.openNative(copies)
		if managed && k.IsChunked() && (role == roleString || !gone) {
			k.undivide(role == roleField && !k.hasString())
			k.forget()
			managed, _ = k.openNative(copies)
		}
		switch {
		case !managed:
		case gone && role == roleField:
			k.removeNative(k.elementOf(r.Key))
		case gone:
		case role == roleString:
			if k.Exists() && k.hasHead && !k.hasString() {
				return false
			}
			k.purgeForNative()
		default:
			stored, ok := k.putNative(k.elementOf(r.Key), v)
			if stored || !ok {
				return ok
			}
			// Each field of a plain hash carries the key's expiry, or would outlive the key.
			if k.isPlainHash() && k.expire != 0 && (v.Expire == 0 || v.Expire > k.expire) {
				v.Expire = k.expire
			}
		}
	}
	if r.Delete || engine.TimetagDeleted(v.Timetag) {
		w.remove(r.Key)
	} else {
		w.put(r.Key, v.User, v.Expire)
	}
	return true
}

func (k *Key) isPlainHash() bool { return k.kind == KindHash && !k.extended }

func (k *Key) hasString() bool {
	_, exist := k.w.get(k.home())
	return exist
}

// purgeForNative is purge for a write that cannot publish the expiry itself.
func (k *Key) purgeForNative() {
	if k.expired != nil && k.expired.extended && k.w.ExpiryNotices && !k.expired.hasLostItsFields() {
		k.addEntry(markNotice, k.w.Now()-1)
	}
	k.purge()
}

// putNative prepares a key for a native field. stored means that it has written the field too.
func (k *Key) putNative(name []byte, v engine.Value) (stored, ok bool) {
	if k.kind == KindHash && k.Hash().hasExpiredFields() || k.isPlainHash() && k.expire != 0 {
		k.Exists() // the field must not inherit the expiry of a hash without fields
	}
	k.purgeForNative()
	switch {
	case k.kind > KindHash:
		return false, false
	case k.kind == KindNone && k.dropped: // the reaper spares only the fields of a hash
		if k.hasString() {
			return false, false
		}
		k.create(KindHash, Expiry{})
	case k.kind == KindNone && k.hasHead:
		k.vacate(false) // the head of an emptied sorted set says that there are no fields
	}
	if !k.extended {
		return false, true
	}
	at := int64(0)
	if isOwnExpiry(v.Expire, k.oldExpire) {
		at = millisOf(v.Expire)
	}
	k.Hash().PutField(name, v.User, at)
	k.Save()
	return true, true
}

// removeNative removes a field or member as HDEL, SREM or ZREM does, if native clients see it.
func (k *Key) removeNative(name []byte) {
	switch {
	case !k.elementsAtHome():
	case k.kind == KindHash && k.extended:
		k.Hash().EndChanges(k.Hash().RemoveField(name))
	case k.kind == KindSet:
		k.Set().Remove([][]byte{name})
	case k.kind == KindSorted:
		if score, exist := k.Sorted().Score(name); exist {
			k.Sorted().Remove([]Scored{{Name: name, Score: score}})
		}
	}
}

// ReadNative is NativeRecord for a partition that may have no Redis keys.
func (w *Tx) ReadNative(raw []byte, copies *RawCopies) (v engine.Value, exist bool) {
	var stored []byte
	if w.Env.RedisHeads {
		stored, exist = w.NativeRecord(raw, copies)
	} else {
		stored, exist = w.fetch(raw)
	}
	if !exist {
		return engine.Value{}, false
	}
	return live(w.Env, stored, &w.Stored)
}

// BufferNative is WriteNative that leaves no record to the caller. It returns false if the write is
// refused.
func (w *Tx) BufferNative(batch []byte, copies *RawCopies) bool {
	if w.Env.RedisHeads {
		if verdict := w.WriteNative(batch, copies); verdict >= NativeAdopted {
			return verdict == NativeAdopted
		}
	}
	for r := engine.ReadBatch(batch); r.Next(); {
		record := r.Record()
		v, _ := engine.ParseValue(engine.DataV1, record.Value) // a deletion has none
		w.write(write{key: record.Key, value: v.User, expire: v.Expire, gone: record.Delete})
	}
	return true
}
