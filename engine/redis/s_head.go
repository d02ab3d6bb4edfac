package redis

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"pegasus/engine"
)

// head is the content of a head record, which has one of two formats.
//
// A plain head is text: "hash", "set COUNT", "zset COUNT" or "list FIRST LAST". All records of the
// key carry its expiry, so the store removes them by itself.
//
// An extended head is extendedFormat, the kind, and attributes: a tag, a uvarint length and a value
// each. The key's deadline is only in the head, so that it can change without touching the
// elements; the due index (due.go) has the key removed. Releases that know only plain heads refuse
// such a key, so a key stays plain until it needs an attribute.
type head struct {
	kind     kind
	extended bool
	// count is the number of elements; see key.size for hashes. A list has the positions from first
	// up to last.
	count       int64
	first, last int64

	expiresAt  int64 // Unix milliseconds; 0: never
	rounded    bool  // expiresAt is a coarse expiry that a plain key has rounded up
	generation uint64
	// reclaiming says that the key has dead records. With dropped they include the earlier
	// generations and the hash fields that the current one does not list.
	reclaiming, dropped bool
	// converting says that the records from the sort key cursor on are still those of a plain key
	// whose expiry was oldExpire.
	converting bool
	cursor     []byte
	oldExpire  uint32
	// soonest is a lower bound of the seconds in a hash's markDeadline records; 0: there are none.
	soonest uint32
	// low and high are prefixes of the first and the last markScore record; nil: unknown.
	low, high []byte
	// rankCounts is the top level of a sorted set's rank index; nil: there is none. Its leaves from
	// the position undivided on may be oversized; nil: none is.
	rankCounts, undivided []byte
	// meta is the state of a stream. Its records below the sort key trimmed are dead.
	meta, trimmed []byte
}

const extendedFormat = 2

// The tags of attributes. A release refuses a key with an unknown tag below firstHint. It drops
// unknown hints when it writes the head, which tells a later release that an index is out of date.
const (
	tagCount      = 1
	tagFirst      = 2
	tagLast       = 3
	tagExpiresAt  = 4
	tagGeneration = 5
	tagReclaiming = 6
	tagDropped    = 7
	tagConverting = 8 // the value is the cursor
	tagOldExpire  = 9
	tagSoonest    = 10
	tagMeta       = 11
	tagTrimmed    = 12

	firstHint     = 64
	tagLow        = 64
	tagHigh       = 65
	tagRankCounts = 66
	tagUndivided  = 67
	tagRounded    = 68
)

// maxPositions bounds list positions and element counts.
const maxPositions = 1 << 62

func parseHead(text []byte) (h head) {
	var ok bool
	if len(text) >= 2 && text[0] == extendedFormat {
		h.kind, h.extended = kind(text[1]), true
		ok = h.kind != aString && h.kind < foreign && h.parseAttributes(text[2:])
	} else {
		ok = h.parsePlain(text)
	}
	if !ok || h.first > h.last || min(h.first, h.count) < -maxPositions || max(h.last, h.count) > maxPositions {
		return head{kind: foreign}
	}
	return h
}

func (h *head) parsePlain(text []byte) bool {
	word, rest, _ := bytes.Cut(text, []byte(" "))
	from, to, _ := bytes.Cut(rest, []byte(" "))
	var err, other error
	switch string(word) {
	case "hash":
		h.kind = aHash
		return len(rest) == 0
	case "list":
		h.kind = aList
		h.first, err = strconv.ParseInt(string(from), 10, 64)
		h.last, other = strconv.ParseInt(string(to), 10, 64)
		return err == nil && other == nil
	case "set":
		h.kind = aSet
	case "zset":
		h.kind = aSorted
	default:
		return false
	}
	h.count, err = strconv.ParseInt(string(from), 10, 64)
	return err == nil && len(to) == 0
}

