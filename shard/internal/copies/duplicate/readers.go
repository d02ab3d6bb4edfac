package duplicate

import (
	"maps"
	"time"

	"pegasus/netcore/proto"
)

const (
	// keepFor is how long the log is kept for a feed reader that does not come back.
	keepFor = int64(10 * time.Minute)
	// maxReaders bounds the feed readers that the log is kept for.
	maxReaders = 100
)

// reader is a client that follows the feed of changes.
type reader struct {
	has  proto.Decree
	seen int64 // loop time
}

// Reads notes that a reader had read up to a decree at a time. It reports whether the reader is
// new.
func (p *Position) Reads(name int64, has proto.Decree, at int64) (added bool) {
	p.expireReaders(at)
	old, known := p.readers[name]
	if known && old.seen > at || !known && len(p.readers) >= maxReaders {
		return false
	}
	if p.readers == nil {
		p.readers = map[int64]reader{}
	}
	p.readers[name] = reader{has, at}
	return !known
}

func (p *Position) expireReaders(now int64) {
	maps.DeleteFunc(p.readers, func(_ int64, r reader) bool { return now-r.seen > keepFor })
}

// Wanted reports whether the feed has readers. Primaries of earlier releases do not name their
// readers, so any recent message of the primary counts too.
func (p *Position) Wanted(now int64) bool {
	for _, r := range p.readers {
		if now-r.seen <= keepFor {
			return true
		}
	}
	return p.heard != 0 && now-p.heard < int64(time.Minute)
}
