package rocks

import (
	"bytes"
	"hash/maphash"
	"sync"
	"time"

	"pegasus/engine"
	"pegasus/engine/reclaim"
)

// A range read skips every deleted or expired record in its range, at one or two hundred
// nanoseconds each, until a compaction removes them. RocksDB compacts where much was written, which
// may be late or never: the last level of a table with a TTL, for example, is touched once a month.
// So ranges with many dead records are swept: flushed, and compacted to the last level on their
// own.
//
// RocksDB has a collector that marks files with many tombstones for compaction. It is not enough:
// it misses memtables, the last level and expiring records. It also mistakes deletions of random
// keys for dense ones, because their tombstones are adjacent until they meet the records between
// them.
//
// Two signals identify such ranges: many deletions under one hash key, so that no read has to be
// slow first, and reads that skipped many dead records and few live ones. The records that a sweep
// removes cannot trigger another sweep, and a store pauses between sweeps. Deletions alone must
// also be numerous in relation to the records around them (sweepyield.go).
const (
	// sweepDead is the number of dead records that triggers a sweep. Skipping them takes a few
	// milliseconds.
	sweepDead = 20_000
	// A range is swept once it has been quiet for sweepQuiet, since one sweep is cheaper than
	// several, and at the latest after sweepMaxDelay.
	sweepQuiet    = time.Second
	sweepMaxDelay = 3 * time.Second
	// A store that has spent more than sweepBurst on sweeps pauses for sweepRest times their
	// duration. So a constantly used queue costs at most a fifth of a compaction thread, and the
	// end of a burst of deletions need not wait because its start was swept already.
	sweepRest  = 4
	sweepBurst = 20 * time.Second
	// maxSweepRanges bounds the pending ranges of a store. Others are found again by the next read.
	maxSweepRanges = 16
)

// deletions tracks the hash keys with the most deletions, and the key range of each. A counter is
// decremented when another hash key maps to it.
type deletions struct {
	counts [16]deletionCount
}

type deletionCount struct {
	hash        uint64
	n           int
	first, last []byte // of the deleted keys
}

var hashSeed = maphash.MakeSeed()

// add records the deletion of a raw key. If its hash key has had many deletions since the last
// report, add returns their range. A hash key that is deleted in order is thus reported in pieces,
// and a sweep rewrites none of its live records.
func (d *deletions) add(key, hashKey []byte) (lower, upper []byte, many bool) {
	hash := maphash.Bytes(hashSeed, hashKey)
	c := &d.counts[hash%uint64(len(d.counts))]
	switch {
	case c.hash == hash && c.last != nil:
		c.n++
		if bytes.Compare(key, c.last) > 0 {
			c.last = append(c.last[:0], key...)
		} else if bytes.Compare(key, c.first) < 0 {
			c.first = append(c.first[:0], key...)
		}
	case c.n > 0:
		c.n--
	default:
		c.hash, c.n = hash, 1
		c.first, c.last = append(c.first[:0], key...), append(c.last[:0], key...)
	}
	if c.n < sweepDead {
		return nil, nil, false
	}
	lower, upper = bytes.Clone(c.first), append(bytes.Clone(c.last), 0)
	c.n = 0
	c.first = append(c.first[:0], c.last...) // the next piece touches this one
	return lower, upper, true
}

// sweepRange is a key range to sweep. An empty bound means unbounded.
type sweepRange struct {
	lower, upper  []byte
	first, latest time.Time // when it was reported
	read          bool      // a read has reported it, not only deletions
}

// join extends the range by one that overlaps or adjoins it, as successive reports of one read or
// one series of deletions do. It returns false for any other.
func (p *sweepRange) join(lower, upper []byte) bool {
	if len(p.upper) > 0 && bytes.Compare(lower, p.upper) > 0 || len(upper) > 0 && bytes.Compare(upper, p.lower) < 0 {
		return false
	}
	if bytes.Compare(lower, p.lower) < 0 {
		p.lower = lower
	}
	if len(upper) == 0 || len(p.upper) > 0 && bytes.Compare(upper, p.upper) > 0 {
		p.upper = upper
	}
	return true
}

// sweptStore is the sweeper's state for one store.
type sweptStore struct {
	places []sweepRange
	passed *sweepRange // the last range that was not worth a sweep; later deletions may extend it
	pace   reclaim.Pace
}

