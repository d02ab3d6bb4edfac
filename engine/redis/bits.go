package redis

import (
	"encoding/binary"
	"math/bits"
	"strings"

	"pegasus/engine/redis/keystore"
)

func init() { register(bitCommands) }

var bitCommands = []Command{
	{Name: "setbit", Arity: 4, Cost: Constant, Except: readsString, Write: true, Keys: one, Group: "strings", run: setbit},
	{Name: "getbit", Arity: 3, Cost: Constant, Except: readsString, Keys: one, Group: "strings", run: getbit},
	{Name: "bitcount", Arity: -2, Cost: LinearRead, Except: readsString, Keys: one, Group: "strings", run: bitcount},
	{Name: "bitpos", Arity: -3, Cost: LinearRead, Except: readsString, Keys: one, Group: "strings", run: bitpos},
	{Name: "bitop", Arity: -4, Cost: Linear, Write: true, Keys: Keys{First: 2, Last: -1, Step: 1}, Group: "strings", run: bitop},
}

const badBitOffset = "ERR bit offset is not an integer or out of range"

// bitAt parses word i as a bit offset.
func (c *call) bitAt(i int) (at int64, ok bool) {
	at, ok = strictInt(c.words[i])
	if !ok || at < 0 || at >= 8*keystore.MaxChunked {
		c.fail(badBitOffset)
		return 0, false
	}
	return at, true
}

func setbit(c *call) {
	at, ok := c.bitAt(2)
	if !ok {
		return
	}
	if bit := string(c.words[3]); bit != "0" && bit != "1" {
		c.fail("ERR bit is not an integer or out of range")
		return
	}
	s, ok := c.asString(c.words[1])
	if !ok {
		return
	}
	var b [1]byte
	s.ReadAt(b[:], at/8)
	mask := byte(0x80) >> (at % 8)
	was, set := b[0]&mask != 0, c.words[3][0] == '1'
	if was != set || at/8 >= s.Len() { // otherwise the key does not count as modified
		if !c.prepare(s, at/8+1) {
			return
		}
		b[0] &^= mask
		if set {
			b[0] |= mask
		}
		s.WriteAt([]byte{b[0]}, at/8)
		s.Save()
	}
	c.Out.Yes(was)
}

func getbit(c *call) {
	at, ok := c.bitAt(2)
	if !ok {
		return
	}
	if s, ok := c.asString(c.words[1]); ok {
		var b [1]byte
		s.ReadAt(b[:], at/8)
		c.Out.Yes(b[0]&(0x80>>(at%8)) != 0)
	}
}

// bitSpan parses the range that starts at word i, in bytes unless the option BIT follows. It
// returns bit offsets, both inclusive.
func (c *call) bitSpan(i int, n int64) (from, to int64, ok bool) {
	if len(c.words) <= i {
		return 0, 8*n - 1, true
	}
	unit := int64(8)
	if len(c.words) == i+3 {
		switch strings.ToUpper(string(c.words[i+2])) {
		case "BIT":
			unit = 1
		case "BYTE":
		default:
			c.fail(syntaxError)
			return 0, 0, false
		}
	} else if len(c.words) > i+2 {
		c.fail(syntaxError)
		return 0, 0, false
	}
	if from, ok = c.intAt(i); !ok {
		return 0, 0, false
	}
	size := n * 8 / unit
	to = size - 1
	if len(c.words) > i+1 {
		if to, ok = c.intAt(i + 1); !ok {
			return 0, 0, false
		}
	}
	if from, to = pieceOf(from, to, size, c.cmd.Name != "bitpos"); from > to {
		return 0, -1, true
	}
	return from * unit, to*unit + unit - 1, true
}

// maskAt returns the bits of the byte at an offset that lie between two bit offsets, both inclusive.
func maskAt(at, from, to int64) byte {
	mask := byte(0xff)
	if at == from/8 {
		mask >>= from % 8
	}
	if at == to/8 {
		mask &= 0xff << (7 - to%8)
	}
	return mask
}

func bitcount(c *call) {
	if len(c.words) == 3 {
		c.fail(syntaxError)
		return
	}
	s, ok := c.asString(c.words[1])
	if !ok {
		return
	}
	from, to, ok := c.bitSpan(2, s.Len())
	if !ok {
		return
	}
	n := 0
	s.Parts(from/8, (to+8)/8, func(at int64, part []byte) bool {
		c.Charge(len(part) / keystore.BytesPerUnit)
		last := len(part) - 1
		n += bits.OnesCount8(part[0] & maskAt(at, from, to))
		if last > 0 {
			n += countOnes(part[1:last]) + bits.OnesCount8(part[last]&maskAt(at+int64(last), from, to))
		}
		return true
	})
	c.Out.Int(int64(n))
}

func countOnes(b []byte) (n int) {
	for ; len(b) >= 8; b = b[8:] {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(b))
	}
	for _, x := range b {
		n += bits.OnesCount8(x)
	}
	return n
}

func bitpos(c *call) {
	if _, ok := c.intAt(2); !ok {
		return
	}
	bit := string(c.words[2])
	if bit != "0" && bit != "1" {
		c.fail("ERR The bit argument must be 1 or 0.")
		return
	}
	s, ok := c.asString(c.words[1])
	if !ok {
		return
	}
	from, to, ok := c.bitSpan(3, s.Len())
	if !ok {
		return
	}
	if s.Kind() == keystore.KindNone { // an absent key is an endless run of zeros
		c.Out.Int(int64(map[string]int{"0": 0, "1": -1}[bit]))
		return
	}
	found := c.findBit(s, bit == "1", from, to)
	if found < 0 && bit == "0" && len(c.words) < 5 && from <= to {
		found = 8 * s.Len() // as if zeros followed
	}
	c.Out.Int(found)
}

// findBit returns the first offset of a bit between two bit offsets, both inclusive, or -1.
func (c *call) findBit(s keystore.Str, set bool, from, to int64) int64 {
	other := byte(0xff) // a byte without the bit
	if set {
		other = 0
	}
	found, next := int64(-1), from/8 // next is the first byte that has not been examined
	s.Parts(from/8, (to+8)/8, func(at int64, part []byte) bool {
		if !set && at > next {
			return false
		}
		c.Charge(len(part) / keystore.BytesPerUnit)
		for i, b := range part {
			if b == other {
				continue
			}
			if b = (b ^ other) & maskAt(at+int64(i), from, to); b != 0 {
				found = 8*(at+int64(i)) + int64(bits.LeadingZeros8(b))
				return false
			}
		}
		next = at + int64(len(part))
		return true
	})
	if first := max(8*next, from); found < 0 && !set && first <= to { // zeros that are not stored
		return first
	}
	return found
}
