package keystore

import (
	"bytes"
	"encoding/binary"
	"math"

	"pegasus/engine"
	"pegasus/netcore/clusterversion"
)

// skipAfter is how many unwanted records are stepped over before a scan seeks past the rest.
const skipAfter = 32

// appendBehind appends the raw key after the group of records that a record belongs to.
func appendBehind(dst, raw []byte) []byte {
	hash, sort, _ := engine.SplitKey(raw)
	switch name, plain := named(hash, sort); {
	case !plain:
		return engine.AppendNext(dst, raw[:2+len(hash)+len(markTagged)+2+len(name)])
	case string(sort) < markTagged: // keys with this hash tag follow
		return engine.AppendKey(dst, hash, []byte(markTagged))
	case bytes.HasPrefix(sort, []byte(markTagged)): // a malformed record among those
		return append(append(dst, raw...), 0)
	}
	return engine.AppendNextHashKey(dst, hash)
}

// appendNextMatch appends the first raw key after a tagged name that may have a prefix, which that
// name lacks. The names under a hash key are ordered by their length first.
func appendNextMatch(dst, hash, name, prefix []byte) []byte {
	length := max(len(name), len(prefix))
	if len(name) >= len(prefix) && bytes.Compare(name, prefix) > 0 {
		length++
	}
	if length > math.MaxUint16 {
		return engine.AppendKey(dst, hash, []byte(markName))
	}
	dst = engine.AppendKey(dst, hash, []byte(markTagged))
	return append(binary.BigEndian.AppendUint16(dst, uint16(length)), prefix...)
}

// MaxScanBytes is the amount of data after which a step of a scan ends.
const MaxScanBytes = 4 << 20

// markRevisit precedes a position under a hash key whose untagged key has been visited. The tagged
// keys lie among that key's records, so the next step would visit it again.
const markRevisit = "\xff\xffv"

// SharedPosition returns a position of ScanKeys in a form that every server of the cluster knows.
func (w *Tx) SharedPosition(position []byte) []byte {
	if w.Env.Version < clusterversion.KeyCounts {
		return bytes.TrimPrefix(position, []byte(markRevisit))
	}
	return position
}

// Candidate is a name that has live records, but may belong to no key. It is valid while it is
// visited.
type Candidate struct {
	Name []byte

	w        *Tx
	isString bool // its first record proves that
}

// Kind returns the type of the key, or KindNone if it does not exist.
func (c *Candidate) Kind() Kind {
	if c.isString {
		return KindString
	}
	return c.w.KindOf(c.Name)
}

// ScanKeys examines up to count keys of the partition from a position on, and visits those with a
// prefix. The step ends early if visit returns false. next is nil at the end of the partition.
func (w *Tx) ScanKeys(from []byte, count int, prefix []byte, visit func(*Candidate) bool) (next []byte) {
	s := keyScan{Candidate: Candidate{w: w}, left: count, prefix: prefix, visit: visit}
	if from, s.hasPlain = bytes.CutPrefix(from, []byte(markRevisit)); s.hasPlain {
		hash, _, _ := engine.SplitKey(from)
		s.plain = bytes.Clone(hash)
	}
	r := w.rangeOfPrefix(prefix)
	s.seek = r.lower
	if bytes.Compare(from, r.lower) > 0 {
		s.seek = from
	}
	for s.seek != nil && !w.Stopped() {
		lower := bytes.Clone(s.seek)
		s.seek = nil
		w.eachOf(part{lower: lower, upper: r.upper, keysOnly: true, recycled: true}, s.record)
	}
	return s.next
}

// rangeOfPrefix returns the raw keys that may belong to names with a prefix.
func (w *Tx) rangeOfPrefix(prefix []byte) keyRange {
	if tag := HashKey(prefix); w.Env.RedisSingle || len(tag) < len(prefix) && len(tag) <= engine.MaxHashKeyLen {
		return startingWith(engine.AppendKey(nil, w.HashKeyOf(prefix), nil))
	}
	return keyRange{[]byte{}, lastRawKey}
}

// keyScan is the state of ScanKeys.
type keyScan struct {
	Candidate
	prefix []byte
	visit  func(*Candidate) bool

	left, size int    // keys that may still be examined, and the bytes of the visited names
	plain      []byte // the latest untagged key, if hasPlain
	hasPlain   bool
	skipTo     []byte // the records below it are unwanted
	stepped    int    // of those
	seek, next []byte // where this step or the next one continues
}

func (s *keyScan) record(raw []byte, v engine.Value) bool {
	if bytes.Compare(raw, s.skipTo) < 0 {
		if s.stepped++; s.stepped == skipAfter {
			s.seek = s.skipTo
		}
		return s.seek == nil
	}
	w := s.w
	hash, sort, ok := engine.SplitKey(raw)
	if !ok || !w.Env.Owns(raw) {
		return true
	}
	if isDue(hash) {
		s.seek = dueEnd
		return false
	}
	name, plain := named(hash, sort)
	revisit := s.hasPlain && bytes.Equal(hash, s.plain)
	s.stepped = 0
	if plain && revisit {
		s.skipTo = appendBehind(s.skipTo[:0], raw)
		return true
	}
	if s.left <= 0 || s.size > 0 && w.bytes+s.size > MaxScanBytes {
		if revisit {
			s.next = []byte(markRevisit)
		}
		s.next = append(s.next, raw...)
		return false
	}
	s.left--
	matches := bytes.HasPrefix(name, s.prefix)
	if plain {
		s.plain, s.hasPlain = append(s.plain[:0], name...), true
	}
	if matches || plain {
		s.skipTo = appendBehind(s.skipTo[:0], raw)
	} else {
		s.skipTo = appendNextMatch(s.skipTo[:0], hash, name, s.prefix)
	}
	// Native clients may have written records where the table's layout does not put the name.
	if !matches || plain != bytes.Equal(name, hash) || !bytes.Equal(hash, w.HashKeyOf(name)) {
		return true
	}
	s.Name, s.size = name, s.size+len(name)+1
	s.isString = len(raw) == len(KeyPrefix(raw)) && v.Expire != w.Env.NowEpoch+1
	if !s.visit(&s.Candidate) {
		s.left = 0
	}
	return true
}

// KindOf returns the type of any key of the partition, or KindNone if it does not exist.
func (w *Tx) KindOf(name []byte) Kind {
	hash := w.hash
	w.hash = w.HashKeyOf(name)
	k := w.Open(name)
	exists := k.Exists()
	w.hash = hash
	if !exists {
		return KindNone
	}
	for _, second := range [...]uint32{secondOf(k.expiresAt), k.soonest, k.oldExpire} {
		w.noteExpiry(second) // no record that was read need show these
	}
	return k.kind
}
