package redis

import (
	"bytes"
	"math"
	"slices"

	"pegasus/engine/redis/keystore"
)

func init() { register(bitfieldCommands) }

var bitfieldCommands = []Command{
	{Name: "bitfield", Arity: -2, Cost: PerElement, Write: true, Keys: one, Group: "strings", run: bitfield, writesIf: changesBitfield},
	{Name: "bitfield_ro", Arity: -2, Cost: PerElement, Except: readsString, Keys: one, Group: "strings", run: bitfield},
}

// changesBitfield needs no parser, because no valid argument is named like a subcommand.
func changesBitfield(words [][]byte) bool {
	return len(words) > 2 && (hasWord(words[2:], "set") || hasWord(words[2:], "incrby"))
}

type fieldAction uint8

const (
	fieldGet fieldAction = iota
	fieldSet
	fieldIncrBy
)

type overflowMode uint8

const (
	overflowWrap overflowMode = iota
	overflowSat
	overflowFail
)

// fieldOp is a subcommand of BITFIELD.
type fieldOp struct {
	action        fieldAction
	overflow      overflowMode
	signed        bool
	width, offset int64 // in bits
	argument      int64
}

// wordIndex returns the index of the choice that a word names, or -1.
func wordIndex(word []byte, choices ...string) int {
	return slices.IndexFunc(choices, func(choice string) bool { return isWord(word, choice) })
}

// parseFieldOps parses the subcommands. If ok is false, an error was replied.
func (c *call) parseFieldOps() (ops []fieldOp, ok bool) {
	overflow := overflowWrap
	for rest := c.words[2:]; len(rest) > 0; {
		if isWord(rest[0], "overflow") && len(rest) > 1 {
			mode := wordIndex(rest[1], "wrap", "sat", "fail")
			if mode < 0 {
				c.fail("ERR Invalid OVERFLOW type specified")
				return nil, false
			}
			overflow, rest = overflowMode(mode), rest[2:]
			continue
		}
		action := wordIndex(rest[0], "get", "set", "incrby")
		size := 3 + min(action, 1)
		if action < 0 || len(rest) < size {
			c.fail(syntaxError)
			return nil, false
		}
		op := fieldOp{action: fieldAction(action), overflow: overflow}
		if text := op.parse(rest[1:size]); text != "" {
			c.fail(text)
			return nil, false
		}
		ops, rest = append(ops, op), rest[size:]
	}
	return ops, true
}

// parse reads the type, the offset and the argument, if any. It returns an error reply or "".
func (op *fieldOp) parse(words [][]byte) (errText string) {
	var ok bool
	if name := words[0]; len(name) > 1 && (name[0] == 'i' || name[0] == 'u') {
		op.signed = name[0] == 'i'
		op.width, ok = strictInt(name[1:])
	}
	if !ok || op.width < 1 || op.width > 64 || op.width == 64 && !op.signed {
		return "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
	}
	digits, scaled := bytes.CutPrefix(words[1], []byte("#"))
	op.offset, ok = strictInt(digits)
	ok = ok && op.offset >= 0 && op.offset < 8*keystore.MaxChunked
	if scaled {
		op.offset *= op.width
	}
	if !ok || op.offset >= 8*keystore.MaxChunked {
		return badBitOffset
	}
	if len(words) > 2 {
		if op.argument, ok = strictInt(words[2]); !ok {
			return notInteger
		}
	}
	return ""
}

// truncate returns the value that the low bits of v have in the field's type.
func (op *fieldOp) truncate(v int64) int64 {
	unused := 64 - op.width
	if op.signed {
		return v << unused >> unused
	}
	return int64(uint64(v) << unused >> unused)
}

// span returns the number of bytes that the field touches.
func (op *fieldOp) span() int64 { return (op.offset%8 + op.width + 7) / 8 }

// load reads the field from the bytes that it touches.
func (op *fieldOp) load(s []byte) (v int64) {
	for at := op.offset % 8; at < op.offset%8+op.width; at++ {
		v = v<<1 | int64(s[at/8]>>(7-at%8)&1)
	}
	return op.truncate(v)
}

func (op *fieldOp) store(s []byte, v int64) {
	for at := op.offset%8 + op.width - 1; at >= op.offset%8; at-- {
		s[at/8] = s[at/8]&^(0x80>>(at%8)) | byte(v&1)<<(7-at%8)
		v >>= 1
	}
}

// next returns the new value of a field; ok is false for an overflow in the mode FAIL.
func (op *fieldOp) next(old int64) (v int64, ok bool) {
	low, high := int64(0), int64(math.MaxInt64)>>(63-min(op.width, 63))
	if op.signed {
		high = math.MaxInt64 >> (64 - op.width)
		low = -high - 1
	}
	v = op.argument
	above, below := v > high, v < low
	switch {
	case op.action == fieldIncrBy:
		v += old
		wrapped := (v < old) != (op.argument < 0)
		above, below = op.argument > 0 && (wrapped || v > high), op.argument < 0 && (wrapped || v < low)
	case !op.signed && below: // Redis reads the argument of SET as unsigned too
		above, below = true, false
	}
	switch {
	case !above && !below, op.overflow == overflowWrap:
		return op.truncate(v), true
	case above:
		v = high
	default:
		v = low
	}
	return v, op.overflow == overflowSat
}

func bitfield(c *call) {
	ops, ok := c.parseFieldOps()
	if !ok {
		return
	}
	size := int64(0) // of the string, as far as it is written
	for i := range ops {
		if op := &ops[i]; op.action != fieldGet {
			size = max(size, (op.offset+op.width+7)/8)
		}
	}
	if size > 0 && !c.cmd.Write {
		c.fail("ERR BITFIELD_RO only supports the GET subcommand")
		return
	}
	s, ok := c.asString(c.words[1])
	if !ok {
		return
	}
	changed := size > s.Len()
	if changed && !c.prepare(s, size) {
		return
	}
	c.Out.Array(len(ops))
	for i := range ops {
		op := &ops[i]
		field := make([]byte, op.span())
		s.ReadAt(field, op.offset/8)
		old := op.load(field)
		if op.action == fieldGet {
			c.Out.Int(old)
			continue
		}
		v, ok := op.next(old)
		switch {
		case !ok:
			c.Out.Null()
			continue
		case op.action == fieldIncrBy:
			c.Out.Int(v)
		default:
			c.Out.Int(old)
		}
		if v != old {
			changed = changed || s.Prepare(size) // cannot fail within the string
			op.store(field, v)
			s.WriteAt(field, op.offset/8)
		}
	}
	if changed {
		s.Save()
	}
}
