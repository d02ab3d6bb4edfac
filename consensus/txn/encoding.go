package txn

import (
	"encoding/binary"
	"errors"
	"math"

	"pegasus/netcore/varint"
)

// ErrMalformed means that a message or a record does not decode.
var ErrMalformed = errors.New("malformed message or record of a transaction")

const lockLen = 9

// The modes of an encoded lock.
const (
	modeShared = iota
	modeExclusive
	modeWhole
)

func appendID(dst []byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Term), id.Serial)
}

func appendLocks(dst []byte, locks []Lock) []byte {
	dst = varint.Append(dst, uint64(len(locks)))
	for _, l := range locks {
		mode := byte(modeShared)
		if l.whole {
			mode = modeWhole
		} else if l.Write {
			mode = modeExclusive
		}
		dst = append(binary.BigEndian.AppendUint64(dst, l.Hash), mode)
	}
	return dst
}

// decoder adds the fields of transactions to a varint.Decoder.
type decoder struct{ varint.Decoder }

func newDecoder(b []byte) decoder { return decoder{varint.Decoder{Rest: b}} }

func (d *decoder) err() error {
	if d.Failed {
		return ErrMalformed
	}
	return nil
}

func (d *decoder) fixed64() uint64 {
	if b := d.Take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func (d *decoder) index() int32 { return int32(d.UpTo(math.MaxInt32)) }

func (d *decoder) id() ID { return ID{d.fixed64(), d.fixed64()} }

func (d *decoder) locks() []Lock {
	n := d.UpTo(len(d.Rest) / lockLen)
	if n == 0 {
		return nil
	}
	locks := make([]Lock, n)
	for i := range locks {
		hash, mode := d.fixed64(), d.Byte()
		locks[i] = Lock{Hash: hash, Write: mode != modeShared, whole: mode == modeWhole}
	}
	return locks
}
