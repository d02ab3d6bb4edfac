package redis

import (
	"math/bits"
	"slices"

	"pegasus/engine/redis/keystore"
)

func init() {
	register([]Command{{
		Name: "lcs", Arity: -3, Cost: LinearRead, Keys: twoKeys, Group: "strings", run: lcs,
		Note: withinTag + "; the product of the lengths may be 256 Mi, with the second length rounded up to a multiple of 64",
	}})
}

// maxLCSWords limits the table of LCS, which has a bit for each pair of bytes, to 32 MiB. Redis
// allows half as many pairs.
const maxLCSWords = 4 << 20

type lcsOptions struct {
	length, ranges, rangeLengths bool
	shortest                     int64
}

func (c *call) parseLCSOptions() (o lcsOptions, ok bool) {
	for i := 3; i < len(c.words); i++ {
		switch word := c.words[i]; {
		case isWord(word, "len"):
			o.length = true
		case isWord(word, "idx"):
			o.ranges = true
		case isWord(word, "withmatchlen"):
			o.rangeLengths = true
		case isWord(word, "minmatchlen") && i+1 < len(c.words):
			i++
			if o.shortest, ok = c.intAt(i); !ok {
				return o, false
			}
		default:
			c.fail(syntaxError)
			return o, false
		}
	}
	if o.length && o.ranges {
		c.fail("ERR If you want both the length and indexes, please just use IDX.")
		return o, false
	}
	return o, true
}

func lcs(c *call) {
	var texts [2][]byte
	for i := range texts {
		if k := c.Open(c.words[1+i]); k.Kind() == keystore.KindString {
			texts[i] = k.Bytes()
		} else if k.Exists() {
			c.fail("ERR The specified keys must contain string values")
			return
		}
	}
	o, ok := c.parseLCSOptions()
	if !ok {
		return
	}
	a, b := texts[0], texts[1]
	words := len(a) * wordsFor(len(b))
	if words > maxLCSWords {
		c.fail("ERR Insufficient memory, the product of the lengths of the strings exceeds the limit of LCS, 256 Mi")
		return
	}
	const wordsPerUnit = 256
	c.Charge((words + len(a) + len(b)) / wordsPerUnit)
	// The masks of commonRuns are at most as large as its table.
	if need := c.Footprint() + 2*8*words; c.Room != nil && need > freeWorkBytes && c.Room.Grow(need) < need {
		c.Stop(keystore.ErrNoRoom)
		return
	}
	c.replyCommonRuns(a, commonRuns(a, b), o)
}

func (c *call) replyCommonRuns(a []byte, runs []commonRun, o lcsOptions) {
	var common []byte
	for _, r := range slices.Backward(runs) {
		common = append(common, a[r.a:r.a+r.length]...)
	}
	switch {
	case o.length:
		c.Out.Int(int64(len(common)))
		return
	case !o.ranges:
		c.Out.Bulk(common)
		return
	}
	runs = slices.DeleteFunc(runs, func(r commonRun) bool { return int64(r.length) < o.shortest })
	c.Out.Map(2)
	c.Out.Text("matches")
	c.Out.Array(len(runs))
	for _, r := range runs {
		if o.rangeLengths {
			c.Out.Array(3)
		} else {
			c.Out.Array(2)
		}
		for _, start := range [...]int{r.a, r.b} {
			c.Out.Array(2)
			c.Out.Int(int64(start))
			c.Out.Int(int64(start + r.length - 1))
		}
		if o.rangeLengths {
			c.Out.Int(int64(r.length))
		}
	}
	c.Out.Text("len")
	c.Out.Int(int64(len(common)))
}

// commonRun is a part of a common subsequence that is contiguous in both strings.
type commonRun struct{ a, b, length int }

func wordsFor(bitCount int) int { return (bitCount + 63) / 64 }

// commonRuns returns a longest common subsequence, last run first. Among several it chooses the
// same as Redis.
//
// It uses the bit-parallel form of the usual table: bit j of row i is 0 if a[:i+1] has a longer
// subsequence in common with b[:j+1] than with b[:j].
func commonRuns(a, b []byte) (runs []commonRun) {
	if len(a) == 0 || len(b) == 0 {
		return nil
	}
	width := wordsFor(len(b))
	var masks [256][]uint64 // for each byte of a, its positions in b
	for _, ch := range a {
		if masks[ch] == nil {
			masks[ch] = make([]uint64, width)
		}
	}
	for j, ch := range b {
		if masks[ch] != nil {
			masks[ch][j/64] |= 1 << (j % 64)
		}
	}
	rows, above := make([]uint64, len(a)*width), slices.Repeat([]uint64{^uint64(0)}, width)
	for i, ch := range a {
		row := rows[i*width:][:width]
		var sum, carry uint64
		for j, mask := range masks[ch] {
			sum, carry = bits.Add64(above[j], above[j]&mask, carry)
			row[j] = sum | above[j]&^mask
		}
		above = row
	}
	for i, j := len(a)-1, len(b)-1; i >= 0 && j >= 0; {
		length := 0
		for ; i >= 0 && j >= 0 && a[i] == b[j]; i, j = i-1, j-1 {
			length++
		}
		switch {
		case length > 0:
			runs = append(runs, commonRun{i + 1, j + 1, length})
		case rows[i*width+j/64]>>(j%64)&1 == 0:
			i--
		default:
			j--
		}
	}
	return runs
}
