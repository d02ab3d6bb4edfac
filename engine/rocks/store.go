// Package rocks is the Store of a replica over RocksDB, and the only package that uses cgo. grocksdb opens, configures
// and checkpoints; a small C++ shim does what must be one call: lookups of a batch, apply, a slice of a scan; and what
// runs on RocksDB's threads: the compaction filter, the listener.
//
// It knows nothing of replication or of tables: decrees and table settings are handed to it.
//
// # How the decree follows the records
//
// Nothing is written to a write-ahead log of RocksDB: the shard log is the log, and what it may
// forget is what a store has on storage. So a store must never say that it has a decree whose
// records it could lose. Records and decree are in two column families, and RocksDB can flush both
// in one step (atomic_flush). That is not used: until version 8.1 such a flush may leave a family
// out, and until 8.7 one that failed can block the threads of the whole process. What holds here
// holds with any version, in whatever order it flushes:
//
//   - An Apply writes records only. Which decree they reach is kept in memory (shim_watch.cc).
//   - When a flush of records is complete, the decree that it covers is written into the meta
//     family, and that is flushed. So whatever is in the meta family, in memory or not, speaks of
//     records that are on storage.
//   - Flushes of a store run one at a time, so that its memtables get to storage in their order
//     also after one has failed.
//
// The price: a crash between the two flushes, or a checkpoint of a store in use, leaves records
// that are newer than the decree. They are of mutations that were applied, so they are decided, and
// that the shard log still has, for it is freed by the durable decree. Replaying them ends in the
// same content, because a mutation is nothing but puts and deletes of whole records: whatever it
// writes, the last to write a key wins, and that is the same mutation as before. A record that
// expired meanwhile is written again with the same expiry. Until the replay is through, a key may
// show a value that was overwritten later; so nobody reads from a store before: a node serves when
// its logs are replayed, and a new primary when everything it found has been applied. Only backup
// reads may meet it, whose clients take old values.
//
// # How reads do not wait
//
// Event loops read what is in memory, which with data larger than the block cache is mostly the
// kernel's page cache: shim_files.cc. What is deleted or has expired would make them walk far, so
// it is swept away: sweep.go. What was written lately they take from the memtable's list
// themselves: shim_merge.hh.
//
// # How writes do not wait
//
// RocksDB delays or stops writers while flushes or compactions lag, by putting their threads to
// sleep. Here no write sleeps: it is refused, and TryApply says so; whoever may wait does so
// outside of RocksDB. The same holds while the options change. Nor does a call of an event loop
// wait for the text log (shim_log.cc), or for file operations under RocksDB's mutex
// (prefetch_listing).
package rocks

// #include "shim.h"
import "C"

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/linxGnu/grocksdb"

	"pegasus/engine"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// Store implements engine.Store. It owns every handle below and frees them in Close, in the one order that RocksDB
// allows: shim, column families, database, options.
type Store struct {
	// What lookups and applies need, in one cache line.
	c          *C.pg_store
	gate       gate
	applied    atomic.Int64
	broken     atomic.Bool // an Apply failed
	version    engine.DataVersion
	redisFound atomic.Bool // see changeRedis
	deferred   atomic.Pointer[deferredWrite]

	staged   engine.StagedChecksum
	checksum proto.HistoryChecksum // of applied

	dir   string
	o     Options
	opts  *optionSet
	db    *grocksdb.DB
	data  *grocksdb.ColumnFamilyHandle
	meta  *grocksdb.ColumnFamilyHandle
	state *C.pg_state

	iters     atomic.Int64
	compacted atomic.Int64                  // unix milliseconds
	tuning    atomic.Pointer[engine.Tuning] // replaced under retuning
	retuning  sync.Mutex                    // held while the options change, and during TryApply
	suspended atomic.Bool                   // see SuspendCompactions
	rules     atomic.Pointer[engine.Rules]
	table     engine.TableOptions // the owner's
	replaced  atomic.Uint64       // how often options under which compactions rewrite have been replaced
	steady    atomic.Uint64       // value of replaced for which no compaction of earlier options is left
	batch     []byte              // the representation of the batch being applied, reused
	deleted   *deletions          // by the batches, nil before the first

	redis      redisSearch
	ingestions ingestions
	placing    sync.Mutex   // held while an ingestion or moveToLevel assigns files to levels
	compacting sync.RWMutex // shared by manual compactions; moveToLevel and the reclaimer run alone
}

