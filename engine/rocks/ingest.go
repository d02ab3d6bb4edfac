package rocks

// #include "shim.h"
import "C"

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// The files of an ingestion are durable at once, but its decree only with the next flush. After a
// crash in between, earlier mutations are replayed over the ingested records, and then the files
// are ingested again. So an ingestion is never skipped because it seems done, and its files are
// kept until the store has been flushed.

// keyIngested holds the load that was applied last. It becomes durable no later than its decree.
const keyIngested = "pegasus_last_ingested_load"

// ingestions is the ingestion state of a store.
type ingestions struct {
	last atomic.Int64
	// taking is held while files are ingested. Two goroutines may wait for it: the loop's helper
	// and the one that closes the replica. The second must not ingest the files over later writes.
	taking sync.Mutex

	mu     sync.Mutex
	decree proto.Decree // the decree that TryApply has refused
	load   int64        // the load of that decree; 0 once its files are ingested
}

var _ engine.Ingester = (*Store)(nil)

// Ingested implements engine.Ingester.
func (s *Store) Ingested() int64 { return s.ingestions.last.Load() }

func (s *Store) loadIngested() error {
	text, ok, err := s.metaGet(keyIngested)
	if err != nil || !ok {
		return err
	}
	load, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return fmt.Errorf("%w: %s: %s is %q", engine.ErrCorruption, s.dir, keyIngested, text)
	}
	s.ingestions.last.Store(load)
	return nil
}

// tryIngestion is TryApply for an ingestion.
func (s *Store) tryIngestion(decree proto.Decree, load int64) error {
	in := &s.ingestions
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.decree != decree || in.load != 0 {
		in.decree, in.load = decree, load
		return engine.ErrStalled
	}
	err := s.advance(nil, decree)
	in.last.Store(load)
	return err
}

// awaitIngestion ingests the files that TryApply is waiting for, if any.
func (s *Store) awaitIngestion() error {
	in := &s.ingestions
	in.taking.Lock()
	defer in.taking.Unlock()
	in.mu.Lock()
	load := in.load
	in.mu.Unlock()
	if load == 0 {
		return nil
	}
	if s.o.LoadFiles == nil {
		return fmt.Errorf("%w: the location of the files of bulk load %d is unknown", engine.ErrIngestion, load)
	}
	files, err := s.o.LoadFiles(load)
	if err != nil {
		return fmt.Errorf("%w, and the files of load %d are not here: %v", engine.ErrIngestion, load, err)
	}
	s.searchFiles(files)
	if err := s.ingest(files); err != nil {
		return fmt.Errorf("bulk load %d: %w", load, err)
	}
	if err := s.metaPut(keyIngested, strconv.FormatInt(load, 10)); err != nil {
		return err
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.load = 0
	return nil
}

// ingest adds files on top of the existing records, later files on top of earlier ones. The
// original files stay in place.
func (s *Store) ingest(files []string) error {
	var st C.pg_status
	C.pg_flush_data(s.c, &st)
	if err := statusErr(&st); err != nil {
		return err
	}
	// RocksDB removes the paths that it is given, and copies files that are on another disk.
	var paths []byte
	for _, name := range files {
		second := fmt.Sprintf("%s.%08x", name, crc32.ChecksumIEEE([]byte(s.dir))) // a replica that moves has two stores
		_ = os.Remove(second)                                                     // left by a crash; Link reports it if it stays
		defer os.Remove(second)
		if err := os.Link(name, second); errors.Is(err, syscall.ENOSPC) {
			return fmt.Errorf("%w: %w", engine.ErrNoSpace, err)
		} else if err != nil {
			return fmt.Errorf("%w: %w", engine.ErrIO, err)
		}
		paths = append(append(paths, second...), 0)
	}
	s.placing.Lock()
	defer s.placing.Unlock()
	C.pg_ingest(s.c, chars(paths), C.size_t(len(paths)), &st)
	return statusErr(&st)
}

// TryIngest tests whether stores accept these files, using a temporary store next to them. A
// committed ingestion must not be refused, because all members would fail.
func TryIngest(files []string, shared *Shared) error {
	dir := filepath.Join(filepath.Dir(files[0]), "trial")
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s, err := Open(dir, Options{Shared: shared, NoAutoCompact: true})
	if err != nil {
		return err
	}
	return errors.Join(s.ingest(files), s.Close())
}
