package keystore

import (
	"encoding/binary"
	"time"

	"pegasus/engine"
	"pegasus/engine/rrdb"
)

// A record's header has an expiry in seconds. Strings and plain keys round their deadline up to it,
// and keep the milliseconds in a markExact record. That record has the same expiry in its header
// and applies only while the key's does, so writers that know nothing of it cannot be misled. It is
// read in the key's last second, and by commands that report the deadline. It also keeps a deadline
// that is too late for a header.

// Expiry is the time at which a key or a field ends.
type Expiry struct {
	At int64 // Unix milliseconds; 0: never
	// Coarse allows rounding up to a whole second, which saves the markExact record.
	Coarse bool
	// persistent is set instead of At for a string that must not get an expiry from the table's
	// default TTL or compaction rules. Its header says forever.
	persistent bool
}

const (
	// A time in whole seconds is coarse if it is further away than this, in milliseconds.
	exactSeconds = 60_000
	// The same for a time that was given in milliseconds.
	exactMillis = 600_000

	// LastRounded is the latest deadline that a header can hold, in Unix milliseconds.
	LastRounded = 1000 * (engine.LastExpiry + engine.EpochOffset)

	forever = engine.Forever
)

// MayRound reports whether a time in whole seconds is far enough away, in milliseconds, to be
// coarse. inSeconds says that the client gave it in seconds.
func MayRound(away int64, inSeconds bool) bool {
	return away > exactMillis || away > exactSeconds && inSeconds
}

// RoundedUp returns the deadline that a coarse expiry is stored with.
func (e Expiry) RoundedUp() int64 { return max(millisOf(secondOf(e.At)), e.At) }

// Now returns the time of the evaluation in Unix milliseconds.
func (w *Tx) Now() int64 { return w.Env.Now() }

func millisOf(second uint32) int64 { return 1000 * (int64(second) + engine.EpochOffset) }

// secondOf returns the expiry of a record that must last until a deadline, at most the year 2152.
func secondOf(at int64) uint32 {
	if at == 0 {
		return 0
	}
	return uint32(min(max((at-1)/1000+1-engine.EpochOffset, 2), engine.LastExpiry))
}

// recordExpiry converts the expiry in a record's header.
func recordExpiry(second uint32) Expiry {
	if second == 0 || second == forever {
		return Expiry{persistent: second == forever}
	}
	return Expiry{At: millisOf(second), Coarse: true}
}

// DeadlineOfRecord converts the expiry that a native client has read from a string to Unix
// milliseconds, or to 0 if the string has none.
func DeadlineOfRecord(expires time.Time) int64 {
	if expires.IsZero() || expires.UnixMilli() == millisOf(forever) {
		return 0
	}
	return expires.UnixMilli()
}

// DefaultExpiry returns the expiry of a key that is created without one.
func (w *Tx) DefaultExpiry() Expiry { return recordExpiry(w.Env.Lasting()) }

// lasting returns the expiry of records that stay until they are deleted.
func (w *Tx) lasting() uint32 {
	if w.Env.DefaultTTL != 0 {
		return forever
	}
	return 0
}

func encodeMillis(at int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(at)) }

// decodeMillis returns 0 for a value of another size.
func decodeMillis(value []byte) int64 {
	if len(value) != 8 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(value))
}

// Expiry returns the key's expiry.
func (k *Key) Expiry() Expiry {
	switch {
	case k.extended:
		return Expiry{k.expiresAt, k.rounded, k.expiresAt == 0 && k.w.Env.PrimaryFilters()}
	case k.expire == 0, k.expire == forever:
		return recordExpiry(k.expire)
	case k.exact == 0:
		k.exact = -1
		raw := k.home([]byte(markExact))
		if v, exist := k.w.get(raw); exist && secondOf(decodeMillis(v.User)) == k.expire {
			k.exact = decodeMillis(v.User)
			k.w.relyOnDeadline(raw, k.exact)
		}
	}
	if k.exact > 0 {
		return Expiry{At: k.exact}
	}
	return recordExpiry(k.expire)
}

// Deadline returns the key's expiry in Unix milliseconds, or 0 if it has none.
func (k *Key) Deadline() int64 { return k.Expiry().At }

// hasExpired reports whether a key with a live string or head record has expired.
func (k *Key) hasExpired() bool {
	if k.extended {
		// Unconverted records vanish at their old expiry, and a part of a key must not outlive
		// them. Only releases up to 1.6.0 store a later deadline with such records.
		return k.expiresAt != 0 && k.expiresAt <= k.w.Now() || k.converting && engine.Expired(k.oldExpire, k.w.Env.NowEpoch)
	}
	return k.expire == k.w.Env.NowEpoch+1 && k.Deadline() <= k.w.Now()
}

