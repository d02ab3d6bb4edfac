package rocks

// #include "shim.h"
// #include "shim_blocks.h"
import "C"

import (
	"errors"
	"fmt"

	"github.com/linxGnu/grocksdb"

	"pegasus/engine"
)

// Options are the settings of one store. Zero fields take the default. All but Shared may differ from one Open to the
// next of the same store.
type Options struct {
	// Shared is required.
	Shared *Shared
	// Table is where SetTableOptions starts.
	Table engine.TableOptions
	// MustExist makes Open fail with ErrNotStore instead of creating a store.
	MustExist bool
	// LoadFiles returns the files of a bulk load that is ingested, in the order in which they count.
	LoadFiles func(load int64) ([]string, error)
	// OnFullDisk, if set, reports whether the store's dead data must be reclaimed before all other.
	// It is called from a background goroutine.
	OnFullDisk func() bool
	// Substitute makes OpenStore return another kind of store, in a simulation.
	Substitute func(dir string, o Options) (engine.Store, error)

	// WriteBufferBytes is the size at which a memtable is flushed. The default is 64 MiB: flushes of that size sort straight
	// into files of TargetFileBytes. Smaller ones make more files at level 0, which every get has to look at.
	// Each store lowers it by a random share; see staggered.
	WriteBufferBytes uint64
	// WriteBuffers is the number of memtables, the one being written included, at which writes stop. The default is 4: one
	// burst may run three flushes ahead of the disk.
	WriteBuffers int
	// BlockBytes is the size of a data block before compression. The default is 4 KiB, the page that a miss reads anyway;
	// larger blocks compress better and make every cached get decode more.
	BlockBytes int
	// BloomBits per key, over whole keys (gets) and hash keys (range reads). The default is 10: 1% of useless file reads for
	// 1.25 bytes a key. -1 turns filters off.
	BloomBits int
	// NoPrefixFilter leaves hash keys out of the filters and makes every range read look into every file:
	// rocksdb_filter_type=common of Apache Pegasus, whose default, prefix, is ours.
	NoPrefixFilter bool
	// Compression is none, snappy, lz4 or zstd, until Tune changes it. The default is zstd, which
	// applies to the last level and leaves the others to lz4.
	Compression string
	// L0Compact, L0Slowdown and L0Stop are the numbers of files at level 0 that start a compaction, delay writes and stop them. The
	// defaults are 4, 30 and 60, those of Apache Pegasus: gets tolerate many files thanks to the filters, while a stop hits
	// every partition on the same loop.
	L0Compact, L0Slowdown, L0Stop int
	// TargetFileBytes is the size of a file at level 1. The default is 64 MiB.
	TargetFileBytes uint64
	// LevelBaseBytes bounds the level into which level 0 is compacted. Levels are filled from the
	// last one up, each a tenth of the next. The default is 256 MiB, the size of a full level 0.
	LevelBaseBytes uint64
	// Levels is the number of levels of a new store, 1 to 10. The default is 6. For one that exists
	// see levelsToTry.
	Levels int
	// LibraryMemtable gives the store RocksDB's own skip list; see shim_memtable.cc for what it
	// lacks.
	LibraryMemtable bool
	// NoAutoCompact leaves compactions to Compact.
	NoAutoCompact bool
}

// defaultLevels is the default of Apache Pegasus, which before 2.5 cannot restore a backup with
// files on a deeper level.
const defaultLevels = 6

// libraryLevels is RocksDB's default. Stores that were made with static level sizes have it.
const libraryLevels = 7

func (o Options) withDefaults() Options {
	def := func(v *int, d int) {
		if *v == 0 {
			*v = d
		}
	}
	def64 := func(v *uint64, d uint64) {
		if *v == 0 {
			*v = d
		}
	}
	def64(&o.WriteBufferBytes, 64<<20)
	def64(&o.TargetFileBytes, 64<<20)
	def64(&o.LevelBaseBytes, 256<<20)
	def(&o.WriteBuffers, 4)
	def(&o.BlockBytes, 4<<10)
	def(&o.BloomBits, 10)
	def(&o.L0Compact, 4)
	def(&o.L0Slowdown, 30)
	def(&o.L0Stop, 60)
	def(&o.Levels, defaultLevels)
	return o
}