func newSweptStore() *sweptStore {
	return &sweptStore{pace: reclaim.Pace{Rest: sweepRest, Burst: sweepBurst}}
}

// sweeper sweeps the stores of a process, one range at a time.
type sweeper struct {
	executor *executor

	mu      sync.Mutex
	stores  map[*Store]*sweptStore
	running bool
}

func newSweeper(e *executor) *sweeper { return &sweeper{executor: e, stores: map[*Store]*sweptStore{}} }

// report queues a key range in which a read has skipped many dead records.
func (w *sweeper) report(s *Store, lower, upper []byte) { w.queue(s, lower, upper, true) }

// queue takes a range from a read or from deletions.
func (w *sweeper) queue(s *Store, lower, upper []byte, read bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	st := w.stores[s]
	if st == nil {
		st = newSweptStore()
		w.stores[s] = st
	}
	if !read && st.passed != nil && st.passed.join(lower, upper) {
		lower, upper, st.passed = st.passed.lower, st.passed.upper, nil
	}
	for i := range st.places {
		if p := &st.places[i]; p.join(lower, upper) {
			p.latest, p.read = now, p.read || read
			return
		}
	}
	if len(st.places) == maxSweepRanges {
		return
	}
	st.places = append(st.places, sweepRange{lower: lower, upper: upper, first: now, latest: now, read: read})
	if !w.running {
		w.running = true
		w.executor.start(0, w.turn)
	}
}

// forget drops the state of a closed store.
func (w *sweeper) forget(s *Store) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.stores, s)
}

// turn sweeps a range that is due. The worker ends when no range is left.
func (w *sweeper) turn() (wait time.Duration, more bool) {
	s, p, wait := w.next(time.Now())
	switch {
	case s == nil:
		return wait, wait > 0
	case !p.read && !s.worthSweeping(p.lower, p.upper):
		w.pass(s, p)
	default:
		began := time.Now()
		s.sweep(p.lower, p.upper)
		w.swept(s, time.Now(), time.Since(began))
	}
	return 0, true
}

// next dequeues a range that is due, or returns how long to wait for one. A wait of 0 means that
// none is left and the caller must exit.
func (w *sweeper) next(now time.Time) (s *Store, p sweepRange, wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for s, st := range w.stores {
		for i, p := range st.places {
			due := p.latest.Add(sweepQuiet)
			if last := p.first.Add(sweepMaxDelay); due.After(last) {
				due = last
			}
			if rests := st.pace.RestsUntil(); due.Before(rests) {
				due = rests
			}
			left := due.Sub(now)
			if left <= 0 {
				st.places = append(st.places[:i], st.places[i+1:]...)
				return s, p, 0
			}
			if wait == 0 || left < wait {
				wait = left
			}
		}
	}
	w.running = wait > 0
	return nil, sweepRange{}, wait
}

// pass records a range that is not swept for now.
func (w *sweeper) pass(s *Store, p sweepRange) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if st := w.stores[s]; st != nil {
		st.passed = &p
	}
}

func (w *sweeper) swept(s *Store, now time.Time, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if st := w.stores[s]; st != nil {
		st.pace.Worked(now, took)
	}
}

// sweep compacts a key range to drop its dead records. Errors are ignored here, because the next
// write reports them too.
func (s *Store) sweep(lower, upper []byte) {
	if !s.compactsByItself() || !s.gate.enter() {
		return
	}
	defer s.gate.leave()
	s.compacting.RLock()
	defer s.compacting.RUnlock()
	if s.flush() == nil {
		_ = s.compactBetween(lower, upper)
	}
}

// noteDeletion counts a deletion, and queues a sweep of its range if there are many.
func (s *Store) noteDeletion(key []byte) {
	hashKey, _, ok := engine.SplitKey(key)
	// The few slots of transactions are deleted again and again, and no range read needs them.
	if !ok || len(hashKey) > engine.MaxHashKeyLen || engine.IsTransactionHashKey(hashKey) {
		return
	}
	if s.deleted == nil {
		s.deleted = new(deletions)
	}
	if lower, upper, many := s.deleted.add(key, hashKey); many {
		s.o.Shared.sweeper.queue(s, lower, upper, false)
	}
}
