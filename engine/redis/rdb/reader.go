package rdb

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"strconv"

	"github.com/hdt3213/rdb/lzf"
)

// MaxText is the size of the longest string that is read; no server accepts a longer request.
const MaxText = 64 << 20

// reader reads numbers and strings. After the first error it returns zeros.
type reader struct {
	in      *bufio.Reader
	sum     hash.Hash64
	at      int64
	err     error
	version int
	valkey  bool
	scratch [16]byte
	limit   *limit // nil if the caller does not keep the pieces

	visit func(*Piece) error
	piece Piece
	large bool   // a string of this key was skipped for its size
	key   []byte // the key that was started last
}

// limit holds the bounds for an input that is decoded whole, in bytes.
type limit struct{ input, memory uint64 }

// The approximate memory of an item and of an element of a packed string, apart from their text.
const (
	itemMemory    = 96
	elementMemory = 32
)

// reserve accounts for memory before it is allocated, and reports whether the reader may go on.
func (r *reader) reserve(size uint64) bool {
	switch {
	case r.limit == nil || r.err != nil:
	case size > r.limit.memory:
		r.err = ErrTooLarge
	default:
		r.limit.memory -= size
	}
	return r.err == nil
}

// maxInflation bounds the compression ratio of LZF, in which three bytes stand for at most 264.
const maxInflation = 88

// where describes the current position, for error messages.
func (r *reader) where() string {
	if r.key == nil {
		return fmt.Sprintf("at byte %d", r.at)
	}
	return fmt.Sprintf("at byte %d, in or after the key %.100q", r.at, r.key)
}

func (r *reader) corrupt(format string, args ...any) {
	if r.err == nil {
		r.err = Error(fmt.Sprintf("it is damaged %s: %s", r.where(), fmt.Sprintf(format, args...)))
	}
}

func (r *reader) advance(n int64, err error) {
	r.at += n
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = Error("it is cut off, or a length in it is damaged: it ends " + r.where())
	}
	r.err = err
}

func (r *reader) fill(b []byte) []byte {
	if r.err == nil {
		n, err := io.ReadFull(r.in, b)
		r.sum.Write(b[:n])
		r.advance(int64(n), err)
	}
	if r.err != nil {
		clear(b)
	}
	return b
}

func (r *reader) skip(n uint64) {
	if r.err == nil {
		r.advance(io.CopyN(r.sum, r.in, int64(min(n, 1<<62))))
	}
}

// fixed reads n bytes, which are valid until the next call.
func (r *reader) fixed(n int) []byte { return r.fill(r.scratch[:n]) }
func (r *reader) byte() byte         { return r.fixed(1)[0] }
func (r *reader) int64() int64       { return int64(binary.LittleEndian.Uint64(r.fixed(8))) }

// lengthOrForm reads a length, or the code of a special string encoding.
func (r *reader) lengthOrForm() (n uint64, form bool) {
	first := r.byte()
	switch low := uint64(first & 0x3f); {
	case first < 0x40:
		return low, false
	case first < 0x80:
		return low<<8 | uint64(r.byte()), false
	case first == 0x80:
		return uint64(binary.BigEndian.Uint32(r.fixed(4))), false
	case first == 0x81:
		return binary.BigEndian.Uint64(r.fixed(8)), false
	case first >= 0xc0 && low <= formLZF:
		return low, true
	}
	r.corrupt("invalid length prefix %#x", first)
	return 0, false
}

// The special string encodings.
const (
	formInt8 = iota
	formInt16
	formInt32
	formLZF
)

func (r *reader) length() uint64 {
	n, form := r.lengthOrForm()
	if form {
		r.corrupt("found a string instead of a length")
		return 0
	}
	return n
}

func (r *reader) skipLengths(n int) {
	for range n {
		r.length()
	}
}

// each reads a count and calls f that many times.
func (r *reader) each(f func()) { r.times(r.length(), f) }

func (r *reader) times(n uint64, f func()) {
	for ; n > 0 && r.err == nil; n-- {
		f()
	}
}

// text reads a string. It skips a string of more than MaxText bytes and sets large.
func (r *reader) text() []byte {
	text, read := r.textUpTo(MaxText)
	r.large = r.large || !read
	return text
}

func (r *reader) skipText() { r.textUpTo(0) }

func (r *reader) textUpTo(most uint64) (text []byte, read bool) {
	n, form := r.lengthOrForm()
	size := n
	if form {
		switch n {
		case formInt8:
			return strconv.AppendInt(nil, int64(int8(r.byte())), 10), true
		case formInt16:
			return strconv.AppendInt(nil, int64(int16(binary.LittleEndian.Uint16(r.fixed(2)))), 10), true
		case formInt32:
			return strconv.AppendInt(nil, int64(int32(binary.LittleEndian.Uint32(r.fixed(4)))), 10), true
		}
		n, size = r.length(), r.length()
	}
	if r.limit != nil && n > r.limit.input-uint64(r.at) || size/maxInflation > n {
		r.corrupt("a string has an impossible length")
		return nil, true
	}
	if max(n, size) > most {
		r.skip(n)
		return nil, false
	}
	if !r.reserve(size) {
		return nil, true
	}
	text = r.fill(make([]byte, n))
	if form && r.err == nil {
		return r.inflate(text, int(size)), true
	}
	return text, true
}

func (r *reader) inflate(packed []byte, size int) []byte {
	text, err := lzf.Decompress(packed, len(packed), size)
	if err != nil || len(text) != size {
		r.corrupt("a compressed string cannot be unpacked")
	}
	return text
}