// Validate returns all that is wrong with o, defaults applied.
func (o Options) Validate() error {
	o = o.withDefaults()
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("rocks: "+format, args...))
		}
	}
	check(o.Shared != nil, "Options.Shared is required")
	_, known := compressions[o.Compression]
	check(known, "unknown compression %q", o.Compression)
	check(o.WriteBufferBytes >= 64<<10, "WriteBufferBytes %d is below 64 KiB", o.WriteBufferBytes)
	check(o.WriteBuffers >= 2, "WriteBuffers %d: flushing one needs a second", o.WriteBuffers)
	check(o.BlockBytes >= 512 && o.BlockBytes <= 1<<20, "BlockBytes %d is not within 512 B..1 MiB", o.BlockBytes)
	check(o.BloomBits == -1 || o.BloomBits >= 1 && o.BloomBits <= 32, "BloomBits %d is not -1 or within 1..32", o.BloomBits)
	check(0 < o.L0Compact && o.L0Compact <= o.L0Slowdown && o.L0Slowdown <= o.L0Stop,
		"level 0 limits %d, %d, %d do not ascend", o.L0Compact, o.L0Slowdown, o.L0Stop)
	check(o.Levels >= 1 && o.Levels <= maxLevels, "Levels %d is not within 1..%d", o.Levels, maxLevels)
	check(o.TargetFileBytes >= 64<<10, "TargetFileBytes %d is below 64 KiB", o.TargetFileBytes)
	check(o.LevelBaseBytes >= o.TargetFileBytes, "LevelBaseBytes %d is below TargetFileBytes", o.LevelBaseBytes)
	return errors.Join(errs...)
}

// optionSet owns the three option objects of an open store.
type optionSet struct {
	db, data, meta *grocksdb.Options
}

func (s *optionSet) destroy() {
	s.db.Destroy()
	s.data.Destroy()
	s.meta.Destroy()
}

// build turns o into RocksDB's options for a store on a disk. RocksDB writes its log into logDir,
// if that is not empty.
func (o Options) build(state *C.pg_state, disk uint64, logDir string) *optionSet {
	s := &optionSet{db: o.database(), data: o.dataFamily(), meta: o.metaFamily()}
	s.db.CompactionReadaheadSize(min(s.db.GetCompactionReadaheadSize(), readaheadLimit(blockDevices, disk)))
	C.pg_options_database(handle(s.db), o.Shared.wbm, C.uint64_t(disk), state, text(logDir), C.size_t(len(logDir)))
	C.pg_options_data(handle(s.data), state, flag(!o.NoPrefixFilter, 1), flag(!o.LibraryMemtable, 1))
	s.summarize(state)
	return s
}

func (o Options) database() *grocksdb.Options {
	db := grocksdb.NewDefaultOptions()
	// There is one writer per store; the lock-free insert costs more, and updates in place exclude it.
	db.SetAllowConcurrentMemtableWrites(false)
	// All files stay open: a lookup in the table cache that misses would read storage, or make TierCache useless.
	db.SetMaxOpenFiles(-1)
	// So nobody looks into the table cache. By itself it has 64 parts, which take 26 KiB in each
	// store.
	db.SetTableCacheNumshardbits(0)
	db.SetMaxBackgroundJobs(1 + o.Shared.o.CompactThreads) // one is a flush
	// Files are synced a piece at a time: one sync of 64 MiB makes the shard log's own syncs wait.
	db.SetBytesPerSync(1 << 20)
	// An iterator that is the last user of a file or memtable leaves freeing it to a background thread: loops close iterators.
	db.AvoidUnnecessaryBlockingIO(true)
	// The default would reserve 4 MiB of disk per store.
	db.SetManifestPreallocationSize(64 << 10)
	// The statistics of thousands of stores would be dumped into their logs every ten minutes.
	db.SetStatsDumpPeriodSec(0)
	db.SetStatsPersistPeriodSec(0)
	return db
}

// What newer versions of RocksDB have other defaults for is set in both families, so that a store
// opens with any of them in turn.

// tableFormat is the newest format of table files that every supported RocksDB reads: newer ones
// write a later one unless told.
const tableFormat = 5

// tableChecksum is CRC-32C, kCRC32c in table.h: backups are read by Apache Pegasus, whose RocksDB
// 6.6.4 does not know what 7.8 and newer write unless told. Checking 4 KiB takes 170 ns in the
// release build instead of 90, but 4 µs with a library that makes no use of the processor's
// instruction for it, as Debian's does not.
const tableChecksum = 1

// arenaBlock is how much a memtable takes at a time. With a quarter of it an apply costs a fifth more.
const arenaBlock = 64 << 10

