package redis

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// A HyperLogLog is a string in the format of Redis, so that values can move between the two:
//
//	"HYLL"  encoding  3 unused bytes  cached count  registers
//
// The count has 8 bytes, little-endian; its highest bit marks it as stale. The dense encoding packs
// registers of 6 bits, least significant bit first. The sparse encoding has runs:
//
//	00nnnnnn           n+1 zeros
//	01nnnnnn nnnnnnnn  n+1 zeros
//	1vvvvvnn           n+1 registers of value v+1
const (
	hllMagic     = "HYLL"
	hllHeader    = 16
	hllIndexBits = 14
	hllRegisters = 1 << hllIndexBits
	hllDenseSize = hllHeader + hllRegisters*6/8
	hllDense     = 0
	hllSparse    = 1
	hllStale     = 0x80 // in the last byte of the header

	// Beyond this size or register value a sparse string becomes dense.
	hllMaxSparse      = 3000
	hllMaxSparseValue = 32
)

// sketch is a decoded HyperLogLog.
type sketch struct {
	registers [hllRegisters]uint8
	dense     bool // an input was dense, so the result stays dense
}

// isHLL reports whether the header of a string with a length is that of a HyperLogLog.
func isHLL(header []byte, length int64) bool {
	return length >= hllHeader && string(header[:4]) == hllMagic &&
		(header[4] == hllSparse || header[4] == hllDense && length == hllDenseSize)
}

// cachedCount returns the count in the header of a HyperLogLog, unless it is stale.
func cachedCount(s []byte) (n int64, ok bool) {
	return int64(binary.LittleEndian.Uint64(s[8:])), s[hllHeader-1]&hllStale == 0
}

// merge adds the elements of a string that passed isHLL, and reports whether it is intact.
func (h *sketch) merge(s []byte) bool {
	body, at := s[hllHeader:], 0
	if s[4] == hllDense {
		h.dense = true
		for ; len(body) > 0; body = body[3:] {
			four := uint32(body[0]) | uint32(body[1])<<8 | uint32(body[2])<<16
			for range 4 {
				h.registers[at] = max(h.registers[at], uint8(four&63))
				four >>= 6
				at++
			}
		}
		return true
	}
	for i := 0; i < len(body) && at <= hllRegisters; i++ {
		switch op := body[i]; {
		case op < 0x40:
			at += int(op) + 1
		case op < 0x80:
			if i++; i == len(body) {
				return false
			}
			at += int(op&0x3f)<<8 + int(body[i]) + 1
		default:
			end := at + int(op&3) + 1
			if end > hllRegisters {
				return false
			}
			for ; at < end; at++ {
				h.registers[at] = max(h.registers[at], op>>2&31+1)
			}
		}
	}
	return at == hllRegisters
}

// registerOf returns the register of an element, and the least value that the element gives it.
func registerOf(element []byte) (at int64, rank uint8) {
	hash := murmur64A(element, 0xadc83b19)
	return int64(hash % hllRegisters), uint8(bits.TrailingZeros64(hash>>hllIndexBits|1<<(64-hllIndexBits)) + 1)
}

// denseGroup holds four registers of the dense encoding.
type denseGroup [3]byte

// groupOffset returns the offset of a register's group in the string.
func groupOffset(at int64) int64 { return hllHeader + at/4*3 }

// raise gives a register at least a value, and reports whether it has changed.
func (g *denseGroup) raise(at int64, rank uint8) bool {
	four, shift := uint32(g[0])|uint32(g[1])<<8|uint32(g[2])<<16, at%4*6
	if uint8(four>>shift&63) >= rank {
		return false
	}
	four = four&^(63<<shift) | uint32(rank)<<shift
	*g = denseGroup{byte(four), byte(four >> 8), byte(four >> 16)}
	return true
}

// add adds an element and reports whether a register has changed.
func (h *sketch) add(element []byte) bool {
	at, rank := registerOf(element)
	if h.registers[at] >= rank {
		return false
	}
	h.registers[at] = rank
	return true
}

// encode returns the string of the sketch, with a stale count.
func (h *sketch) encode() []byte {
	header := [hllHeader]byte{'H', 'Y', 'L', 'L', hllSparse, hllHeader - 1: hllStale}
	if !h.dense {
		if s := h.appendSparse(header[:]); s != nil {
			return s
		}
	}
	header[4] = hllDense
	s := append(make([]byte, 0, hllDenseSize), header[:]...)
	for r := h.registers[:]; len(r) > 0; r = r[4:] {
		four := uint32(r[0]) | uint32(r[1])<<6 | uint32(r[2])<<12 | uint32(r[3])<<18
		s = append(s, byte(four), byte(four>>8), byte(four>>16))
	}
	return s
}

// appendSparse returns nil if the registers need the dense encoding.
func (h *sketch) appendSparse(s []byte) []byte {
	for r := h.registers[:]; len(r) > 0; {
		value, n := r[0], 1
		for n < len(r) && r[n] == value && (value == 0 || n < 4) {
			n++
		}
		r = r[n:]
		switch {
		case value > hllMaxSparseValue:
			return nil
		case value > 0:
			s = append(s, 0x80|(value-1)<<2|byte(n-1))
		case n <= 64:
			s = append(s, byte(n-1))
		default:
			s = append(s, 0x40|byte((n-1)>>8), byte(n-1))
		}
		if len(s) > hllMaxSparse {
			return nil
		}
	}
	return s
}

// count estimates the number of distinct elements. The method is algorithm 6 of Otmar Ertl, "New
// cardinality estimation algorithms for HyperLogLog sketches" (2017), which Redis uses too.
func (h *sketch) count() int64 {
	const m, q = float64(hllRegisters), 64 - hllIndexBits
	var histogram [64]int
	for _, r := range &h.registers {
		histogram[r]++
	}
	z := m * ertlTau(1-float64(histogram[q+1])/m)
	for k := q; k >= 1; k-- {
		z = (z + float64(histogram[k])) / 2
	}
	z += m * ertlSigma(float64(histogram[0])/m)
	return int64(min(math.Round(m*m/(2*math.Ln2)/z), 1<<62))
}

func ertlSigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	for sum, weight := x, 1.0; ; weight *= 2 {
		x *= x
		next := sum + x*weight
		if next == sum {
			return sum
		}
		sum = next
	}
}

func ertlTau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	for sum, weight := 1-x, 0.5; ; weight /= 2 {
		x = math.Sqrt(x)
		next := sum - (1-x)*(1-x)*weight
		if next == sum {
			return sum / 3
		}
		sum = next
	}
}

// murmur64A is MurmurHash64A, which the format prescribes.
func murmur64A(data []byte, seed uint64) uint64 {
	const factor, shift = 0xc6a4a7935bd1e995, 47
	h := seed ^ uint64(len(data))*factor
	for ; len(data) >= 8; data = data[8:] {
		k := binary.LittleEndian.Uint64(data) * factor
		h = (h ^ (k^k>>shift)*factor) * factor
	}
	if len(data) > 0 {
		var tail [8]byte
		copy(tail[:], data)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * factor
	}
	h = (h ^ h>>shift) * factor
	return h ^ h>>shift
}
