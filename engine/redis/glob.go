package redis

import (
	"math"

	"pegasus/engine/redis/keystore"
)

// Match reports whether a name matches a Redis glob pattern: *, ?, [a-z], [^a-z] and \ for
// escaping. Its time is bounded by the product of both lengths.
func Match(pattern, name []byte) bool {
	steps := math.MaxInt
	return MatchWithin(pattern, name, &steps)
}

// MatchWithin is Match with a budget, from which it deducts the bytes of the pattern that it reads.
// If the budget is negative afterwards, the result is meaningless.
func MatchWithin(pattern, name []byte, steps *int) bool {
	p, n := 0, 0
	star, again := -1, 0 // the last star, and where in name to retry after it
	for n < len(name) {
		if *steps--; *steps < 0 {
			return false
		}
		if p < len(pattern) {
			if pattern[p] == '*' {
				if p == len(pattern)-1 {
					return true
				}
				star, again = p, n
				p++
				continue
			}
			size, ok := matchOne(pattern[p:], name[n])
			if *steps -= size - 1; ok {
				p += size
				n++
				continue
			}
		}
		if star < 0 {
			return false
		}
		again++
		p, n = star+1, again
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
		*steps--
	}
	return p == len(pattern)
}

// match is Match within the budget of an evaluation.
func (w *Work) match(pattern, name []byte) bool {
	w.Charge(len(pattern) * len(name) / keystore.BytesPerUnit)
	return Match(pattern, name)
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
