package rocks

// #include "shim.h"
import "C"

import (
	"bytes"
	"slices"

	"pegasus/engine"
)

// compactRange rewrites all files that overlap a key range, down to the last level. A nil bound
// means unbounded. The caller holds compacting.
func (s *Store) compactRange(keys engine.KeyRange) error {
	if keys.Last != nil {
		keys.Last = append(slices.Clip(keys.Last), 0)
	}
	return s.compactBetween(keys.First, keys.Last)
}

// compactBetween is compactRange with an upper bound that lies beyond the last key.
func (s *Store) compactBetween(lower, upper []byte) error {
	var st C.pg_status
	C.pg_compact(s.c, -1, 1, chars(lower), C.size_t(len(lower)), chars(upper), C.size_t(len(upper)), &st)
	return statusErr(&st)
}

// compactAll compacts the whole key range.
//
// RocksDB 7.8 decides at the start which level is the last. It misses files that an automatic
// compaction moves further down meanwhile, so those are compacted afterwards.
func (s *Store) compactAll(skipBottommost bool) error {
	s.compacting.RLock()
	defer s.compacting.RUnlock()
	if skipBottommost {
		var st C.pg_status
		C.pg_compact(s.c, -1, 0, nil, 0, nil, 0, &st)
		return statusErr(&st)
	}
	before, err := s.TableFiles()
	if err != nil || len(before) == 0 {
		return err
	}
	newest := before[len(before)-1].Number
	left := &engine.KeyRange{}
	for range s.o.Levels { // a file cannot move down more often
		if err := s.compactRange(*left); err != nil {
			return err
		}
		files, err := s.TableFiles()
		if left = keysUpTo(files, newest); left == nil {
			return err
		}
	}
	return nil
}

// keysUpTo returns the key range of the data files up to a number, or nil if there are none.
func keysUpTo(files []engine.TableFile, number uint64) (keys *engine.KeyRange) {
	for _, f := range files {
		if f.Keys == nil || f.Number > number {
			continue
		}
		if keys == nil {
			keys = f.Keys
		}
		if bytes.Compare(f.Keys.First, keys.First) < 0 {
			keys.First = f.Keys.First
		}
		if bytes.Compare(f.Keys.Last, keys.Last) > 0 {
			keys.Last = f.Keys.Last
		}
	}
	return keys
}
