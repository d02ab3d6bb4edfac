package conf

import (
	"math"
	"time"

	"pegasus/conf/internal/machine"
)

// The sizes for Auto, as fractions of the memory that the server may use. Memtables also have a
// cap, since more would only lengthen the log replay after a crash. A larger block cache would
// shrink the page cache, which holds blocks compressed and is consulted next.
const (
	blockCachePart  = 4
	rowCachePart    = 32
	memtablesPart   = 4
	writeBufferPart = 16
	repliesPart     = 32
	receiptsPart    = 64
	othersPart      = 8  // the client memory besides replies
	marginPart      = 12 // the program, threads, socket buffers, and the indexes and compactions of stores
	leastHeapPart   = 4

	mostMemtables   = 1 * GiB
	mostWriteBuffer = 64 * MiB
	leastReplies    = 64 * MiB
	leastOthers     = 16 * MiB
	leastReceipts   = 16 * MiB
)

// unknownMemory is assumed if the amount of memory cannot be determined.
const unknownMemory = 1 * GiB

// Memory returns the memory that this process may use: the machine's, or its control group's limit
// if that is lower.
func Memory() Size {
	if n := machine.Memory(); n < math.MaxInt64 {
		return part(Size(n), 1)
	}
	return unknownMemory
}

func part(memory, n Size) Size { return max(memory/n/MiB, 1) * MiB }

// Caches returns the sizes of the block cache and the row cache for each of several servers that
// share this machine.
func Caches(servers int) (block, row Size) {
	each := Memory() / Size(servers)
	return part(each, blockCachePart), part(each, rowCachePart)
}

// fit resolves the sizes that are Auto.
func (s *Store) fit(memory Size) {
	if s.BlockCache == Auto {
		s.BlockCache = part(memory, blockCachePart)
	}
	if s.RowCache == Auto {
		s.RowCache = part(memory, rowCachePart)
	}
	if s.WriteBuffer == Auto {
		s.WriteBuffer = min(part(memory, writeBufferPart), mostWriteBuffer)
		if s.WriteBufferTotal != Auto {
			s.WriteBuffer = min(s.WriteBuffer, s.WriteBufferTotal)
		}
	}
	if s.WriteBufferTotal == Auto { // respect an explicit per-replica size above the default total
		s.WriteBufferTotal = max(min(part(memory, memtablesPart), mostMemtables), s.WriteBuffer)
	}
}

// fit resolves the budgets for clients that are Auto. That of replies is at least twice the largest
// reply, and otherwise at most half of an explicit total.
func (l *Limits) fit(memory, largest Size) {
	if l.MaxReplies == Auto {
		l.MaxReplies = max(part(memory, repliesPart), leastReplies)
		if l.MaxMemory != Auto {
			l.MaxReplies = min(l.MaxReplies, l.MaxMemory/2)
		}
		l.MaxReplies = max(l.MaxReplies, 2*largest)
	}
	if l.MaxReceipts == Auto {
		l.MaxReceipts = max(part(memory, receiptsPart), leastReceipts)
	}
	if l.MaxMemory == Auto {
		l.MaxMemory = l.MaxReplies + max(part(memory, othersPart), leastOthers)
	}
}

// HeapLimit returns the part of a server's memory that is left for the Go runtime beside the caches
// and write buffers, which lie outside its heap.
func (c *Replica) HeapLimit(memory Size) Size {
	outside := c.Store.BlockCache + c.Store.RowCache + c.Store.WriteBufferTotal + part(memory, marginPart)
	return max(memory-min(outside, memory), part(memory, leastHeapPart), c.Limits.MaxMemory)
}

// CPUThrottling returns a function that reads for how long CPU quotas have stopped this process.
func CPUThrottling() func() time.Duration { return machine.Throttling() }
