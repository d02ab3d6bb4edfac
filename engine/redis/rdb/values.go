package rdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/hdt3213/rdb/core"
	"github.com/hdt3213/rdb/model"

	"pegasus/engine/redis/keystore"
)

// The types of values.
const (
	typeString         = 0
	typeList           = 1
	typeSet            = 2
	typeSortedText     = 3
	typeHash           = 4
	typeSorted         = 5
	typeModule         = 7
	typeHashZipmap     = 9
	typeListZiplist    = 10
	typeIntset         = 11
	typeSortedZiplist  = 12
	typeHashZiplist    = 13
	typeQuicklist      = 14
	typeStream1        = 15
	typeHashListpack   = 16
	typeSortedListpack = 17
	typeQuicklist2     = 18
	typeStream2        = 19
	typeSetListpack    = 20
	typeStream3        = 21
	typeHashValkey     = 22
	typeHashExpiring   = 24
	typeHashExpiringLP = 25
	typeStream4        = 26
	typeStream5        = 27
	typeArray          = 28
)

func kindOf(of byte) keystore.Kind {
	switch of {
	case typeString:
		return keystore.KindString
	case typeList, typeListZiplist, typeQuicklist, typeQuicklist2:
		return keystore.KindList
	case typeSet, typeIntset, typeSetListpack:
		return keystore.KindSet
	case typeSortedText, typeSorted, typeSortedZiplist, typeSortedListpack:
		return keystore.KindSorted
	case typeHash, typeHashZipmap, typeHashZiplist, typeHashListpack, typeHashValkey, typeHashExpiring, typeHashExpiringLP:
		return keystore.KindHash
	case typeStream1, typeStream2, typeStream3, typeStream4, typeStream5:
		return keystore.KindStream
	}
	return keystore.KindNone
}

// value reads the value of a key.
func (r *reader) value(of byte, key Piece) {
	if r.err != nil {
		return
	}
	r.piece = key
	r.piece.Kind, r.piece.First = kindOf(of), true
	before := r.key
	r.key = key.Key
	if !r.items(of) && !r.skipValue(of) {
		r.key = before
		if r.version > int(Newest) {
			r.err = Error(fmt.Sprintf("it has the unknown type %d %s: its version is %d, and this program knows those up to %d",
				of, r.where(), r.version, Newest))
		}
		r.corrupt("invalid value type %d", of)
	}
	if r.large {
		r.piece.Unread = fmt.Sprintf("a string of more than %d MiB", MaxText>>20)
	}
	r.piece.Last = true
	r.flush()
}

// items reads a value of a supported Kind; it reports false for other types.
func (r *reader) items(of byte) bool {
	switch of {
	case typeString:
		r.add(keystore.Item{Value: r.text()})
	case typeList, typeSet:
		r.each(func() { r.add(keystore.Item{Value: r.text()}) })
	case typeSortedText:
		r.each(func() { r.add(keystore.Item{Value: r.text(), Score: r.scoreText()}) })
	case typeSorted:
		r.each(func() { r.add(keystore.Item{Value: r.text(), Score: math.Float64frombits(uint64(r.int64()))}) })
	case typeHash:
		r.each(func() { r.add(keystore.Item{Name: r.text(), Value: r.text()}) })
	case typeHashValkey:
		if !r.valkey {
			return false
		}
		r.each(func() { r.add(keystore.Item{Name: r.text(), Value: r.text(), Expires: max(r.int64(), 0)}) })
	case typeHashExpiring:
		earliest := r.int64()
		r.each(func() {
			expires := int64(r.length()) // 1 stands for the earliest one
			if expires > 0 {
				expires += earliest - 1
			}
			r.add(keystore.Item{Name: r.text(), Value: r.text(), Expires: expires})
		})
	case typeHashExpiringLP:
		r.int64() // the earliest expiry
		r.listpackItems(3, func(e [][]byte) keystore.Item {
			return keystore.Item{Name: e[0], Value: e[1], Expires: r.integer(e[2])}
		})
	case typeHashListpack:
		r.listpackItems(2, func(e [][]byte) keystore.Item { return keystore.Item{Name: e[0], Value: e[1]} })
	case typeSortedListpack:
		r.listpackItems(2, func(e [][]byte) keystore.Item { return keystore.Item{Value: e[0], Score: r.score(e[1])} })
	case typeSetListpack:
		r.listpackItems(1, single)
	case typeStream1, typeStream2, typeStream3, typeStream4, typeStream5:
		r.stream(of)
	case typeQuicklist:
		r.each(func() { r.packed(typeListZiplist) })
	case typeQuicklist2:
		const plain, packed = 1, 2
		r.each(func() {
			switch container := r.length(); container {
			case plain:
				r.add(keystore.Item{Value: r.text()})
			case packed:
				r.listpackItems(1, single)
			default:
				r.corrupt("invalid list node type %d", container)
			}
		})
	default:
		if kindOf(of) == keystore.KindNone {
			return false
		}
		r.packed(of)
	}
	return true
}