func (h *head) parseAttributes(rest []byte) bool {
	for len(rest) > 0 {
		tag := rest[0]
		size, n := binary.Uvarint(rest[1:])
		if n <= 0 || size > uint64(len(rest)-1-n) {
			return false
		}
		value := rest[1+n:][:size:size]
		rest = rest[1+n+int(size):]
		number, _ := binary.Varint(value)
		switch tag {
		case tagCount:
			h.count = number
		case tagFirst:
			h.first = number
		case tagLast:
			h.last = number
		case tagExpiresAt:
			h.expiresAt = number
		case tagGeneration:
			h.generation = uint64(number)
		case tagReclaiming:
			h.reclaiming = true
		case tagDropped:
			h.dropped = true
		case tagConverting:
			h.converting, h.cursor = true, value
		case tagOldExpire:
			h.oldExpire = uint32(number)
		case tagSoonest:
			h.soonest = uint32(number)
		case tagMeta:
			h.meta = value
		case tagTrimmed:
			h.trimmed = value
		case tagLow:
			h.low = value
		case tagHigh:
			h.high = value
		case tagRankCounts:
			h.rankCounts = value
		case tagUndivided:
			h.undivided = value
		case tagRounded:
			h.rounded = true
		default:
			if tag < firstHint {
				return false
			}
		}
	}
	return true
}

func (h *head) encode() []byte {
	if h.extended {
		return h.encodeExtended()
	}
	text := append(make([]byte, 0, 24), kindNames[h.kind]...)
	switch h.kind {
	case aSet, aSorted:
		text = strconv.AppendInt(append(text, ' '), h.count, 10)
	case aList:
		text = strconv.AppendInt(append(text, ' '), h.first, 10)
		text = strconv.AppendInt(append(text, ' '), h.last, 10)
	}
	return text
}

func (h *head) encodeExtended() []byte {
	text := append(make([]byte, 0, 48+len(h.low)+len(h.high)+len(h.rankCounts)+len(h.meta)), extendedFormat, byte(h.kind))
	add := func(tag byte, present bool, value []byte) {
		if present {
			text = append(binary.AppendUvarint(append(text, tag), uint64(len(value))), value...)
		}
	}
	number := func(tag byte, n int64) {
		var room [binary.MaxVarintLen64]byte
		add(tag, n != 0, binary.AppendVarint(room[:0], n))
	}
	number(tagCount, h.count)
	number(tagFirst, h.first)
	number(tagLast, h.last)
	number(tagExpiresAt, h.expiresAt)
	number(tagGeneration, int64(h.generation))
	add(tagReclaiming, h.reclaiming, nil)
	add(tagDropped, h.dropped, nil)
	add(tagConverting, h.converting, h.cursor)
	number(tagOldExpire, int64(h.oldExpire))
	number(tagSoonest, int64(h.soonest))
	add(tagMeta, h.meta != nil, h.meta)
	add(tagTrimmed, h.trimmed != nil, h.trimmed)
	add(tagLow, h.low != nil, h.low)
	add(tagHigh, h.high != nil, h.high)
	add(tagRankCounts, h.rankCounts != nil, h.rankCounts)
	add(tagUndivided, h.undivided != nil, h.undivided)
	add(tagRounded, h.rounded, nil)
	return text
}

// open reads a key's type and metadata.
func (w *Work) open(name []byte) *key { return w.openAs(name, nothing) }

// openAs is open for a command that needs a type. It spares hash commands the check whether all
// fields of a plain hash have expired.
func (w *Work) openAs(name []byte, want kind) *key {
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
	if k.kind == aHash && (k.hasExpiredFields() || !k.extended && want != aHash) {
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
		k.removeRanks()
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
		k.updateScoreBounds()
		k.updateRanks()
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

// record is a record that was read in order to be written.
type record struct {
	raw []byte
	engine.Value
}

// quota limits the records that one step reads.
type quota struct{ records, bytes int }

// collect returns the first records of some ranges from a raw key on. next is the raw key of the
// first record beyond the quota, or nil if there is none.
func (w *Work) collect(ranges []keyRange, from []byte, values bool, q quota) (some []record, next []byte) {
	for _, r := range ranges {
		if bytes.Compare(from, r.lower) > 0 {
			r.lower = from
		}
		w.eachOf(part{lower: r.lower, upper: r.upper, keysOnly: !values}, func(raw []byte, v engine.Value) bool {
			if !values {
				raw, v.User = bytes.Clone(raw), nil
			}
			if len(some) == q.records || q.bytes <= 0 {
				next = raw
				return false
			}
			some = append(some, record{raw, v})
			q.bytes -= len(raw) + len(v.User)
			return true
		})
		if next != nil {
			break
		}
	}
	return some, next
}

// openToReplace opens a key that is about to become a string. It reads the old string only if the
// caller needs it, or to withdraw the notice of its expiry.
func (w *Work) openToReplace(name []byte, needsOld bool) *key {
	if needsOld || w.notifiesExpiry() {
		return w.open(name)
	}
	k := w.at(name)
	k.openHead()
	return k
}
