package rocks

// #include "shim.h"
import "C"

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/linxGnu/grocksdb"

	"pegasus/netcore/invariant"
)

// SharedOptions size what all stores of a process share. Zero fields take the default.
type SharedOptions struct {
	// BlockCacheBytes is the size of the block cache: data, index and filter blocks of all stores,
	// and what each open table file takes besides. The default is 256 MiB.
	BlockCacheBytes uint64
	// MemtableBytes is the sum of all memtables past which a store that is written to is flushed. Memtables of idle stores
	// count and stay: flush those whose log is wanted back. The default is 512 MiB. Where there are many stores it is at least
	// MemtableFloor for each.
	MemtableBytes uint64
	// IOBytesPerSecond limits what flushes and compactions write to each disk. 0 means no limit,
	// which is the default.
	IOBytesPerSecond int64
	// FlushThreads and CompactThreads are the sizes of RocksDB's two pools, which belong to the process: the last Shared
	// made wins. The defaults are 1 and 2.
	FlushThreads   int
	CompactThreads int
	// Reclaim has stores flushed and compacted when that frees disk space; see package reclaim.
	Reclaim bool
	// Key, of 32 bytes, is needed for encrypted files; nil: there are none. With Encrypt what is
	// written from now on is encrypted, and plain files are read all the same.
	Key     []byte
	Encrypt bool
}

// MemtableFloor is what memtables may have for each store, in bytes. The least that a memtable with a record takes is a quarter of it. With a
// sum near the least of all stores every write would flush one, a few records at a time: 1,036 replicas with 128 MiB took 2,000 puts per second,
// and 16,500 with room.
const MemtableFloor = 4 * arenaBlock

func (o SharedOptions) withDefaults() SharedOptions {
	if o.BlockCacheBytes == 0 {
		o.BlockCacheBytes = 256 << 20
	}
	if o.MemtableBytes == 0 {
		o.MemtableBytes = 512 << 20
	}
	if o.FlushThreads == 0 {
		o.FlushThreads = 1
	}
	if o.CompactThreads == 0 {
		o.CompactThreads = 2
	}
	return o
}

// Shared is the block cache, the memtable budget, the write rate limit and the background threads that the stores of a
// process have in common. It is safe for concurrent use. Close it after the last store.
type Shared struct {
	o      SharedOptions
	cache  *grocksdb.Cache
	wbm    *C.pg_shared
	stores atomic.Int64
	seed   atomic.Pointer[seed] // nil until the first new store was made

	executor  *executor
	sweeper   *sweeper
	reclaimer *reclaimer
	counting  sync.Mutex // of stores, and the limit of memtables that follows from it

	closing sync.Mutex
	closed  bool
}

// NewShared allocates them.
func NewShared(o SharedOptions) (*Shared, error) {
	o = o.withDefaults()
	var st C.pg_status
	invariant.Assertf(len(o.Key) == 32 || o.Key == nil && !o.Encrypt, "a server key of %d bytes", len(o.Key))
	cache := newBlockCache(o.BlockCacheBytes)
	wbm := C.pg_shared_new(handle(cache), C.uint64_t(o.BlockCacheBytes), C.uint64_t(o.MemtableBytes), C.int64_t(o.IOBytesPerSecond),
		chars(o.Key), flag(o.Encrypt, 1), &st)
	if err := statusErr(&st); err != nil {
		cache.Destroy()
		return nil, err
	}
	s := &Shared{o: o, wbm: wbm, cache: cache, executor: newExecutor()}
	s.sweeper = newSweeper(s.executor)
	workers := 0
	if o.Reclaim {
		workers = max(1, o.CompactThreads/threadsPerReclaimer)
	}
	s.reclaimer = newReclaimer(workers)
	s.reclaimer.start(s.executor)
	// All stores use the process's default environment; this is a handle to it.
	env := grocksdb.NewDefaultEnv()
	env.SetHighPriorityBackgroundThreads(o.FlushThreads)
	env.SetLowPriorityBackgroundThreads(o.CompactThreads)
	env.Destroy()
	return s, nil
}

// newBlockCache makes a cache of as many parts, each with a lock and an order of its own, as have
// room for cachePart bytes. By itself RocksDB cuts small caches into 64 parts too, in which a few
// large blocks drive out everything else.
func newBlockCache(size uint64) *grocksdb.Cache {
	const cachePart, mostBits = 16 << 20, 6
	o := grocksdb.NewLRUCacheOptions()
	defer o.Destroy()
	o.SetCapacity(uint(size))
	o.SetNumShardBits(min(max(bits.Len64(size/cachePart)-1, 0), mostBits))
	return grocksdb.NewLRUCacheWithOptions(o)
}

// count takes note of stores that were opened, or closed when n is negative.
func (s *Shared) count(n int64) {
	s.counting.Lock()
	defer s.counting.Unlock()
	C.pg_shared_limit_memtables(s.wbm, C.uint64_t(max(s.o.MemtableBytes, uint64(s.stores.Add(n))*MemtableFloor)))
}

// SetTime gives all stores the present cluster time in Unix microseconds, which they carry forward
// on the monotonic clock. They have no other clock: until a confirmed time is set, their compaction
// filters run with engine.NoTime. After Close it does nothing.
func (s *Shared) SetTime(micros int64, confirmed bool) {
	s.closing.Lock()
	defer s.closing.Unlock()
	if !s.closed {
		C.pg_shared_set_time(s.wbm, C.int64_t(micros), flag(confirmed, 1))
	}
}

// now returns the confirmed cluster time in Unix milliseconds, or 0 without one.
func (s *Shared) now() int64 { return max(int64(C.pg_shared_time(s.wbm))/1000, 0) }

// BlockCacheUsage is the number of bytes in the block cache.
func (s *Shared) BlockCacheUsage() uint64 { return s.cache.GetUsage() }

// MemtableUsage is the number of bytes in memtables of all stores.
func (s *Shared) MemtableUsage() uint64 { return uint64(C.pg_shared_memtable_bytes(s.wbm)) }

// LimitedDisks is how many disks have a limit of IOBytesPerSecond of their own: those that stores
// were opened on.
func (s *Shared) LimitedDisks() int { return int(C.pg_shared_limited_disks(s.wbm)) }

// Close frees everything. All stores must have been closed. A second call does nothing.
func (s *Shared) Close() {
	s.closing.Lock()
	defer s.closing.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	invariant.Assertf(s.stores.Load() == 0, "shared cache closed with %d open stores", s.stores.Load())
	s.executor.close()
	s.cache.Destroy()
	C.pg_shared_free(s.wbm)
}
