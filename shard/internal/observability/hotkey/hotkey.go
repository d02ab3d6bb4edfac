// Package hotkey finds the hash keys that get most of a replica's requests, by sampling one request
// in 64.
//
// A sketch keeps the most frequent keys of the current period (Space-Saving: a key without a slot
// replaces the rarest key and inherits its count, so a key with more than a sixteenth of the
// requests is never missed). A batch of requests costs one comparison.
//
// An operator can also start a detection: the samples then go into a second sketch too, until one
// key stands out.
package hotkey

import (
	"slices"
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

const (
	sampleBits = 6
	perSample  = 1 << sampleBits // requests
	slots      = 16

	// A replica reports up to shown keys, each with at least leastShown samples.
	shown, leastShown = 3, 8

	// MaxKey is the length to which hash keys are truncated.
	MaxKey = 64
)

const (
	// LongestDetection is the timeout of a detection.
	LongestDetection = 150 * time.Second
	// detectShare is the percentage of the samples that makes a key hot, and leastDetected the
	// minimum number of samples. A sketch overestimates by 100/slots per cent.
	detectShare   = 20
	leastDetected = 32
)

// Sketch holds the samples of a period.
type Sketch struct {
	samples uint32
	slots   [slots]slot
}

type slot struct {
	hash  uint64
	count uint32 // samples; 0 = free
	size  uint8
	key   [MaxKey]byte // the hash key, its beginning if it is longer
}

// Counter samples either the reads or the writes of a replica. The zero value is ready.
type Counter struct {
	wait  int32  // requests that pass before the next sample
	block uint32 // the block of perSample requests that the next sample belongs to
	found *found // nil until the first sample or detection
}

// Warm reads the counter, so that its cache line is fetched.
func (c *Counter) Warm() uint64 { return uint64(c.block) }

type found struct {
	sketch Sketch
	detect Detection
	sample *Sketch // of the detection, while it runs
}

// Detection is the state of the last detection; the zero value has never been started.
type Detection struct {
	Running bool
	Since   int64 // loop time
	Found   bool
	HashKey string
}

// Sample returns the index, between from and n, of the next request to count, or n if there is
// none. One request of every perSample is counted, at a pseudo-random position: otherwise a client
// with a repeating pattern would always be sampled at the same request.
func (c *Counter) Sample(from, n int) int {
	if rest := n - from; rest <= int(c.wait) {
		c.wait -= int32(rest)
		return n
	}
	at := from + int(c.wait)
	rest := perSample - 1 - place(c.block)
	c.block++
	c.wait = rest + place(c.block)
	return at
}

// place returns the position of the sampled request within a block.
func place(block uint32) int32 { return int32(block * 2654435761 >> (32 - sampleBits)) }

// Count records the raw key of a sampled request.
func (c *Counter) Count(raw []byte) {
	key, _, ok := engine.SplitKey(raw)
	if !ok {
		return
	}
	f := c.state()
	f.sketch.add(proto.RawKeyHash(raw), key)
	if f.sample != nil {
		f.sample.add(proto.RawKeyHash(raw), key)
	}
}

func (c *Counter) state() *found {
	if c.found == nil {
		c.found = new(found)
	}
	return c.found
}

func (s *Sketch) add(hash uint64, key []byte) {
	s.samples++
	rarest := 0
	for i := range s.slots {
		switch slot := &s.slots[i]; {
		case slot.count > 0 && slot.hash == hash:
			slot.count++
			return
		case slot.count < s.slots[rarest].count:
			rarest = i
		}
	}
	slot := &s.slots[rarest]
	slot.hash = hash
	slot.count++
	slot.size = uint8(copy(slot.key[:], key))
}

// Hottest lists the keys of a period of so many seconds, the hottest first. A nil sketch has none.
func (s *Sketch) Hottest(write bool, seconds float64) (list []proto.HotKey) {
	if s == nil {
		return nil
	}
	for i := range s.slots {
		if slot := &s.slots[i]; slot.count >= leastShown {
			list = append(list, proto.HotKey{
				HashKey: string(slot.key[:slot.size]), Write: write,
				PerSec: int64(float64(slot.count) * perSample / seconds), Percent: int32(100 * uint64(slot.count) / uint64(s.samples)),
			})
		}
	}
	slices.SortFunc(list, func(a, b proto.HotKey) int { return int(b.PerSec - a.PerSec) })
	return list[:min(len(list), shown)]
}

// top is the hottest key and its share of the samples in per cent.
func (s *Sketch) top() (hashKey string, share uint32, ok bool) {
	best := &s.slots[0]
	for i := range s.slots {
		if s.slots[i].count > best.count {
			best = &s.slots[i]
		}
	}
	if best.count == 0 {
		return "", 0, false
	}
	return string(best.key[:best.size]), uint32(uint64(best.count) * 100 / uint64(s.samples)), true
}

// EndPeriod copies the sketch of the current period into reused memory, and starts a new period.
// The copy is nil if nothing was ever sampled.
func (c *Counter) EndPeriod(copied **Sketch) {
	if c.found == nil {
		*copied = nil
		return
	}
	if *copied == nil {
		*copied = new(Sketch)
	}
	**copied = c.found.sketch
	c.found.sketch = Sketch{}
}

// Detection returns the state of the last detection.
func (c *Counter) Detection() Detection {
	if c.found == nil {
		return Detection{}
	}
	return c.found.detect
}

// Detect begins a detection.
func (c *Counter) Detect(now int64) {
	f := c.state()
	f.detect, f.sample = Detection{Running: true, Since: now}, new(Sketch)
}

// StopDetection ends a detection, and drops its results.
func (c *Counter) StopDetection() {
	if f := c.found; f != nil {
		f.detect, f.sample = Detection{}, nil
	}
}

// Look ends a detection that has found its key or timed out. It is called periodically.
func (c *Counter) Look(now int64) {
	f := c.found
	if f == nil || f.sample == nil {
		return
	}
	if top, share, ok := f.sample.top(); ok && f.sample.samples >= leastDetected && share >= detectShare {
		f.detect.Running, f.detect.Found, f.detect.HashKey = false, true, top
		f.sample = nil
	} else if now-f.detect.Since > int64(LongestDetection) {
		c.StopDetection()
	}
}
