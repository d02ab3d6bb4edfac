package keystore

import (
	"math/bits"
	"strconv"
	"sync"

	"pegasus/netcore/proto"
)

// Slots is the number of slots in Redis Cluster.
const (
	slotBits = 14
	Slots    = 1 << slotBits
)

// Slot is the slot that Redis Cluster gives a key.
func Slot(key []byte) int { return int(crc16(HashKey(key))) % Slots }

// crc16 is CRC-16/XMODEM.
func crc16(s []byte) (crc uint16) {
	for _, c := range s {
		crc = crc<<8 ^ crc16Table[byte(crc>>8)^c]
	}
	return crc
}

var crc16Table = func() (table [256]uint16) {
	for i := range table {
		crc := uint16(i) << 8
		for range 8 {
			crc = crc<<1 ^ crc>>15*0x1021
		}
		table[i] = crc
	}
	return table
}()

// Layout determines the hash keys under which a table stores Redis keys.
//
// Redis Cluster and Pegasus place keys by different hashes. So that a client can derive the server
// from the slot, a slot-layout table stores all keys of a slot under one hash key. That hash key is
// chosen so that a partition has a contiguous range of slots, which a split halves.
//
// A single-layout table stores all keys under one hash key, so that any keys can be used together.
// They stay in one partition whatever the partition count is.
//
// A spread-layout table has the hash keys of a table without a layout, and uses keys of several
// together in a transaction across partitions.
type Layout struct{ BySlot, Single, Spread bool }

// LayoutNamed returns the layout for a value of proto.EnvRedisLayout.
func LayoutNamed(name string) Layout {
	return Layout{BySlot: name == proto.LayoutSlots, Single: name == proto.LayoutSingle, Spread: name == proto.LayoutSpread}
}

// singleKey is the hash key of all records of a single-layout table.
var singleKey = []byte("db")[:2:2]

// HashKey returns the hash key of a Redis key. The caller must not modify it.
func (l Layout) HashKey(key []byte) []byte {
	switch {
	case l.Single:
		return singleKey
	case l.BySlot:
		return slotKeys()[Slot(key)].text
	}
	return HashKey(key)
}

// SlotHash is the partition hash of a slot in a table of slots.
func SlotHash(slot int) uint64 { return slotKeys()[slot].hash }

type slotKey struct {
	text []byte
	hash uint64
}

// slotKeys holds, for each slot, the smallest decimal number whose partition hash ends with the
// slot's bits in reverse order.
var slotKeys = sync.OnceValue(func() *[Slots]slotKey {
	keys := new([Slots]slotKey)
	for n, left := int64(0), Slots; left > 0; n++ {
		var room [20]byte
		text := strconv.AppendInt(room[:0], n, 10)
		hash := proto.KeyHash(text)
		if k := &keys[slotOfHash(hash)]; k.text == nil {
			k.text, k.hash = append(make([]byte, 0, len(text)), text...), hash
			left--
		}
	}
	return keys
})

// HashKeyOf returns the hash key of a Redis key in the current table.
func (w *Tx) HashKeyOf(key []byte) []byte {
	return Layout{BySlot: w.Env.RedisSlots, Single: w.Env.RedisSingle}.HashKey(key)
}

// slotOfHash is the inverse of SlotHash.
func slotOfHash(hash uint64) uint16 { return bits.Reverse16(uint16(hash)) >> (16 - slotBits) }
