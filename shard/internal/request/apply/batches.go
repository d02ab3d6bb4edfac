package apply

import "math/bits"

// Batches is a free list of batch buffers. A buffer is in use from the arrival of a batch from
// another server, or from an early answer, until the batch is applied.
type Batches struct {
	free  [][]byte
	bytes int
}

const (
	maxFreeBytes = 8 << 20
	maxFreeBatch = 1 << 20
)

// Get returns an empty slice with room for n bytes.
func (b *Batches) Get(n int) []byte {
	if last := len(b.free) - 1; last >= 0 {
		s := b.free[last]
		b.free = b.free[:last]
		b.bytes -= cap(s)
		if cap(s) >= n {
			return s[:0]
		}
	}
	// Powers of two, so that batches of similar sizes can reuse each other's buffers.
	return make([]byte, 0, max(1<<bits.Len(uint(n-1)), 512))
}

// Put returns a slice that is no longer in use.
func (b *Batches) Put(s []byte) {
	if c := cap(s); c > 0 && c <= maxFreeBatch && b.bytes+c <= maxFreeBytes {
		b.free = append(b.free, s[:0])
		b.bytes += c
	}
}
