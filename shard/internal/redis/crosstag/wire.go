package crosstag

import (
	"bytes"
	"encoding/binary"
	"slices"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/varint"
)

// Every payload begins with payloadMarker (mark below), which no native operation does. Numbers are
// unsigned varints, and byte strings have their length first.
//
//	rehearse  mark 'R' commands, where a command of one word names a key to preview
//	outline   mark 'O' commands, likewise, but strings are returned as if they were empty
//	fetch     mark 'F' now query...
//	prefetch  mark 'P' now limit query..., answered until the result has limit bytes
//	query     flags lower upper rows bytes
//	track     mark 'T' access
//	writes    mark effects, of which the first may be a note with an access
//	access    tracker tooMany (name deadline overwritten)...
//
// The result of the first five is a header and entries:
//
//	header    flags, u64 Unix milliseconds, u32 bytes of the commands or prefetches answered
//	entry     'p' key value | 'a' key | 's' keysOnly lower upper count (key value)...
const (
	payloadMarker = 0xff

	kindRehearse = 'R'
	kindOutline  = 'O'
	kindFetch    = 'F'
	kindPrefetch = 'P' // needs clusterversion.FurtherLocks
	kindTrack    = 'T'
	prefixLen    = 2

	entryPresent = 'p'
	entryAbsent  = 'a'
	entrySpan    = 's'

	headerLen = 1 + 8 + 4
)

// Owns reports whether a payload of a step is one of this package.
func Owns(payload []byte) bool { return len(payload) > 0 && payload[0] == payloadMarker }

// Effects returns the effects in the payload of a Prepare or Decide.
func Effects(payload []byte) []byte { return payload[1:] }

// AccessOf returns the writer and the reads that client caches must learn with effects, or nil.
func AccessOf(effects []byte) *redis.Access {
	note := keystore.NoteOf(effects)
	if note == nil {
		return nil
	}
	d := varint.Decoder{Rest: note}
	return decodeAccess(&d)
}

// resultHeader is the part of a result that describes its primary.
type resultHeader struct {
	watchBroken   bool // A watched key has changed.
	tracksExpiry  bool
	sawCompaction bool  // A compaction may have dropped records that are alive for the home.
	nowMillis     int64 // nowMillis is the Unix time, or 0 if that is not confirmed.
	answeredBytes int
}

func (h *resultHeader) encode(b []byte) {
	b[0] = boolByte(h.watchBroken) | boolByte(h.tracksExpiry)<<1 | boolByte(h.sawCompaction)<<2
	binary.BigEndian.PutUint64(b[1:], uint64(h.nowMillis))
	binary.BigEndian.PutUint32(b[9:], uint32(h.answeredBytes))
}

func decodeHeader(b []byte) resultHeader {
	return resultHeader{b[0]&1 != 0, b[0]&2 != 0, b[0]&4 != 0, int64(binary.BigEndian.Uint64(b[1:])), int(binary.BigEndian.Uint32(b[9:]))}
}

// NoteCompaction completes the result of a Read step, given the store's DroppedExpiry after it. An
// evaluation keeps its time while it fetches, so a compaction may drop records that are alive for
// it.
func NoteCompaction(payload, result []byte, dropped uint32) {
	d := varint.Decoder{Rest: payload[1:]}
	kind := d.Uint()
	if (kind == kindFetch || kind == kindPrefetch) && uint64(dropped) > d.Uint() && len(result) >= headerLen {
		h := decodeHeader(result)
		h.sawCompaction = true
		h.encode(result)
	}
}

func fetchHeader(kind byte, now uint32) []byte {
	return varint.Append([]byte{payloadMarker, kind}, uint64(now))
}

// remainingReads returns a payload without its first commands or prefetches, or nil if none is
// left. It is a copy, because a message may still refer to the payload.
func remainingReads(payload []byte, answeredBytes int) []byte {
	d := varint.Decoder{Rest: payload[prefixLen:]}
	if payload[1] == kindPrefetch {
		d.Uint()
		d.Uint()
	}
	if payload[1] == kindFetch || answeredBytes >= len(d.Rest) {
		return nil
	}
	return slices.Concat(payload[:len(payload)-len(d.Rest)], d.Rest[answeredBytes:])
}

// query asks for the record at lower if rowLimit is 0, and otherwise for a first part of a range.
type query struct {
	lower, upper        []byte
	reverse, keysOnly   bool
	rowLimit, byteLimit int
}

// crossesHashKeys reports whether a query is for a range that several partitions may have.
func (q *query) crossesHashKeys() bool {
	if q.rowLimit == 0 {
		return false
	}
	hash, _, ok := engine.SplitKey(q.lower)
	return !ok || bytes.Compare(q.upper, engine.AppendNextHashKey(nil, hash)) > 0
}

func (q *query) append(dst []byte) []byte {
	dst = varint.AppendBytes(varint.AppendBytes(append(dst, boolByte(q.reverse)|boolByte(q.keysOnly)<<1), q.lower), q.upper)
	return varint.Append(dst, uint64(q.rowLimit), uint64(q.byteLimit))
}

func boolByte(set bool) byte {
	if set {
		return 1
	}
	return 0
}

// appendAccess appends an access without its reads, which appendRead adds.
func appendAccess(dst []byte, a *redis.Access) []byte {
	return append(varint.Append(dst, uint64(a.By.Subscription), uint64(a.By.Client)), boolByte(a.By.Reads), boolByte(a.TooMany))
}

func appendRead(dst []byte, r *redis.KeyRead) []byte {
	return append(varint.Append(varint.AppendBytes(dst, r.Name), uint64(r.Deadline)), boolByte(r.Overwritten))
}

func decodeQuery(d *varint.Decoder) query {
	flags := d.Uint()
	return query{
		reverse: flags&1 != 0, keysOnly: flags&2 != 0, lower: d.Bytes(), upper: d.Bytes(), rowLimit: d.UpTo(maxRows), byteLimit: d.UpTo(maxRoundBytes),
	}
}

// decodeAccess takes the rest of the input.
func decodeAccess(d *varint.Decoder) *redis.Access {
	by := proto.Tracker{Subscription: int64(d.Uint()), Client: int64(d.Uint()), Reads: d.Uint() != 0}
	a := &redis.Access{By: by, TooMany: d.Uint() != 0}
	for d.More() {
		a.Reads = append(a.Reads, redis.KeyRead{Name: bytes.Clone(d.Bytes()), Deadline: int64(d.Uint()), Overwritten: d.Uint() != 0})
	}
	return a
}
