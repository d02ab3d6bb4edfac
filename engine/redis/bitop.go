package redis

import (
	"bytes"
	"crypto/subtle"
	"maps"
	"slices"
	"strings"

	"pegasus/engine/redis/keystore"
)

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
	out := bitResult{call: c, blocks: map[int64][]byte{}}
	chunked := false
	for i, name := range sources {
		s, ok := c.asString(name)
		if !ok {
			return
		}
		out.length, chunked = max(out.length, s.Len()), chunked || s.IsChunked()
		switch {
		case how == "AND" && i > 0:
			out.intersect(s)
		case how == "OR":
			out.merge(s, orBytes)
		case how == "NOT":
			out.fill()
			fallthrough
		default:
			out.merge(s, func(dst, src []byte) { subtle.XORBytes(dst, dst, src) })
		}
	}
	switch to := c.Open(c.words[2]); {
	case to.Kind() == keystore.KindForeign:
		c.fail(notOurs)
		return
	case out.length == 0:
		if to.Kind() != keystore.KindNone {
			to.Clear()
		}
	case !chunked:
		to.SetString(out.joined(), c.Env.Lasting())
	case !to.Str().AssignSparse(out.length, c.DefaultExpiry(), out.parts):
		c.failTooLong(out.length)
		return
	}
	c.Out.Int(out.length)
}

func orBytes(dst, src []byte) {
	for i, b := range src {
		dst[i] |= b
	}
}

// bitResult is the result of BITOP. It takes one source at a time, and has no memory for the
// blocks that no source stores.
type bitResult struct {
	*call
	length int64
	blocks map[int64][]byte // by offset
}

const bitBlock = 1 << 10

// block returns the block at an offset, which it adds if necessary.
func (r *bitResult) block(at int64) []byte {
	b := r.blocks[at]
	if b == nil {
		r.Hold((len(r.blocks) + 1) * bitBlock)
		b = make([]byte, bitBlock)
		r.blocks[at] = b
	}
	return b
}

// eachBlock cuts the stored parts of a string at the borders of blocks. skip is the position of a
// part in its block.
func (r *bitResult) eachBlock(s keystore.Str, visit func(block int64, skip int, part []byte)) {
	s.Parts(0, s.Len(), func(at int64, rest []byte) bool {
		for len(rest) > 0 {
			skip := int(at % bitBlock)
			n := min(len(rest), bitBlock-skip)
			r.Charge(1)
			visit(at-int64(skip), skip, rest[:n])
			at, rest = at+int64(n), rest[n:]
		}
		return true
	})
}

// merge applies an operation that zero bytes leave unchanged.
func (r *bitResult) merge(s keystore.Str, apply func(dst, src []byte)) {
	r.eachBlock(s, func(at int64, skip int, part []byte) { apply(r.block(at)[skip:][:len(part)], part) })
}

func (r *bitResult) intersect(s keystore.Str) {
	before := r.blocks
	r.blocks = map[int64][]byte{}
	r.eachBlock(s, func(at int64, skip int, part []byte) {
		if old := before[at]; old != nil {
			dst := r.block(at)[skip:]
			for i, b := range part {
				dst[i] = b & old[skip+i]
			}
		}
	})
}

var onesBlock = bytes.Repeat([]byte{0xff}, bitBlock)

// fill sets all bits.
func (r *bitResult) fill() {
	r.Hold(int(r.length))
	for at := int64(0); at < r.length; at += bitBlock {
		r.Charge(1)
		copy(r.block(at), onesBlock)
	}
}

// parts yields the blocks in order.
func (r *bitResult) parts(yield func(at int64, part []byte) bool) {
	for _, at := range slices.Sorted(maps.Keys(r.blocks)) {
		if !yield(at, r.blocks[at][:min(bitBlock, r.length-at)]) {
			return
		}
	}
}

func (r *bitResult) joined() []byte {
	value := make([]byte, r.length)
	for at, b := range r.blocks {
		copy(value[at:], b)
	}
	return value
}
