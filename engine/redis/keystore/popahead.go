package keystore

// Preloader is an engine.Reader with a cache of records.
type Preloader interface {
	// Preload caches some first records of [lower, upper), unless the record probe is cached. It
	// does not block, and returns the number of records that it has read.
	Preload(lower, upper, probe []byte) int
}

const (
	// popAhead is the number of elements that pops from a long list load with one scan, which
	// costs as much as a few of their lookups.
	popAhead = 64
	// maxPopAheadValue is the size of an element beyond which the lookup is the smaller cost.
	maxPopAheadValue = 512
)

// loadAhead prepares the next pops from one end, after one that has returned so many bytes.
func (k List) loadAhead(left bool, size int) {
	next, from := k.last-1, k.last-popAhead
	if left {
		next, from = k.first, k.first
	}
	if from%popAhead != 0 || k.runs != nil || k.Length() < popAhead || size > maxPopAheadValue {
		return
	}
	if cache, ok := k.w.Store.(Preloader); ok {
		if n := cache.Preload(k.slot(from), k.slot(from+popAhead), k.slot(next)); n > 0 {
			k.w.Charge(costSeek + n*CostRow)
		}
	}
}
