package txn

import (
	"encoding/binary"
	"errors"
	"math"
)

// ErrMalformed means that a message or a record does not decode.
var ErrMalformed = errors.New("malformed message or record of a transaction")

const lockLen = 9

func appendID(dst []byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Term), id.Serial)
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func appendLocks(dst []byte, locks []Lock) []byte {
	dst = appendNumbers(dst, uint64(len(locks)))
	for _, l := range locks {
		dst = append(binary.BigEndian.AppendUint64(dst, l.Hash), 0)
		if l.Write {
			dst[len(dst)-1] = 1
		}
	}
	return dst
}

// decoder returns zero values after its first error.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) fail() { d.rest, d.err = nil, ErrMalformed }

func (d *decoder) byte() byte {
	if len(d.rest) == 0 {
		d.fail()
		return 0
	}
	b := d.rest[0]
	d.rest = d.rest[1:]
	return b
}

func (d *decoder) fixed() uint64 {
	if len(d.rest) < 8 {
		d.fail()
		return 0
	}
	n := binary.BigEndian.Uint64(d.rest)
	d.rest = d.rest[8:]
	return n
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// upTo reads a number with an upper bound.
func (d *decoder) upTo(most int) int {
	n := d.number()
	if n > uint64(most) {
		d.fail()
		return 0
	}
	return int(n)
}

func (d *decoder) index() int32 { return int32(d.upTo(math.MaxInt32)) }

func (d *decoder) id() ID { return ID{d.fixed(), d.fixed()} }

func (d *decoder) locks() []Lock {
	n := d.upTo(len(d.rest) / lockLen)
	if n == 0 {
		return nil
	}
	locks := make([]Lock, n)
	for i := range locks {
		locks[i] = Lock{Hash: d.fixed(), Write: d.byte() != 0}
	}
	return locks
}
