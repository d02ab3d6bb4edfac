// Package keycache holds the results of long reads of a primary's Redis keys, so that commands need
// not repeat them: the number of keys (counts.go, estimate.go), and the members of sets that
// serve as pools (members.go). Package keystore fills it. Nothing is stored or replicated.
package keycache

import (
	"sync"
	"sync/atomic"

	"pegasus/engine"
)

// Cache is the cache of a partition, and the progress of its store. A copy shares the cache but
// keeps its progress, so it identifies the state that a read began with. The zero value caches
// nothing.
type Cache struct {
	*shared
	records    uint64 // given to the store
	unfinished bool   // the latest write may become visible at any time
}

type shared struct {
	hasMembers atomic.Bool

	mu       sync.Mutex
	state    state
	steps    map[string]Count // by the position at which they start
	estimate Estimate
	// renewing is the time until which an evaluation has the renewal of the estimate to itself.
	renewing int64
}

// New returns the empty cache of a new primary.
func New() Cache { return Cache{shared: new(shared)} }

// Warm prefetches the memory that Changed needs.
func (c *Cache) Warm() uint64 { return c.records }

// ingestedRecords stands for the unknown size of an ingestion.
const ingestedRecords = 1 << 40

// Changed follows each attempt to write batches to the store.
func (c *Cache) Changed(batches [][]byte, applied bool) {
	if c.shared == nil {
		return
	}
	c.unfinished = !applied
	for _, batch := range batches {
		if engine.Ingestion(batch) != 0 {
			c.records += ingestedRecords
		} else {
			c.records += uint64(engine.BatchCount(batch))
		}
	}
}