var (
	_ engine.Store    = (*Store)(nil)
	_ engine.Gatherer = (*Store)(nil)
	_ engine.Fetcher  = (*Store)(nil)
)

// maxGetBytes bounds the values of one GetBatch. A lookup past it fails; callers ask for less.
const maxGetBytes = 1 << 30

// ErrBatchTooLarge is the failure of lookups whose batch has more than 1 GiB of values, and of an Apply of more than
// engine.MaxBatchLen.
var ErrBatchTooLarge = errors.New("rocks: batch too large")

// MultiGet implements engine.Store. A value that finds no room in the batch costs a second call, which asks for the
// missing ones only, after the arena has grown; the batch keeps its arena, so this ends after the first batches.
// A buffer on the C side, copied afterwards, was rejected: it would cost every batch what this costs the first.
func (s *Store) MultiGet(b *engine.GetBatch, tier engine.Tier) { s.multiGet(nil, b, tier) }

// multiGet reads a snapshot, or with nil the present state. To keep the promise of
// engine.AtomicKeys, its second call may ask for all keys.
func (s *Store) multiGet(from *C.pg_snapshot, b *engine.GetBatch, tier engine.Tier) {
	if b.Len() == 0 {
		return
	}
	if !s.gate.enter() {
		failAll(b, engine.ErrClosed)
		return
	}
	defer s.gate.leave()
	a := b.Arenas()
	var st C.pg_status
	flags := flag(tier == engine.TierCache, C.PG_CACHE_ONLY)
	retry, start := C.int(0), len(a.Vals)
	for {
		used := C.pg_multiget(s.c, from, chars(a.Keys), (*C.uint32_t)(unsafe.SliceData(a.Ends)), C.int(len(a.Ends)), flags, retry,
			chars(a.Vals), C.uint64_t(len(a.Vals)), C.uint64_t(cap(a.Vals)), (*C.pg_result)(unsafe.Pointer(unsafe.SliceData(a.Results))), &st)
		a.Vals = a.Vals[:used]
		if !growValues(b, &a) {
			break
		}
		if from == nil && tier == engine.TierAll && b.Len() <= engine.AtomicKeys {
			a.Vals = a.Vals[:start] // the store may have changed, so all keys are read again
		} else {
			retry = 1
		}
	}
	b.SetValues(a.Vals)
	failUnread(b, &a, &st)
}

// growValues makes room for the values that found none, if there are such, and tells whether they are to be asked for once more.
func growValues(b *engine.GetBatch, a *engine.GetArenas) bool {
	var missing, largest uint64
	for i := range a.Results {
		if a.Results[i].Outcome == C.PG_TOO_SMALL {
			missing += uint64(a.Results[i].Len)
			largest = max(largest, uint64(a.Results[i].Len))
		}
	}
	if missing == 0 {
		return false
	}
	if b.SetValues(a.Vals); b.Full() {
		endMissing(b, a.Results, engine.WouldBlock, nil)
		return false
	}
	if limit := uint64(b.ValueLimit); limit > 0 && uint64(len(a.Vals))+missing > limit {
		a.Vals = append(make([]byte, 0, limit+largest), a.Vals...) // the batch is full if more is missing
		return true
	}
	if uint64(len(a.Vals))+missing > maxGetBytes {
		endMissing(b, a.Results, engine.Failed, ErrBatchTooLarge)
		return false
	}
	// Twice as much, for values that grow under our hands and for the next batch.
	need := uint64(len(a.Vals)) + missing
	room := 2 * need
	if kept := uint64(engine.MaxKept - engine.MaxKept/16); need <= kept { // Trim would discard a larger buffer
		room = min(room, kept)
	} else {
		room = need + max(uint64(len(a.Vals)), need/16)
	}
	a.Vals = append(make([]byte, 0, room), a.Vals...)
	return true
}

// failUnread gives the lookups that failed the error of the call.
func failUnread(b *engine.GetBatch, a *engine.GetArenas, st *C.pg_status) {
	if err := statusErr(st); err != nil {
		for i := range a.Results {
			if a.Results[i].Outcome == engine.Failed && b.Err(i) == nil {
				b.SetOutcome(i, engine.Failed, err)
			}
		}
	}
}

