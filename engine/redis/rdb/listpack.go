package rdb

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"

	"pegasus/engine/redis/keystore"
)

const (
	listpackHeader = 6 // the total size and the element count
	packedEnd      = 0xff
)

// listpack reads a string that contains a listpack, and returns its elements. Integers are returned
// in decimal.
func (r *reader) listpack() (elements [][]byte) {
	blob := r.text()
	if r.err != nil || r.large {
		return nil
	}
	if len(blob) <= listpackHeader || int(binary.LittleEndian.Uint32(blob)) != len(blob) || blob[len(blob)-1] != packedEnd {
		r.corrupt("a listpack has the wrong size or no end marker")
		return nil
	}
	for rest := blob[listpackHeader : len(blob)-1]; len(rest) > 0; {
		element, size := listpackElement(rest)
		back := backLength(rest[size:], size)
		if size == 0 || back == 0 {
			r.corrupt("element %d of a listpack is invalid", len(elements))
			return nil
		}
		if !r.reserve(elementMemory) {
			return nil
		}
		elements, rest = append(elements, element), rest[size+back:]
	}
	// The highest count means that the elements were not counted.
	if count := int(binary.LittleEndian.Uint16(blob[4:])); count != math.MaxUint16 && count != len(elements) {
		r.corrupt("a listpack has %d elements instead of %d", len(elements), count)
		return nil
	}
	return elements
}

// listpackElement decodes the element at the start of b. size is 0 if it is invalid.
func listpackElement(b []byte) (element []byte, size int) {
	var head [9]byte
	copy(head[:], b)
	integer := func(n int64, size int) ([]byte, int) {
		if size > len(b) {
			return nil, 0
		}
		return strconv.AppendInt(nil, n, 10), size
	}
	text := func(from, n int) ([]byte, int) {
		if from+n > len(b) {
			return nil, 0
		}
		return b[from : from+n : from+n], from + n
	}
	switch tag := head[0]; {
	case tag < 0x80:
		return integer(int64(tag), 1)
	case tag < 0xc0:
		return text(1, int(tag&0x3f))
	case tag < 0xe0: // 13 bits with a sign
		return integer(int64(int16(binary.BigEndian.Uint16(head[:])<<3)>>3), 2)
	case tag < 0xf0:
		return text(2, int(binary.BigEndian.Uint16(head[:])&0xfff))
	case tag == 0xf0:
		return text(5, int(binary.LittleEndian.Uint32(head[1:])))
	case tag <= 0xf4:
		width := []int{2, 3, 4, 8}[tag-0xf1]
		unused := 64 - 8*width
		return integer(int64(binary.LittleEndian.Uint64(head[1:]))<<unused>>unused, 1+width)
	}
	return nil, 0
}

// backLength checks that b starts with an element's size, in groups of seven bits, and returns the
// number of those bytes, or 0. Sizes such as 16,383, which fill their groups, have a leading zero
// byte before Redis 8.8 and Valkey 9.1, and none since.
func backLength(b []byte, size int) int {
	n := (bits.Len(uint(size)) + 6) / 7
	if n > 1 && size == 1<<(7*n)-1 && len(b) > 0 && b[0] == 0 {
		n++
	}
	if n > len(b) {
		return 0
	}
	for i := range n {
		want := byte(size >> (7 * (n - 1 - i)) & 0x7f)
		if i > 0 {
			want |= 0x80
		}
		if b[i] != want {
			return 0
		}
	}
	return n
}

// listpackItems reads a listpack in which each item takes width elements.
func (r *reader) listpackItems(width int, item func(elements [][]byte) keystore.Item) {
	elements := r.listpack()
	if len(elements)%width != 0 {
		r.corrupt("a listpack has %d elements, which is not a multiple of %d", len(elements), width)
	}
	for ; len(elements) > 0 && r.err == nil; elements = elements[width:] {
		r.add(item(elements))
	}
}

func (r *reader) integer(text []byte) int64 {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		r.corrupt("invalid integer %.40q", text)
	}
	return n
}

func (r *reader) score(text []byte) float64 {
	score, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		r.corrupt("invalid score %.40q", text)
	}
	return score
}
