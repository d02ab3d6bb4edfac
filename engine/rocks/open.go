package rocks

// #include "shim.h"
import "C"

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/linxGnu/grocksdb"
	"golang.org/x/sys/unix"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Names on storage, those of Apache Pegasus (spec rrdb 5). All meta values are ASCII.
const (
	DataFamily = "default" // holds the records
	metaCF     = "pegasus_meta_cf"

	keyDataVersion   = "pegasus_data_version"
	keyFlushedDecree = "pegasus_last_flushed_decree"
	keyCompactFinish = "pegasus_last_manual_compact_finish_time" // unix milliseconds
	keyUsageScenario = "rocksdb.usage_scenario"
)

// maxMetaValue bounds a meta value.
const maxMetaValue = 256

// OpenStore is Open, or else Options.Substitute.
func OpenStore(dir string, o Options) (engine.Store, error) {
	if o.Substitute != nil {
		return o.Substitute(dir, o)
	}
	s, err := Open(dir, o)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Open opens the store in dir. A directory that is missing or empty becomes a new store, unless o.MustExist. Errors match
// ErrNotStore (something else is there, or a newer format), ErrCorruption (damaged) or ErrIO.
func Open(dir string, o Options) (*Store, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	chosen := o.Levels
	o = o.withDefaults()
	entries, err := os.ReadDir(dir)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %w", engine.ErrIO, err)
	case len(entries) == 0 && o.MustExist:
		return nil, fmt.Errorf("%w: %s is empty", engine.ErrNotStore, dir)
	case len(entries) == 0:
		if err := create(dir, o); err != nil {
			return nil, err
		}
	}
	if err := checkFamilies(dir, o.Shared); err != nil {
		return nil, err
	}
	var s *Store
	for _, o.Levels = range levelsToTry(levelsOf(dir, o.Levels), chosen) {
		if s, err = openDB(dir, o, false); err == nil || !strings.Contains(err.Error(), tooFewLevels) {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	err = removeTempOptions(dir) // RocksDB writes none before the next change of options
	if err == nil {
		err = s.load()
	}
	if err == nil {
		err = s.applyRangeDeletions()
	}
	if err == nil {
		err = s.loadRedis(s.AppliedDecree())
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	o.Shared.reclaimer.add(s)
	return s, nil
}

// checkFamilies refuses what has not exactly our column families: RocksDB would create those that are missing.
func checkFamilies(dir string, shared *Shared) error {
	if _, err := os.Stat(filepath.Join(dir, "CURRENT")); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: %s has no CURRENT file", engine.ErrNotStore, dir)
		}
		return fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	plain := grocksdb.NewDefaultOptions()
	defer plain.Destroy()
	C.pg_options_files(handle(plain), shared.wbm)
	names, err := grocksdb.ListColumnFamilies(plain, dir)
	if err != nil {
		return openError(dir, err)
	}
	slices.Sort(names)
	if !slices.Equal(names, []string{DataFamily, metaCF}) {
		return fmt.Errorf("%w: %s has column families %q", engine.ErrNotStore, dir, names)
	}
	return nil
}

// create makes an empty store beside dir and moves it there, so that a crash leaves no half of one under its name.
func create(dir string, o Options) error {
	tmp := dir + ".creating"
	if err := os.RemoveAll(tmp); err != nil {
		return fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	var err error
	if s := o.Shared.seed.Load(); s != nil {
		if err = s.sow(tmp); err != nil {
			err = fmt.Errorf("%w: %w", engine.ErrIO, err)
		}
	} else {
		err = createFirst(tmp, o)
	}
	if err == nil {
		err = publish(tmp, dir)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(tmp))
	}
	return nil
}

// createFirst has RocksDB make an empty store, which becomes the seed of those to come.
func createFirst(dir string, o Options) error {
	s, err := openDB(dir, o, true)
	if err != nil {
		return err
	}
	err = errors.Join(
		s.metaPut(keyDataVersion, strconv.Itoa(int(engine.DataV1))),
		s.metaPut(keyFlushedDecree, "0"),
		s.metaPut(keyCompactFinish, "0"),
		s.flushMeta(),
		s.Close())
	if err != nil {
		return err
	}
	seed, err := readSeed(dir)
	if err != nil {
		return fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	o.Shared.seed.Store(&seed)
	return nil
}

// publish renames tmp to dir, which may exist when it is empty, and makes that durable.
func publish(tmp, dir string) error {
	err := os.Remove(dir)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.Rename(tmp, dir)
	}
	if err == nil {
		err = syncDir(filepath.Dir(dir))
	}
	if err != nil {
		return fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	return nil
}

// openers is how many threads are to open the files of a store. RocksDB starts them for each column family, however few files there
// are: 30 threads for a new store, with its default.
func openers(dir string) int {
	const filesEach, most = 8, 16
	files, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil {
		return 1
	}
	return min(1+len(files)/filesEach, most)
}

// openDB opens what is in dir, or with fresh set creates it, and does not look at the content.
func openDB(dir string, o Options, fresh bool) (*Store, error) {
	var st C.pg_status
	state := C.pg_state_new(o.Shared.wbm, C.uint32_t(engine.DataV1), &st)
	if err := statusErr(&st); err != nil {
		return nil, err
	}
	s := &Store{dir: dir, o: o, state: state, gate: newGate()}
	s.redis.stop = make(chan struct{})
	s.tuning.Store(&engine.Tuning{Scenario: ScenarioNormal, WriteBufferBytes: o.WriteBufferBytes, Compression: o.Compression})
	s.SetTableOptions(o.Table)
	s.warnAt(o.L0Slowdown)
	disk, err := diskOf(dir)
	if err != nil {
		C.pg_state_free(state)
		return nil, fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	s.opts = o.build(state, disk, dir)
	s.opts.db.SetCreateIfMissing(fresh)
	s.opts.db.SetCreateIfMissingColumnFamilies(fresh)
	s.opts.db.SetErrorIfExists(fresh)
	s.opts.db.SetMaxFileOpeningThreads(openers(dir))
	db, cfs, err := grocksdb.OpenDbColumnFamilies(s.opts.db, dir,
		[]string{DataFamily, metaCF}, []*grocksdb.Options{s.opts.data, s.opts.meta})
	if err != nil {
		s.opts.destroy()
		C.pg_state_free(state)
		return nil, openError(dir, err)
	}
	s.db, s.data, s.meta = db, cfs[0], cfs[1]
	s.c = C.pg_store_new(handle(db), handle(s.data), handle(s.meta), state, &st)
	o.Shared.count(1)
	if err := statusErr(&st); err != nil {
		s.Close()
		return nil, err
	}
	C.pg_store_keep_blocks(s.c, flag(!o.Table.NoFillCache, 1))
	return s, nil
}

// diskOf tells disks apart. A store that is being made has no directory yet.
func diskOf(dir string) (uint64, error) {
	var st unix.Stat_t
	err := unix.Stat(dir, &st)
	if errors.Is(err, fs.ErrNotExist) {
		err = unix.Stat(filepath.Dir(dir), &st)
	}
	if err != nil {
		return 0, &fs.PathError{Op: "stat", Path: dir, Err: err}
	}
	return st.Dev, nil
}

// load reads what the store says of itself.
func (s *Store) load() error {
	version, err := s.metaNumber(keyDataVersion)
	if err != nil {
		return err
	}
	s.version = engine.DataVersion(version)
	if version != uint64(s.version) || !s.version.Known() {
		return fmt.Errorf("%w: %s: data version %d is not known", engine.ErrNotStore, s.dir, version)
	}
	C.pg_state_set_data_version(s.state, C.uint32_t(s.version))
	if _, err := s.metaNumber(keyFlushedDecree); err != nil {
		return err
	}
	decree, err := s.persistedDecree()
	if err != nil {
		return err
	}
	s.applied.Store(int64(decree))
	C.pg_begin(s.c, C.int64_t(decree))
	if err := s.loadChecksum(decree); err != nil {
		return err
	}
	compacted, err := s.metaNumber(keyCompactFinish)
	if err != nil {
		return err
	}
	s.compacted.Store(int64(compacted))
	if err := s.loadIngested(); err != nil {
		return err
	}
	scenario, ok, err := s.metaGet(keyUsageScenario)
	if err != nil || !ok || scenario == ScenarioNormal {
		return err
	}
	return s.applyTuning(engine.Tuning{Scenario: scenario, Compression: s.o.Compression})
}

// metaNumber reads a meta record that every complete store has.
func (s *Store) metaNumber(key string) (uint64, error) {
	v, ok, err := s.metaGet(key)
	if err != nil {
		return 0, err
	}
	if !ok {
		return 0, fmt.Errorf("%w: %s has no %s", engine.ErrCorruption, s.dir, key)
	}
	n, err := strconv.ParseUint(v, 10, 63)
	if err != nil {
		return 0, fmt.Errorf("%w: %s: %s is %q", engine.ErrCorruption, s.dir, key, v)
	}
	return n, nil
}

func (s *Store) metaGet(key string) (value string, ok bool, err error) {
	var st C.pg_status
	var buf [maxMetaValue]byte
	n := C.pg_meta_get(s.c, text(key), C.size_t(len(key)), chars(buf[:]), C.size_t(len(buf)), &st)
	if err := statusErr(&st); err != nil || n < 0 {
		return "", false, err
	}
	if n > maxMetaValue {
		return "", false, fmt.Errorf("%w: %s: %s has %d bytes", engine.ErrCorruption, s.dir, key, n)
	}
	return string(buf[:n]), true, nil
}

// metaPut writes a meta record, which is durable with the next flushMeta. It may wait.
func (s *Store) metaPut(key, value string) error {
	return s.retryWhileStalled(func(st *C.pg_status) {
		C.pg_meta_put(s.c, text(key), C.size_t(len(key)), text(value), C.size_t(len(value)), st)
	})
}

func (s *Store) persistedDecree() (proto.Decree, error) {
	var st C.pg_status
	d := C.pg_persisted_decree(s.c, &st)
	return proto.Decree(d), statusErr(&st)
}

// decreeOf opens the store in dir read-only, leaves nothing behind in it, and returns its decree.
func decreeOf(dir string, o Options) (proto.Decree, error) {
	// Not all files, as an open store must: for one record that would be slow, and fill the cache with their indexes.
	r, err := openReadOnly(dir, o, 32)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	return r.decree, nil
}