func failAll(b *engine.GetBatch, err error) {
	for i := range b.Len() {
		b.SetOutcome(i, engine.Failed, err)
	}
}

func endMissing(b *engine.GetBatch, results []engine.GetResult, outcome engine.Outcome, err error) {
	for i := range results {
		if results[i].Outcome == C.PG_TOO_SMALL {
			b.SetOutcome(i, outcome, err)
		}
	}
}

// repHeader is the length of what stands before the records in RocksDB's write-batch
// representation: u64 sequence, which RocksDB fills in, and u32 count.
const repHeader = 12

// Apply implements engine.Store.
func (s *Store) Apply(decree proto.Decree, batches ...[]byte) error {
	err := s.TryApply(decree, batches...)
	for errors.Is(err, engine.ErrStalled) {
		if err = s.AwaitWrites(); err == nil {
			err = s.TryApply(decree, batches...)
		}
	}
	return err
}

// TryApply implements engine.Store.
func (s *Store) TryApply(decree proto.Decree, batches ...[]byte) error {
	if !s.gate.enter() {
		return engine.ErrClosed
	}
	defer s.gate.leave()
	if s.broken.Load() {
		return fmt.Errorf("%w: an earlier apply failed", engine.ErrIO)
	}
	if s.version != engine.DataV1 {
		return engine.ErrReadOnly
	}
	last := s.applied.Load()
	if int64(decree) <= last { // asserted in here, because the arguments of an assertion go to the heap
		invariant.Assertf(false, "apply of decree %d after %d", decree, last)
	}
	if !s.retuning.TryLock() { // RocksDB 7.8 blocks writers while it syncs its options file
		return engine.ErrStalled
	}
	defer s.retuning.Unlock()
	if d := s.deferred.Load(); d != nil {
		if !d.written.Load() {
			return engine.ErrStalled
		}
		if s.deferred.Store(nil); d.decree == decree {
			batches = nil
		}
	}
	if len(batches) == 1 {
		if load := engine.Ingestion(batches[0]); load != 0 {
			return s.tryIngestion(decree, load)
		}
	}
	if err := s.compose(batches); err != nil {
		return err
	}
	if err := s.advance(s.batch, decree); err != nil {
		// Both say that nothing was written. A full disk stops RocksDB until it has recovered by
		// itself.
		if !errors.Is(err, engine.ErrStalled) && !errors.Is(err, engine.ErrNoSpace) {
			s.broken.Store(true)
		}
		return err
	}
	return nil
}

// compose builds one representation of all batches, an empty one when they have no records. The
// batches are checked, because RocksDB would apply a malformed one up to the damage, and could be
// told to write into the meta family.
func (s *Store) compose(batches [][]byte) error {
	total := repHeader
	for _, b := range batches {
		total += len(b)
	}
	if total > engine.MaxBatchLen {
		return fmt.Errorf("%w: %d bytes", ErrBatchTooLarge, total)
	}
	count := uint32(0)
	rep := append(s.batch[:0], make([]byte, repHeader)...)
	for _, b := range batches {
		if engine.Ingestion(b) != 0 {
			return engine.ErrIngestion
		}
		r := engine.ReadBatch(b)
		n := r.Count()
		for r.Next() {
			if record := r.Record(); record.Delete {
				s.noteDeletion(record.Key)
			} else if engine.IsTombstone(engine.DataV1, record.Value) {
				s.noteTombstone(record.Key)
			} else if engine.MayAnchorRedisKey(record.Key) && !s.redisFound.Load() && s.anchors(record.Key, record.Value) {
				s.changeRedis(true, 0)
			}
		}
		if err := r.Err(); err != nil {
			return err
		}
		if n > 0 {
			count += n
			rep = append(rep, engine.RecordBytes(b)...)
		}
	}
	if count == 0 {
		rep = rep[:0]
	} else {
		binary.LittleEndian.PutUint32(rep[repHeader-4:], count)
	}
	s.batch = rep
	return nil
}

// Stalled implements engine.Store. It is as recent as RocksDB's last change of a file or memtable,
// and says so two memtables or files ahead.
func (s *Store) Stalled() bool {
	if !s.gate.enter() {
		return false
	}
	defer s.gate.leave()
	return C.pg_state_stalled(s.state) != 0
}

