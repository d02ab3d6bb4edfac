package redis

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// How a Redis key lies in a table. Its hash key is what Redis Cluster hashes: the key itself, or
// its hash tag; in a table of slots it is that of its slot (slots.go). So all records of a key, and
// all keys of a tag, are in one partition.
//
//	sort key           value
//	(empty)            a string
//	0 h                the head of anything else: "hash", "set 3", "zset 3" or "list 5 9"
//	NAME               a field of a hash, a member of a set (empty) or of a sorted set (its score)
//	0 ~ NAME           the same for a NAME that is empty or begins with a zero byte
//	0 s SCORE MEMBER   a member of a sorted set in the order of scores (empty)
//	0 l POSITION       an element of a list
//	0 { LENGTH KEY ... a record of a key that is not its hash key; the dots are any of the above
//
// All records of a key have its expiry, so that the store lets go of them by itself. Only fields of
// a hash may have an earlier one.
const (
	markHead   = "\x00h"
	markList   = "\x00l"
	markScore  = "\x00s"
	markTagged = "\x00{"
	markName   = "\x00~"
)

// kind is what a key holds.
type kind uint8

const (
	nothing kind = iota
	aString
	aHash
	aSet
	aSorted
	aList
	foreign // a head that another program has written
)

var kindNames = [...]string{nothing: "none", aString: "string", aHash: "hash", aSet: "set", aSorted: "zset", aList: "list", foreign: "none"}

// HashKey is the hash key under which a Redis key lies: the part of it in braces, if there is one.
func HashKey(key []byte) []byte {
	if open := bytes.IndexByte(key, '{'); open >= 0 {
		if size := bytes.IndexByte(key[open+1:], '}'); size > 0 {
			return key[open+1 : open+1+size]
		}
	}
	return key
}

// key is a Redis key and what it holds.
type key struct {
	w      *Work
	name   []byte
	prefix []byte // of its sort keys, if it has a hash tag

	kind   kind
	expire uint32
	str    []byte // the string
	// count is that of the elements of a set or sorted set. A list has those from first up to last.
	count       int64
	first, last int64
}

// at makes the key of a name without looking at its records.
func (w *Work) at(name []byte) *key {
	k := &key{w: w, name: name}
	if !bytes.Equal(name, w.hash) {
		k.prefix = binary.BigEndian.AppendUint16([]byte(markTagged), uint16(len(name)))
		k.prefix = append(k.prefix, name...)
	}
	return k
}

// open finds out what a key holds.
func (w *Work) open(name []byte) *key {
	k := w.at(name)
	if v, exist := w.get(k.raw()); exist {
		k.kind, k.str, k.expire = aString, v.User, v.Expire
		return k
	}
	k.openHead()
	return k
}

func (k *key) openHead() {
	if v, exist := k.w.get(k.raw([]byte(markHead))); exist {
		k.expire = v.Expire
		k.parseHead(v.User)
	}
}

// mostPlaces bounds the positions of a list, and what is counted.
const mostPlaces = 1 << 62

func (k *key) parseHead(head []byte) {
	word, rest, _ := bytes.Cut(head, []byte(" "))
	from, to, _ := bytes.Cut(rest, []byte(" "))
	a, errA := strconv.ParseInt(string(from), 10, 64)
	b, errB := strconv.ParseInt(string(to), 10, 64)
	k.kind = foreign
	switch {
	case string(word) == "hash" && len(rest) == 0:
		k.kind = aHash
	case a < -mostPlaces || a > mostPlaces || b < -mostPlaces || b > mostPlaces:
	case string(word) == "set" && errA == nil && len(to) == 0:
		k.kind, k.count = aSet, a
	case string(word) == "zset" && errA == nil && len(to) == 0:
		k.kind, k.count = aSorted, a
	case string(word) == "list" && errA == nil && errB == nil && a <= b:
		k.kind, k.first, k.last = aList, a, b
	}
}

// writeHead stores what the elements come to, or lets go of the head when there are none.
func (k *key) writeHead() {
	var text []byte
	switch k.kind {
	case aHash:
		text = []byte("hash")
	case aSet, aSorted:
		if k.count > 0 {
			text = strconv.AppendInt(append([]byte(kindNames[k.kind]), ' '), k.count, 10)
		}
	case aList:
		if k.last > k.first {
			text = strconv.AppendInt([]byte("list "), k.first, 10)
			text = strconv.AppendInt(append(text, ' '), k.last, 10)
		}
	}
	if head := k.raw([]byte(markHead)); text != nil {
		k.w.put(head, text, k.expire)
	} else {
		k.w.remove(head)
		k.kind = nothing
	}
}

// raw is the raw key of a record.
func (k *key) raw(parts ...[]byte) []byte {
	if k.prefix == nil {
		return k.w.raw(parts...)
	}
	return k.w.raw(append([][]byte{k.prefix}, parts...)...)
}

// element is the raw key of a field or member.
func (k *key) element(name []byte) []byte {
	if len(name) == 0 || name[0] == 0 {
		return k.raw([]byte(markName), name)
	}
	return k.raw(name)
}

