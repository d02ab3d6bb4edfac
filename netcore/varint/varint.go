// Package varint writes and reads formats that consist of varints, as package encoding/binary
// encodes them, and of byte strings that begin with their length.
package varint

import (
	"encoding/binary"
	"math/bits"
)

// Append appends numbers as unsigned varints.
func Append(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// AppendBytes appends the length of b, and b.
func AppendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// Decoder reads fields from the front of a buffer. After its first failure it returns zero values,
// so a caller reads all fields and checks Failed once.
type Decoder struct {
	// Rest is the input that has not been read. It is nil after a failure.
	Rest []byte
	// Failed is set, and stays set, when a field is truncated or out of range.
	Failed bool
}

// More reports whether input remains.
func (d *Decoder) More() bool { return len(d.Rest) > 0 }

// Fail marks the input as malformed.
func (d *Decoder) Fail() { d.Rest, d.Failed = nil, true }

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if len(d.Rest) == 0 {
		d.Fail()
		return 0
	}
	b := d.Rest[0]
	d.Rest = d.Rest[1:]
	return b
}

// Uint reads an unsigned varint. Every replica decodes five for each write, so those of up to 8
// bytes are read without a loop.
func (d *Decoder) Uint() uint64 {
	if len(d.Rest) >= 8 {
		word := binary.LittleEndian.Uint64(d.Rest)
		if ends := ^word & 0x8080808080808080; ends != 0 {
			d.Rest = d.Rest[bits.TrailingZeros64(ends)/8+1:]
			word &= (ends ^ (ends - 1)) & 0x7f7f7f7f7f7f7f7f
			word = word&0x007f007f007f007f | word&0x7f007f007f007f00>>1
			word = word&0x00003fff00003fff | word&0x3fff00003fff0000>>2
			return word&0x0fffffff | word>>32<<28
		}
	}
	n, size := binary.Uvarint(d.Rest)
	if size <= 0 {
		d.Fail()
		return 0
	}
	d.Rest = d.Rest[size:]
	return n
}

// Int reads a signed varint.
func (d *Decoder) Int() int64 {
	n := d.Uint()
	return int64(n>>1) ^ -int64(n&1)
}

// UpTo reads an unsigned varint, and fails if it exceeds limit.
func (d *Decoder) UpTo(limit int) int {
	n := d.Uint()
	if n > uint64(limit) {
		d.Fail()
		return 0
	}
	return int(n)
}

// Take returns the next n bytes as a view without spare capacity.
func (d *Decoder) Take(n uint64) []byte {
	if n > uint64(len(d.Rest)) {
		d.Fail()
		return nil
	}
	b := d.Rest[:n:n]
	d.Rest = d.Rest[n:]
	return b
}

// Bytes reads a string of AppendBytes as a view, which is nil only after a failure.
func (d *Decoder) Bytes() []byte { return d.Take(d.Uint()) }
