package keystore

import (
	"bytes"
	"hash/maphash"
)

// writeIndex finds the buffered write of a key. It is a hash table with linear probing. A map would
// copy every key, and give the garbage collector millions of pointers to follow.
type writeIndex []writeSlot

type writeSlot struct {
	hash   uint32
	number uint32 // the index of the write plus one; 0: the slot is free
}

var writeSeed = maphash.MakeSeed()

// slot returns the slot of a key, which is free if the key has no write.
func (x writeIndex) slot(writes []write, key []byte) *writeSlot {
	hash, mask := uint32(maphash.Bytes(writeSeed, key)), uint32(len(x)-1)
	for i := hash & mask; ; i = (i + 1) & mask {
		if s := &x[i]; s.number == 0 || s.hash == hash && bytes.Equal(writes[s.number-1].key, key) {
			s.hash = hash
			return s
		}
	}
}

// add indexes writes[i], whose key is new.
func (x *writeIndex) add(writes []write, i int) {
	if 3*i >= 2*len(*x) {
		x.grow()
	}
	x.slot(writes, writes[i].key).number = uint32(i + 1)
}

func (x *writeIndex) grow() {
	larger := make(writeIndex, max(2*len(*x), 4*manyWrites))
	mask := uint32(len(larger) - 1)
	for _, s := range *x {
		if s.number != 0 {
			i := s.hash & mask
			for larger[i].number != 0 {
				i = (i + 1) & mask
			}
			larger[i] = s
		}
	}
	*x = larger
}