// DroppedExpiry implements engine.Store.
func (s *Store) DroppedExpiry() uint32 {
	if !s.gate.enter() {
		return 0
	}
	defer s.gate.leave()
	return uint32(C.pg_state_dropped_expiry(s.state))
}

// DataVersion implements engine.Store.
func (s *Store) DataVersion() engine.DataVersion { return s.version }

// AppliedDecree implements engine.Store.
func (s *Store) AppliedDecree() proto.Decree { return proto.Decree(s.applied.Load()) }

// Checkpoint implements engine.Store. Files are hard-linked when dir is on the same file system, else copied.
func (s *Store) Checkpoint(dir string, flush bool) (proto.Decree, error) {
	if !s.gate.enter() {
		return 0, engine.ErrClosed
	}
	defer s.gate.leave()
	if _, err := os.Lstat(dir); err == nil {
		return 0, fmt.Errorf("%w: %s exists", engine.ErrIO, dir)
	}
	flushed := proto.Decree(-1)
	if flush {
		var err error
		if flushed, err = s.Flush(); err != nil {
			return 0, err
		}
	}
	if err := s.copyTo(dir); err != nil {
		return 0, err
	}
	if flushed == s.AppliedDecree() {
		return flushed, nil // nothing has been applied since
	}
	// The decree may have risen since it was last known here, so it is asked from the copy.
	decree, err := decreeOf(dir, s.o)
	if err != nil {
		return 0, errors.Join(err, os.RemoveAll(dir))
	}
	return decree, nil
}