// setRecordExpiry chooses the expiry for the next records of a string or a plain key.
func (k *Key) setRecordExpiry(e Expiry) {
	k.expire, k.exact = secondOf(e.At), 0
	if e.persistent && k.kind == KindString {
		k.expire = forever
	}
	if e.At == 0 || e.Coarse && e.At <= LastRounded {
		k.removeExact() // an earlier deadline may have fallen into the same second
	} else {
		k.exact = e.At
		k.w.put(k.home([]byte(markExact)), encodeMillis(e.At), k.expire)
	}
	if e.At != 0 && k.w.ExpiryNotices {
		k.addEntry(markNotice, k.Deadline())
	}
}

// endRecordExpiry removes what setRecordExpiry has written. The notice of a past expiry stays.
func (k *Key) endRecordExpiry() {
	if k.extended || k.expire == 0 {
		return
	}
	if k.w.ExpiryNotices && k.Deadline() > k.w.Now() {
		k.w.remove(k.dueEntry(markNotice, k.Deadline()))
	}
	k.removeExact()
}

// removeExact removes the markExact record if it applies to the key.
func (k *Key) removeExact() {
	if k.Deadline() != 0 && k.exact > 0 {
		k.w.remove(k.home([]byte(markExact)))
		k.exact = -1
	}
}

// setExpiresAt sets the deadline in an extended head. A visit that is scheduled for an earlier
// deadline schedules the next one, so a sliding expiry writes only the head.
func (k *Key) setExpiresAt(e Expiry) {
	if e.At != 0 && (k.expiresAt == 0 || e.At < k.expiresAt) {
		k.schedule(e.At)
	}
	k.expiresAt, k.rounded = e.At, e.Coarse
}

// ExpireAt sets the expiry of a key that exists. It returns false, and leaves the expiry as it is,
// if convertFor does. That never happens to a string.
func (k *Key) ExpireAt(e Expiry) bool {
	if k.isPlainString() {
		e.persistent = e.At == 0 && k.w.Env.PrimaryFilters()
		k.Assign(k.str, e)
		return true
	}
	if !k.extended {
		if all, ok := k.rewritable(e); ok {
			k.w.noteChange(k, false)
			was := k.expire
			k.endRecordExpiry()
			k.setRecordExpiry(e)
			for _, r := range all {
				if r.Expire != k.expire && !(k.kind == KindHash && isOwnExpiry(r.Expire, was)) {
					k.w.put(r.raw, r.User, k.expire)
				}
			}
			k.storeHead()
			return true
		}
		k.extend()
	}
	if !k.convertFor(e) {
		return false
	}
	k.w.noteChange(k, false)
	k.setExpiresAt(Expiry{At: e.At}) // the head needs no rounding
	k.storeHead()
	return true
}

// KeepPersistent is PERSIST for a key without an expiry. It keeps the table's default TTL and
// compaction rules from giving the key one. Its result is that of ExpireAt.
func (k *Key) KeepPersistent() bool {
	switch env := k.w.Env; {
	case k.converting:
		return k.convertFor(k.Expiry())
	case k.kind == KindHash && !k.hasHead && env.HasFilter() && len(k.hash) > 0:
		k.storeHead() // they spare the records under a head
	case !k.isPlainString() || k.expire != 0:
	case env.PrimaryFilters():
		k.expire = forever
		k.w.put(k.home(), k.str, forever)
	case env.FilteredUntilUS != 0:
		// Before the removal of the setting, a compaction on any replica may have set an expiry.
		if v, exist := k.w.get(k.home()); exist && engine.TimetagTimestamp(v.Timetag) <= env.FilteredUntilUS {
			k.w.put(k.home(), k.str, 0)
		}
	}
	return true
}

// isOwnExpiry reports whether the expiry in a field's header is the field's own, given the one that
// the records of its key have.
func isOwnExpiry(expire, ofKey uint32) bool {
	return expire != ofKey && expire != 0 && expire != forever
}

// renewable limits the plain keys that are rewritten when their expiry changes again. Applications
// renew an expiry with every request, so a larger key gets an extended head instead.
var renewable = quota{records: 8, bytes: 2 << 10}

// rewritable returns the records of a plain key if it can stay plain with a new expiry.
func (k *Key) rewritable(e Expiry) (all []record, ok bool) {
	if k.expire == 0 {
		all, ok = k.fewRecords(true)
	} else {
		all, ok = k.renewableRecords()
	}
	if !ok || k.kind != KindHash || e.At == 0 {
		return all, ok
	}
	for _, r := range all {
		if isOwnExpiry(r.Expire, k.expire) && r.Expire >= secondOf(e.At) {
			return nil, false // the header cannot hold both
		}
	}
	return all, true
}

func (k *Key) renewableRecords() (all []record, ok bool) {
	all, next := k.w.collect(k.contents(), nil, true, renewable)
	size := 0
	for _, r := range all {
		size += len(r.raw) + len(r.User)
	}
	return all, next == nil && size <= renewable.bytes
}

// Uncertain reports whether a stored string is in its last second, in which only a Redis command
// can tell whether it has expired.
func Uncertain(env *rrdb.Env, stored []byte) bool {
	v, err := engine.ParseValue(env.DataVersion, stored)
	return err == nil && v.Expire == env.NowEpoch+1
}
