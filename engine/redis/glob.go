package redis

import (
	"bytes"

	"pegasus/engine/redis/keystore"
)

// Match reports whether a name matches a Redis glob pattern: *, ?, [a-z], [^a-z] and \ for
// escaping. As in Redis, the empty name matches only the empty pattern.
func Match(pattern, name []byte) bool {
	matches, _ := MatchCounting(pattern, name)
	return matches
}

// MatchCounting is Match that also returns its cost in byte comparisons. It never backtracks over a
// star, so a byte of the name costs at most one step for every 64 elements of the pattern.
func MatchCounting(pattern, name []byte) (matches bool, steps int) {
	if len(name) == 0 {
		return len(pattern) == 0, 0
	}
	read, n := matchStart(pattern, name)
	if n < 0 || read == len(pattern) {
		return n == len(name), read
	}
	for steps, pattern, name = read, pattern[read:], name[n:]; ; {
		var s globSegment
		steps += len(pattern)
		s, pattern = cutSegment(pattern)
		steps -= len(pattern)
		if s.elements > len(name) {
			return false, steps
		}
		if len(pattern) == 0 {
			read, n = matchStart(s.text, name[len(name)-s.elements:])
			return n >= 0, steps + read
		}
		at := s.index(name, &steps) // the first occurrence leaves the most to the later segments
		if at < 0 {
			return false, steps
		}
		name = name[at+s.elements:]
	}
}

// matchStart matches the pattern up to its first star against the start of a name. It returns the
// bytes that it has read of the pattern, and those matched in the name or -1.
func matchStart(pattern, name []byte) (read, n int) {
	for ; read < len(pattern) && pattern[read] != '*'; n++ {
		if n == len(name) {
			return read, -1
		}
		size, ok := matchOne(pattern[read:], name[n])
		read += size
		if !ok {
			return read, -1
		}
	}
	return read, n
}

// globSegment is a part of a pattern without stars. Each of its elements matches one byte.
type globSegment struct {
	text     []byte
	elements int
}

// cutSegment returns the segment after the leading stars of a pattern, and the rest.
func cutSegment(pattern []byte) (s globSegment, rest []byte) {
	for len(pattern) > 0 && pattern[0] == '*' {
		pattern = pattern[1:]
	}
	end := 0
	for ; end < len(pattern) && pattern[end] != '*'; s.elements++ {
		size, _ := matchOne(pattern[end:], 0)
		end += size
	}
	s.text = pattern[:end]
	return s, pattern[end:]
}

// directSteps is the cost up to which trying every position is cheaper than building masks.
const directSteps = 4096

// index returns the first position of the segment in a name, or -1, and adds its cost to steps.
func (s globSegment) index(name []byte, steps *int) int {
	if !bytes.ContainsAny(s.text, `?[\`) {
		at := bytes.Index(name, s.text)
		if at < 0 {
			*steps += len(name)
		}
		*steps += at + 1
		return at
	}
	for at, limit := 0, *steps+directSteps; at+s.elements <= len(name); at++ {
		if *steps > limit {
			return s.indexByMasks(name, at, steps)
		}
		read, n := matchStart(s.text, name[at:])
		*steps += read
		if n >= 0 {
			return at
		}
	}
	return -1
}

// indexByMasks is index from a position on, with the Shift-And algorithm: bit i of the state says
// that the first i+1 elements match the latest bytes.
func (s globSegment) indexByMasks(name []byte, from int, steps *int) int {
	var masks [256][]uint64 // the elements that match each byte; built on demand
	state, last := make([]uint64, (s.elements+63)/64), s.elements-1
	for at := from; at < len(name); at++ {
		c := name[at]
		if masks[c] == nil {
			masks[c] = s.mask(c, len(state))
			*steps += len(s.text)
		}
		carry := uint64(1)
		for i, mask := range masks[c] {
			state[i], carry = (state[i]<<1|carry)&mask, state[i]>>63
		}
		*steps += len(state)
		if state[last/64]>>(last%64)&1 != 0 {
			return at - last
		}
	}
	return -1
}

func (s globSegment) mask(c byte, words int) []uint64 {
	mask := make([]uint64, words)
	for i, text := 0, s.text; len(text) > 0; i++ {
		size, ok := matchOne(text, c)
		text = text[size:]
		if ok {
			mask[i/64] |= 1 << (i % 64)
		}
	}
	return mask
}

// match is Match within the budget of an evaluation. For the commands that list names, a single
// star also matches the empty one.
func (w *Work) match(pattern, name []byte) bool {
	w.Charge(len(pattern) * len(name) / keystore.BytesPerUnit)
	return string(pattern) == "*" || Match(pattern, name)
}

// matchOne matches a byte against the first element of a pattern and returns that element's length.
func matchOne(pattern []byte, c byte) (size int, ok bool) {
	switch pattern[0] {
	case '?':
		return 1, true
	case '[':
		return matchClass(pattern, c)
	case '\\':
		if len(pattern) > 1 {
			return 2, pattern[1] == c
		}
	}
	return 1, pattern[0] == c
}

func matchClass(pattern []byte, c byte) (size int, ok bool) {
	i := 1
	not := i < len(pattern) && pattern[i] == '^'
	if not {
		i++
	}
	for ; i < len(pattern) && pattern[i] != ']'; i++ {
		switch {
		case pattern[i] == '\\' && i+1 < len(pattern):
			i++
			ok = ok || pattern[i] == c
		case i+2 < len(pattern) && pattern[i+1] == '-':
			from, to := min(pattern[i], pattern[i+2]), max(pattern[i], pattern[i+2])
			ok = ok || from <= c && c <= to
			i += 2
		default:
			ok = ok || pattern[i] == c
		}
	}
	return min(i+1, len(pattern)), ok != not
}