func (o Options) dataFamily() *grocksdb.Options {
	cf := grocksdb.NewDefaultOptions()
	cf.SetWriteBufferSize(staggered(o.WriteBufferBytes))
	cf.SetMaxWriteBufferNumber(o.WriteBuffers)
	// The default would be 1 MiB. The memory of a memtable counts in whole arena blocks, and a process has thousands of
	// nearly empty ones.
	cf.SetArenaBlockSize(arenaBlock)
	cf.SetNumLevels(o.Levels)
	cf.SetLevelCompactionDynamicLevelBytes(true)
	compressions[o.Compression].configure(cf)
	cf.SetLevel0FileNumCompactionTrigger(o.L0Compact)
	cf.SetLevel0SlowdownWritesTrigger(o.L0Slowdown)
	cf.SetLevel0StopWritesTrigger(o.L0Stop)
	cf.SetTargetFileSizeBase(o.TargetFileBytes)
	cf.SetMaxBytesForLevelBase(o.LevelBaseBytes)
	cf.SetDisableAutoCompactions(o.NoAutoCompact)

	t := o.tables()
	t.SetBlockCache(o.Shared.cache)
	cf.SetBlockBasedTableFactory(t)
	t.Destroy() // it was copied
	return cf
}

// tables says how the files with records are laid out.
func (o Options) tables() *grocksdb.BlockBasedTableOptions {
	t := grocksdb.NewDefaultBlockBasedTableOptions()
	t.SetBlockSize(o.BlockBytes)
	C.pg_tables_separate_large(handle(t))
	t.SetFormatVersion(tableFormat)
	t.SetChecksum(tableChecksum)
	// Index and filter blocks count against the cache, so that memory is bounded, but leave it
	// last. Those of level 0 may leave too: a gigabyte that was just written has twenty megabytes
	// of them, and as every get asks them, they stay by themselves.
	t.SetCacheIndexAndFilterBlocks(true)
	t.SetCacheIndexAndFilterBlocksWithHighPriority(true)
	// Those of a file are as large as a thousandth of it and more, so they are read in pieces, like
	// the data: a cache of a hundredth of the data could not keep them, and each get would read and
	// check a megabyte. What finds the pieces always stays in the cache; it takes a
	// twenty-thousandth of the data. Smaller pieces make the lookups dearer, larger ones the
	// misses.
	t.SetIndexType(grocksdb.KTwoLevelIndexSearchIndexType)
	t.SetMetadataBlockSize(uint64(C.pg_metadata_block()))
	t.SetPinTopLevelIndexAndFilter(true)
	// Scans and compactions do not fill the cache, so RocksDB 9.10 would read the dictionary again
	// for each block.
	C.pg_tables_pin_dictionaries(handle(t))
	// An index whose keys are cut where they begin like the one before is half as large.
	t.SetIndexBlockRestartInterval(8)
	if o.BloomBits > 0 {
		t.SetPartitionFilters(true)
		t.SetFilterPolicy(grocksdb.NewBloomFilter(float64(o.BloomBits)))
		t.SetWholeKeyFiltering(true)
	}
	return t
}

// metaFamily holds a handful of records. Each flush of the records of the store overwrites the
// decree and is followed by one here.
func (o Options) metaFamily() *grocksdb.Options {
	cf := grocksdb.NewDefaultOptions()
	cf.SetArenaBlockSize(8 << 10)
	// It never holds more than a few records. The default would be 64 MiB, and after a full disk RocksDB goes on only when as much
	// is free as the largest write buffer of the store takes.
	cf.SetWriteBufferSize(256 << 10)
	// Nothing that lags here may delay or stop the writes of the store: its memtables and files are
	// tiny, and wait behind large ones.
	cf.SetMaxWriteBufferNumber(1 << 10)
	cf.SetLevel0SlowdownWritesTrigger(noLimit)
	cf.SetLevel0StopWritesTrigger(noLimit)
	cf.SetNumLevels(libraryLevels)
	cf.SetLevelCompactionDynamicLevelBytes(false)
	cf.SetCompression(grocksdb.NoCompression)

	t := grocksdb.NewDefaultBlockBasedTableOptions()
	t.SetBlockCache(o.Shared.cache) // else every store would get one of its own
	t.SetFormatVersion(tableFormat)
	t.SetChecksum(tableChecksum)
	cf.SetBlockBasedTableFactory(t)
	t.Destroy() // it was copied
	return cf
}
