// Package largebuf lets an event loop handle requests and replies of many megabytes without
// copying them in one turn.
//
// On the path of a request, a large slice is immutable once it has been passed on: no pool keeps a
// buffer of that size, and its owner does not write to those bytes again. So it is shared instead
// of copied, also between goroutines, and the garbage collector frees it. A copy that cannot be
// avoided is made in a lane, or in steps.
package largebuf

import (
	"bytes"
	"strings"
	"unsafe"
)

const (
	// Above is the length above which a slice is large. No pool may keep a larger buffer.
	Above = 1 << 20
	// Step is the number of bytes that a loop copies for one request in a turn. With the page
	// faults of new memory that takes less than a millisecond.
	Step = 512 << 10
)

// Is reports whether a slice is large.
func Is(b []byte) bool { return len(b) > Above }

// Keep returns bytes that outlast the call which passed b: a large b itself, or else a copy.
func Keep(b []byte) []byte {
	if Is(b) {
		return b[:len(b):len(b)]
	}
	return bytes.Clone(b)
}

// Make returns an empty slice with a capacity of n. Unlike make it does not clear the memory, which
// would take as long as a copy. The bytes beyond the length are arbitrary.
func Make(n int) []byte {
	if n <= Above {
		return make([]byte, 0, n)
	}
	var b strings.Builder // the only exported way to uncleared memory
	b.Grow(n)
	b.WriteByte(0) // the address of an empty string is unspecified
	return unsafe.Slice(unsafe.StringData(b.String()), n)[:0]
}

// Copy is a copy that is made in steps. The zero value is complete.
type Copy struct{ to, from []byte }

// NewCopy prepares a copy between slices of equal length.
func NewCopy(to, from []byte) Copy { return Copy{to, from} }

// Pending reports whether bytes are left.
func (c *Copy) Pending() bool { return len(c.from) > 0 }

// Advance copies at most Step bytes, and reports whether more are left.
func (c *Copy) Advance() bool {
	n := copy(c.to, c.from[:min(len(c.from), Step)])
	c.to, c.from = c.to[n:], c.from[n:]
	if !c.Pending() {
		*c = Copy{}
	}
	return c.Pending()
}