// elementOf is the field or member of a raw key.
func (k *key) elementOf(raw []byte) []byte {
	name := k.sortKey(raw)
	return bytes.TrimPrefix(name, []byte(markName))
}

// sortKey is the sort key of a raw key, without what marks the records of a key with a hash tag.
func (k *key) sortKey(raw []byte) []byte { return raw[2+len(k.w.hash)+len(k.prefix):] }

// end is where the records of the key end.
func (k *key) end() []byte {
	if k.prefix == nil {
		return engine.AppendNextHashKey(nil, k.w.hash)
	}
	return engine.AppendNext(nil, k.raw())
}

// elements visits the fields or members in the order of their bytes.
func (k *key) elements(visit func(name []byte, v engine.Value) bool) {
	k.w.each(k.raw([]byte(markName)), k.end(), false, func(raw []byte, v engine.Value) bool { return visit(k.elementOf(raw), v) })
}

// any tells whether there is a field or member.
func (k *key) any() (some bool) {
	k.elements(func([]byte, engine.Value) bool {
		some = true
		return false
	})
	return some
}

// exists tells whether the key does. Fields may all have expired, and other programs write some
// without a head.
func (k *key) exists() bool {
	switch k.kind {
	case nothing, aHash:
		if !k.any() {
			return false
		}
		k.kind = aHash
	case foreign:
		return false
	}
	return true
}

// records visits all records of the key.
func (k *key) records(visit func(raw []byte, v engine.Value)) {
	all := func(raw []byte, v engine.Value) bool {
		visit(raw, v)
		return true
	}
	if k.kind == aString { // other programs may have records beside it
		if v, exist := k.w.get(k.raw()); exist {
			visit(k.raw(), v)
		}
		return
	}
	if k.prefix != nil {
		k.w.each(k.raw(), k.end(), false, all)
		return
	}
	k.w.each(k.raw([]byte(markHead)), k.raw([]byte(markTagged)), false, all)
	k.w.each(k.raw([]byte(markName)), k.end(), false, all)
}

// clear deletes the key.
func (k *key) clear() {
	if k.kind == aString {
		k.w.remove(k.raw())
	} else {
		var all [][]byte
		k.records(func(raw []byte, _ engine.Value) { all = append(all, raw) })
		for _, raw := range all {
			k.w.remove(bytes.Clone(raw))
		}
	}
	*k = key{w: k.w, name: k.name, prefix: k.prefix}
}

// expireAt gives all records of the key an expiry. Fields of a hash that end earlier keep theirs.
func (k *key) expireAt(expire uint32) {
	type record struct {
		raw, value []byte
		expire     uint32
	}
	var all []record
	k.records(func(raw []byte, v engine.Value) {
		all = append(all, record{bytes.Clone(raw), bytes.Clone(v.User), v.Expire})
	})
	for _, r := range all {
		at := expire
		if k.kind == aHash && r.expire != k.expire && r.expire != 0 && (expire == 0 || r.expire < expire) {
			at = r.expire
		}
		k.w.put(r.raw, r.value, at)
	}
	k.expire = expire
}

// setString makes the key a string.
func (k *key) setString(value []byte, expire uint32) {
	if k.kind > aString {
		k.clear()
	}
	k.w.put(k.raw(), value, expire)
	k.kind, k.str, k.expire = aString, value, expire
}

// become makes an absent key one of a kind.
func (k *key) become(as kind) {
	if k.kind == nothing {
		k.kind, k.expire = as, k.w.Env.Lasting()
	}
}

// sortable writes a score so that bytes have the order of numbers.
func sortable(score float64) []byte {
	if score == 0 {
		score = 0 // -0 is the same
	}
	bits := math.Float64bits(score)
	if bits>>63 != 0 {
		bits = ^bits
	} else {
		bits |= 1 << 63
	}
	return binary.BigEndian.AppendUint64(nil, bits)
}

// scoreOf is what sortable wrote.
func scoreOf(s []byte) float64 {
	bits := binary.BigEndian.Uint64(s)
	if bits>>63 != 0 {
		bits &^= 1 << 63
	} else {
		bits = ^bits
	}
	return math.Float64frombits(bits)
}

// position writes the place of a list's element. Lists begin in the middle and grow both ways.
func position(at int64) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(at)^1<<63)
}

// AppendStringArg appends the argument of a GET for the string under a key.
func AppendStringArg(dst, hash, name []byte) []byte {
	var room [256]byte
	raw := engine.AppendKey(room[:0], hash, nil)
	if !bytes.Equal(name, hash) {
		raw = engine.AppendKey(append(raw, markTagged...), name, nil)
	}
	return proto.AppendBlobArg(dst, raw)
}

// StringArg is the hash key and the key that such an argument is about.
func StringArg(args []byte) (hash, name []byte) {
	raw, err := proto.DecodeBlobArg(args)
	if err != nil {
		return nil, nil
	}
	hash, sort, _ := engine.SplitKey(raw)
	name, _ = named(hash, sort)
	return hash, name
}