func single(elements [][]byte) keystore.Item { return keystore.Item{Value: elements[0]} }

// scoreNaN stands for NaN in place of a score's length. The next two are the infinities.
const scoreNaN = 253

func (r *reader) scoreText() float64 {
	size := r.byte()
	if size >= scoreNaN {
		return []float64{math.NaN(), math.Inf(1), math.Inf(-1)}[size-scoreNaN]
	}
	return r.score(r.fill(make([]byte, size)))
}

func (r *reader) add(i keystore.Item) {
	p := &r.piece
	if r.large || p.Unread != "" {
		return
	}
	size := i.Size()
	if !r.reserve(itemMemory) || i.Stream != nil && !r.reserve(uint64(size)) { // entries share names
		return
	}
	if i.Stream != nil {
		size += len(p.Key) // each part is written with a command of its own
	}
	if len(p.Items) == keystore.PieceItems || len(p.Items) > 0 && p.Bytes+size > keystore.PieceBytes {
		r.flush()
	}
	p.Items, p.Bytes = append(p.Items, i), p.Bytes+size
}

func (r *reader) flush() {
	if r.err == nil {
		p := r.piece
		r.err = r.visit(&p)
	}
	r.piece.Items, r.piece.Bytes, r.piece.First = nil, 0, false
}

// packed reads a string that contains a ziplist, zipmap or intset. It is passed to the library as a
// snapshot with one key.
func (r *reader) packed(of byte) {
	blob := r.text()
	if r.err != nil || r.large || !r.hasValidCount(of, blob) {
		return
	}
	file := append(make([]byte, 0, len(blob)+32), "REDIS0012"...)
	file = append(file, of, 0)
	file = binary.BigEndian.AppendUint32(append(file, 0x80), uint32(len(blob)))
	file = append(append(file, blob...), opEnd)
	var object model.RedisObject
	if err := core.NewDecoder(bytes.NewReader(file)).Parse(func(o model.RedisObject) bool { object = o; return true }); err != nil {
		r.corrupt("its packed elements cannot be read")
	}
	var values [][]byte
	switch o := object.(type) {
	case *model.ListObject:
		values = o.Values
	case *model.SetObject:
		values = o.Members
	case *model.ZSetObject:
		for _, e := range o.Entries {
			r.add(keystore.Item{Value: []byte(e.Member), Score: e.Score})
		}
	case *model.HashObject:
		for name, value := range o.Hash {
			r.add(keystore.Item{Name: []byte(name), Value: value})
		}
	}
	for _, value := range values {
		r.add(keystore.Item{Value: value})
	}
}

// hasValidCount reports whether the item count in a blob's header is reliable; the library trusts it.
func (r *reader) hasValidCount(of byte, blob []byte) bool {
	switch of {
	case typeHashZipmap:
		return r.reserve(elementMemory * uint64(len(blob)))
	case typeIntset:
		le := binary.LittleEndian
		if len(blob) < 8 || le.Uint32(blob) == 0 || uint64(le.Uint32(blob))*uint64(le.Uint32(blob[4:])) != uint64(len(blob)-8) {
			r.corrupt("intset length does not match its header")
		}
		return r.err == nil && r.reserve(elementMemory*uint64(le.Uint32(blob[4:])))
	}
	const countAt = 8 // in a ziplist
	switch {
	case len(blob) <= countAt+2 || int(binary.LittleEndian.Uint32(blob)) != len(blob) || blob[len(blob)-1] != packedEnd:
		r.corrupt("a ziplist has the wrong size or no end marker")
	case binary.LittleEndian.Uint16(blob[countAt:]) == math.MaxUint16:
		r.piece.Unread = "more than 65,534 entries in one ziplist"
	default:
		return true
	}
	return false
}
