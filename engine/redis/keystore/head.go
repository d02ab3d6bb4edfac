package keystore

import (
	"bytes"
	"encoding/binary"
	"strconv"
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
	kind     Kind
	extended bool
	// count is the number of elements; see Key.Size for hashes. A list has the positions from first
	// up to last.
	count       int64
	first, last int64
	// size is the length of a string, and chunk that of its chunks.
	size, chunk int64

	expiresAt  int64 // Unix milliseconds; 0: never
	rounded    bool  // expiresAt is a coarse expiry that a plain key has rounded up
	generation uint64
	// reclaiming says that the key has dead records. With dropped they include the earlier
	// generations and the hash fields that the current one does not list.
	reclaiming, dropped bool
	// staged says that the listings of a hash may hold the values, until those have been moved
	// home.
	staged bool
	// converting says that the records from the sort key cursor on are still those of a plain key
	// whose expiry was oldExpire.
	converting bool
	cursor     []byte
	oldExpire  uint32
	// soonest is a lower bound of the seconds in a hash's markDeadline records; 0: there are none.
	soonest uint32
	// low and high are prefixes of the first and the last markScore record; nil: unknown. high
	// may also lie beyond the last one.
	low, high []byte
	// rankCounts is the top level of a sorted set's rank index; nil: there is none. Its leaves from
	// the position undivided on may be oversized; nil: none is.
	rankCounts, undivided []byte
	// meta is the state of a stream. Its records below the sort key trimmed are dead.
	meta, trimmed []byte
	// runs describes a list whose positions are not consecutive (listruns.go). It has a count.
	runs []byte
	// rewritten says that the records may differ from those of the key's source; see rewritten.go.
	rewritten bool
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
	tagStaged     = 13
	tagRuns       = 20
	tagSize       = 32
	tagChunk      = 33

	firstHint     = 64
	tagLow        = 64
	tagHigh       = 65
	tagRankCounts = 66
	tagUndivided  = 67
	tagRounded    = 68
	tagRewritten  = 69
)

// maxPositions bounds list positions and element counts.
const maxPositions = 1 << 62

func parseHead(text []byte) (h head) {
	var ok bool
	if len(text) >= 2 && text[0] == extendedFormat {
		h.kind, h.extended = Kind(text[1]), true
		ok = h.kind < KindForeign && h.parseAttributes(text[2:]) && (h.kind != KindString || h.hasValidChunks())
	} else {
		ok = h.parsePlain(text)
	}
	if !ok || h.first > h.last || min(h.first, h.count) < -maxPositions || max(h.last, h.count) > maxPositions {
		return head{kind: KindForeign}
	}
	return h
}

func (h *head) parsePlain(text []byte) bool {
	word, rest, _ := bytes.Cut(text, []byte(" "))
	from, to, _ := bytes.Cut(rest, []byte(" "))
	var err, other error
	switch string(word) {
	case "hash":
		h.kind = KindHash
		return len(rest) == 0
	case "list":
		h.kind = KindList
		h.first, err = strconv.ParseInt(string(from), 10, 64)
		h.last, other = strconv.ParseInt(string(to), 10, 64)
		return err == nil && other == nil
	case "set":
		h.kind = KindSet
	case "zset":
		h.kind = KindSorted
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
		case tagSize:
			h.size = number
		case tagChunk:
			h.chunk = number
		case tagExpiresAt:
			h.expiresAt = number
		case tagGeneration:
			h.generation = uint64(number)
		case tagReclaiming:
			h.reclaiming = true
		case tagDropped:
			h.dropped = true
		case tagStaged:
			h.staged = true
		case tagConverting:
			h.converting, h.cursor = true, value
		case tagOldExpire:
			h.oldExpire = uint32(number)
		case tagSoonest:
			h.soonest = uint32(number)
		case tagMeta:
			h.meta = value
		case tagRuns:
			h.runs = value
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
		case tagRewritten:
			h.rewritten = true
		default:
			if tag < firstHint {
				return false
			}
		}
	}
	return true
}

func (h *head) encode() []byte { return h.appendTo(make([]byte, 0, h.likelySize())) }

func (h *head) likelySize() int {
	return 48 + len(h.low) + len(h.high) + len(h.rankCounts) + len(h.meta) + len(h.runs)
}

func (h *head) appendTo(text []byte) []byte {
	if h.extended {
		return h.appendExtended(text)
	}
	text = append(text, kindNames[h.kind]...)
	switch h.kind {
	case KindSet, KindSorted:
		text = strconv.AppendInt(append(text, ' '), h.count, 10)
	case KindList:
		text = strconv.AppendInt(append(text, ' '), h.first, 10)
		text = strconv.AppendInt(append(text, ' '), h.last, 10)
	}
	return text
}

func (h *head) appendExtended(text []byte) []byte {
	text = append(text, extendedFormat, byte(h.kind))
	add := func(tag byte, present bool, value []byte) {
		if present {
			text = append(binary.AppendUvarint(append(text, tag), uint64(len(value))), value...)
		}
	}
	number := func(tag byte, n int64) {
		if n != 0 {
			var room [binary.MaxVarintLen64]byte
			add(tag, true, binary.AppendVarint(room[:0], n))
		}
	}
	number(tagCount, h.count)
	number(tagFirst, h.first)
	number(tagLast, h.last)
	number(tagSize, h.size)
	number(tagChunk, h.chunk)
	number(tagExpiresAt, h.expiresAt)
	number(tagGeneration, int64(h.generation))
	add(tagReclaiming, h.reclaiming, nil)
	add(tagDropped, h.dropped, nil)
	add(tagStaged, h.staged, nil)
	add(tagConverting, h.converting, h.cursor)
	number(tagOldExpire, int64(h.oldExpire))
	number(tagSoonest, int64(h.soonest))
	add(tagMeta, h.meta != nil, h.meta)
	add(tagTrimmed, h.trimmed != nil, h.trimmed)
	add(tagRuns, h.runs != nil, h.runs)
	add(tagLow, h.low != nil, h.low)
	add(tagHigh, h.high != nil, h.high)
	add(tagRankCounts, h.rankCounts != nil, h.rankCounts)
	add(tagUndivided, h.undivided != nil, h.undivided)
	add(tagRounded, h.rounded, nil)
	add(tagRewritten, h.rewritten, nil)
	return text
}