// copyTo makes a checkpoint that has the options too: where the disk was full when the store was
// opened, none were written, and Apache Pegasus does not open a backup without them.
func (s *Store) copyTo(dir string) error {
	// The checkpoint would resume deletions itself, and list the directory under RocksDB's mutex.
	var st C.pg_status
	C.pg_keep_files(s.c, 1, &st)
	if err := statusErr(&st); err != nil {
		return err
	}
	defer C.pg_keep_files(s.c, 0, &st)
	cp, err := s.db.NewCheckpoint()
	if err != nil {
		return openError(dir, err)
	}
	defer cp.Destroy()
	const neverFlush = 1<<64 - 1 // the size of write-ahead log past which it would flush by itself
	if err := cp.CreateCheckpoint(dir, neverFlush); err != nil {
		return openError(dir, err)
	}
	names, err := optionsFiles(dir)
	if err != nil {
		return fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	if len(names) > 0 {
		return nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	if err := s.nudge(); err != nil {
		return err
	}
	if err := cp.CreateCheckpoint(dir, neverFlush); err != nil {
		return openError(dir, err)
	}
	return nil
}

// Compact implements engine.Store. It flushes first. Close makes it end with ErrClosed.
func (s *Store) Compact(o engine.CompactOptions) error {
	if !s.gate.enter() {
		return engine.ErrClosed
	}
	defer s.gate.leave()
	if err := s.flush(); err != nil {
		return err
	}
	began := s.o.Shared.now()
	if err := s.compactAll(o.SkipBottommost); err != nil {
		return err
	}
	if o.Level > 0 {
		if err := s.moveToLevel(o.Level); err != nil {
			return err
		}
	}
	if now := s.o.Shared.now(); began != 0 && now != 0 {
		if err := s.metaPut(keyCompactFinish, strconv.FormatInt(now, 10)); err != nil {
			return err
		}
		s.compacted.Store(now)
	}
	if err := s.flushMeta(); err != nil { // or a crash would have it done again
		return err
	}
	if err := s.flush(); err != nil || o.SkipBottommost { // what was applied meanwhile: a compaction leaves nothing that only the log has
		return err
	}
	// Now no file is left that an earlier release or another system has written, in a format of its
	// own.
	var st C.pg_status
	C.pg_compact_meta(s.c, &st)
	return statusErr(&st)
}

// AbortCompact implements engine.Store.
func (s *Store) AbortCompact() { s.abortCompact(true) }

// AllowCompact implements engine.Store.
func (s *Store) AllowCompact() { s.abortCompact(false) }

func (s *Store) abortCompact(yes bool) {
	if s.gate.enter() {
		defer s.gate.leave()
		C.pg_abort_compact(s.c, flag(yes, 1))
	}
}

// CompactedAt implements engine.Store.
func (s *Store) CompactedAt() time.Time {
	if ms := s.compacted.Load(); ms > 0 {
		return time.UnixMilli(ms)
	}
	return time.Time{}
}

// SetTableOptions implements engine.Store.
func (s *Store) SetTableOptions(o engine.TableOptions) {
	if !s.gate.enter() {
		return
	}
	defer s.gate.leave()
	C.pg_state_set_table(s.state, C.uint32_t(o.DefaultTTL), C.int32_t(o.PartitionVersion), C.int32_t(o.PartitionIndex))
	if s.c != nil {
		C.pg_store_keep_blocks(s.c, flag(!o.NoFillCache, 1))
	}
	if old := s.rules.Swap(o.Rules); old != o.Rules {
		b := o.Rules.AppendBinary(nil)
		C.pg_state_set_rules(s.state, chars(b), C.size_t(len(b)))
	}
	old := s.table
	if s.table = o; old.Rewrites() && (old.DefaultTTL != o.DefaultTTL || old.PartitionVersion != o.PartitionVersion || old.Rules != o.Rules) {
		s.replaced.Add(1) // last: a compaction that begins from here on goes by o
	}
}

// Steady implements engine.Store. RocksDB counts a compaction as running before it makes its filter and until its files are in force,
// and tells their number under its mutex; so when none runs, all of those before are over.
func (s *Store) Steady(look bool) bool {
	now := s.replaced.Load()
	if s.steady.Load() == now {
		return true
	}
	if !look || !s.gate.enter() {
		return false
	}
	defer s.gate.leave()
	if n, ok := s.db.GetIntPropertyCF("rocksdb.num-running-compactions", s.data); !ok || n > 0 {
		return false
	}
	s.steady.Store(now)
	return s.replaced.Load() == now
}

// Stats implements engine.Store. It takes RocksDB's mutex a few times: for once a second, not for every request.
func (s *Store) Stats() engine.Stats {
	if !s.gate.enter() {
		return engine.Stats{}
	}
	defer s.gate.leave()
	number := func(name string) uint64 {
		v, _ := s.db.GetIntPropertyCF(name, s.data)
		return v
	}
	level0, _ := strconv.Atoi(s.db.GetPropertyCF("rocksdb.num-files-at-level0", s.data))
	var unflushed uint64 // an empty memtable has a size too
	if number("rocksdb.num-entries-active-mem-table") > 0 || number("rocksdb.num-entries-imm-mem-tables") > 0 {
		unflushed = number("rocksdb.cur-size-all-mem-tables")
	}
	return engine.Stats{
		UnflushedBytes:  unflushed,
		LiveBytes:       number("rocksdb.estimate-live-data-size"),
		MemtableBytes:   number("rocksdb.size-all-mem-tables"),
		EstimatedKeys:   number("rocksdb.estimate-num-keys"),
		PendingCompact:  number("rocksdb.estimate-pending-compaction-bytes"),
		FilesAtLevel0:   level0,
		RunningFlushes:  int(number("rocksdb.num-running-flushes")),
		RunningCompacts: int(number("rocksdb.num-running-compactions")),
	}
}

// Levels is the number of levels of the store.
func (s *Store) Levels() int { return s.o.Levels }

// DiskBytes implements engine.Store.
func (s *Store) DiskBytes() uint64 {
	if !s.gate.enter() {
		return 0
	}
	defer s.gate.leave()
	return s.property("rocksdb.live-sst-files-size")
}

// Close implements engine.Store. It waits for calls that are inside; a manual compaction is cut short. A second call
// does nothing.
func (s *Store) Close() error {
	s.redis.endSearches()
	invariant.Assertf(s.iters.Load() == 0, "store %s closed with %d open iterators", s.dir, s.iters.Load())
	stop := func() {
		if s.c != nil {
			C.pg_store_stop(s.c)
		}
	}
	if !s.gate.shut(stop) {
		return nil
	}
	s.o.Shared.sweeper.forget(s)
	s.o.Shared.reclaimer.forget(s)
	if s.c != nil {
		C.pg_store_free(s.c)
	}
	s.data.Destroy()
	s.meta.Destroy()
	s.db.Close()
	s.opts.destroy()
	C.pg_state_free(s.state)
	s.o.Shared.count(-1)
	return nil
}
