package redisserver

import (
	"sync"
	"time"

	"pegasus/shard/internal/limits/membudget"
)

// scriptCache holds the scripts and libraries that this server has seen. The table's records are
// authoritative: an entry is valid for a lease, after which the table is asked again.
type scriptCache struct {
	mu      sync.RWMutex
	entries map[scriptID]cachedScript
	memory  membudget.Account
	limit   int // of memory
	once    sync.Once
	clock   func() int64 // replaces now in tests
}

type scriptID struct {
	table string
	sha   [shaLength]byte // in lower case
}

type cachedScript struct {
	source   []byte
	leaseEnd int64 // on the clock of scriptCache.now
	// isLocalOnly marks a script that could not be stored, usually because its user may only read.
	isLocalOnly bool
	mayAsk      bool   // the source matches questionPattern
	sha         string // of the source, if it is a library
}

func newCachedScript(source []byte, until int64) cachedScript {
	return cachedScript{source: source, leaseEnd: until, mayAsk: questionPattern.Match(source)}
}

func (e cachedScript) result() scriptResult { return scriptResult{text: e.source, mayAsk: e.mayAsk} }

const (
	shaLength = 40
	// scriptLease is also the time that SCRIPT FLUSH takes, so that servers stop running a flushed
	// script. The exception is a server that cannot reach the script's partition, and renews the
	// lease.
	scriptLease = 500 * time.Millisecond

	maxCachedScriptBytes = 32 << 20
	scriptEntryBytes     = 200
)

// now returns monotonic nanoseconds. Host.Now would not do, since each loop has its own origin.
func (s *scriptCache) now() int64 {
	if s.clock != nil {
		return s.clock()
	}
	return int64(time.Since(processStart))
}

func (s *scriptCache) get(id scriptID) (entry cachedScript, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	entry, ok = s.entries[id]
	return entry, ok
}

// setBudget gives the cache its share of a budget, which may be nil. Only the first call has an
// effect.
func (s *scriptCache) setBudget(b *membudget.Budget) {
	s.once.Do(func() {
		s.memory, s.limit = b.Account(membudget.Scripts, nil), maxCachedScriptBytes
		if b != nil {
			s.limit = min(s.limit, b.ScriptCacheLimit())
		}
	})
}

func (s *scriptCache) put(id scriptID, entry cachedScript) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries == nil {
		s.entries = map[scriptID]cachedScript{}
	}
	s.remove(id)
	s.memory.Force(scriptEntryBytes + len(entry.source))
	for other := range s.entries { // in random order
		if s.memory.Held() <= s.limit {
			break
		}
		s.remove(other)
	}
	s.entries[id] = entry
}

func (s *scriptCache) forget(id scriptID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(id)
}

// remove requires the lock.
func (s *scriptCache) remove(id scriptID) {
	if entry, ok := s.entries[id]; ok {
		s.memory.Release(scriptEntryBytes + len(entry.source))
		delete(s.entries, id)
	}
}

func (s *scriptCache) flush(table string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.entries {
		if id.table == table {
			s.remove(id)
		}
	}
}

// scriptResult is the source of a script or the reply to SCRIPT, or else an error reply.
type scriptResult struct {
	text, failure []byte
	mayAsk        bool // the source matches questionPattern
}
