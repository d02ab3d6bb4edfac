package keystore

import (
	"bytes"
	"hash/crc64"
	"sync"
)

// Clients parse scan cursors as numbers, but a scan continues at a name, which does not fit into
// one. So a cursor is a hash of the position, and the primary that produced the position remembers
// it. Any server can forward the cursor to that primary. A position that is not known, as after a
// failover, restarts the scan: Redis allows a scan to repeat elements, but
// not to miss any.

// CursorBits is the width of a position's ID. With a partition index up to 511 above it, a cursor
// is still exact as a JavaScript or Lua number.
const CursorBits = 44

// CursorID returns the ID of a position. It is the same on every server, and 0 only for the empty
// position, which starts a scan.
func CursorID(position []byte) uint64 {
	if len(position) == 0 {
		return 0
	}
	return max(crc64.Checksum(position, cursorPolynomial)>>(64-CursorBits), 1)
}

var cursorPolynomial = crc64.MakeTable(crc64.ECMA)

// Cursors maps IDs to recent positions. It is safe for concurrent use, and the zero value is ready.
type Cursors struct {
	mu       sync.Mutex
	new, old map[uint64][]byte
	size     int // bytes of new
}

// A generation of Cursors holds about 100,000 positions of ordinary length.
const (
	cursorGenerationBytes = 8 << 20
	cursorOverheadBytes   = 48
)

// Put remembers a copy of a position and returns its ID.
func (l *Cursors) Put(position []byte) uint64 {
	id := CursorID(position)
	if id == 0 {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if bytes.Equal(l.new[id], position) {
		return id
	}
	if l.new == nil || l.size > cursorGenerationBytes {
		l.old, l.new, l.size = l.new, map[uint64][]byte{}, 0
	}
	l.new[id] = bytes.Clone(position)
	l.size += len(position) + cursorOverheadBytes
	return id
}

// Get returns the position with an ID, or nil. The caller must not modify it.
func (l *Cursors) Get(id uint64) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if position := l.new[id]; position != nil {
		return position
	}
	return l.old[id]
}
