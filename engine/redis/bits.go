package redis

import (
	"crypto/subtle"
	"math"
	"math/bits"
	"strings"

	"pegasus/engine/redis/keystore"
)

func init() { register(bitCommands) }

var bitCommands = []Command{
	{Name: "setbit", Arity: 4, Write: true, Keys: one, Group: "strings", run: setbit},
	{Name: "getbit", Arity: 3, Keys: one, Group: "strings", run: getbit},
	{Name: "bitcount", Arity: -2, Keys: one, Group: "strings", run: bitcount},
	{Name: "bitpos", Arity: -3, Keys: one, Group: "strings", run: bitpos},
	{Name: "bitop", Arity: -4, Write: true, Keys: Keys{First: 2, Last: -1, Step: 1}, Group: "strings", run: bitop},
}

const badBitOffset = "ERR bit offset is not an integer or out of range"

// bitAt parses word i as a bit offset.
func (c *call) bitAt(i int) (at int64, ok bool) {
	at, ok = strictInt(c.words[i])
	if !ok || at < 0 || at >= 8*keystore.MaxString {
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
	k, ok := c.as(c.words[1], keystore.KindString)
	if !ok {
		return
	}
	value := make([]byte, max(int64(len(k.Bytes())), at/8+1))
	copy(value, k.Bytes())
	mask := byte(0x80) >> (at % 8)
	c.Out.Yes(value[at/8]&mask != 0)
	if value[at/8] &^= mask; c.words[3][0] == '1' {
		value[at/8] |= mask
	}
	k.SetValue(value)
}

func getbit(c *call) {
	at, ok := c.bitAt(2)
	if !ok {
		return
	}
	if k, ok := c.as(c.words[1], keystore.KindString); ok {
		c.Out.Yes(at/8 < int64(len(k.Bytes())) && k.Bytes()[at/8]&(0x80>>(at%8)) != 0)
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
	if to = size - 1; len(c.words) > i+1 {
		if to, ok = c.intAt(i + 1); !ok {
			return 0, 0, false
		}
	}
	if from, to = pieceOf(from, to, size, c.cmd.Name != "bitpos"); from > to {
		return 0, -1, true
	}
	return from * unit, to*unit + unit - 1, true
}

func bitcount(c *call) {
	if len(c.words) == 3 {
		c.fail(syntaxError)
		return
	}
	k, ok := c.as(c.words[1], keystore.KindString)
	if !ok {
		return
	}
	from, to, ok := c.bitSpan(2, int64(len(k.Bytes())))
	if !ok {
		return
	}
	c.Charge(int(to-from) / 2 / keystore.BytesPerUnit)
	n := 0
	for at := from; at <= to; {
		b := k.Bytes()[at/8]
		if at%8 == 0 && to-at >= 7 {
			n += bits.OnesCount8(b)
			at += 8
			continue
		}
		if b&(0x80>>(at%8)) != 0 {
			n++
		}
		at++
	}
	c.Out.Int(int64(n))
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
	k, ok := c.as(c.words[1], keystore.KindString)
	if !ok {
		return
	}
	from, to, ok := c.bitSpan(3, int64(len(k.Bytes())))
	if !ok {
		return
	}
	if k.Kind() == keystore.KindNone { // an absent key is an endless run of zeros
		c.Out.Int(int64(map[string]int{"0": 0, "1": -1}[bit]))
		return
	}
	c.Charge(int(to-from) / 2 / keystore.BytesPerUnit)
	for at := from; at <= to; at++ {
		b := k.Bytes()[at/8]
		if at%8 == 0 && to-at >= 7 && (bit == "1" && b == 0 || bit == "0" && b == 0xff) {
			at += 7
			continue
		}
		if (b&(0x80>>(at%8)) != 0) == (bit == "1") {
			c.Out.Int(at)
			return
		}
	}
	if bit == "0" && len(c.words) < 5 && from <= to {
		c.Out.Int(int64(8 * len(k.Bytes()))) // as if zeros followed
		return
	}
	c.Out.Int(-1)
}

func bitop(c *call) {
	how := strings.ToUpper(string(c.words[1]))
	sources := c.words[3:]
	if how != "AND" && how != "OR" && how != "XOR" && how != "NOT" {
		c.fail(syntaxError)
		return
	}
	if how == "NOT" && len(sources) != 1 {
		c.fail("ERR BITOP NOT must be called with a single source key.")
		return
	}
	var out []byte // combined one source at a time, so that only two strings are in memory
	shortest := math.MaxInt
	for i, name := range sources {
		k, ok := c.as(name, keystore.KindString)
		if !ok {
			return
		}
		c.Charge(len(k.Bytes()) / keystore.BytesPerUnit)
		out = append(out, make([]byte, max(len(k.Bytes())-len(out), 0))...)
		shortest = min(shortest, len(k.Bytes()))
		switch {
		case how == "NOT":
			for j, b := range k.Bytes() {
				out[j] = ^b
			}
		case how == "AND" && i > 0:
			for j, b := range k.Bytes() {
				out[j] &= b
			}
		case how == "OR":
			for j, b := range k.Bytes() {
				out[j] |= b
			}
		default:
			subtle.XORBytes(out, out, k.Bytes())
		}
	}
	if how == "AND" {
		clear(out[shortest:])
	}
	longest := len(out)
	to := c.Open(c.words[2])
	switch {
	case to.Kind() == keystore.KindForeign:
		c.fail(notOurs)
		return
	case longest > 0:
		to.SetString(out, c.Env.Lasting())
	case to.Kind() != keystore.KindNone:
		to.Clear()
	}
	c.Out.Int(int64(longest))
}
