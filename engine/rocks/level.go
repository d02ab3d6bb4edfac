package rocks

// #include "shim.h"
import "C"

import (
	"cmp"
	"slices"

	"github.com/linxGnu/grocksdb"
)

// moveToLevel moves the files of the deepest level to another level, after a full compaction.
//
// Before 7.10 RocksDB does not coordinate this move with an ingestion: both can put overlapping
// files into one level, which causes stale reads, corruption or a hang. They exclude each other
// here. Writes wait behind an ingestion, so the lock must not span the full compaction. RocksDB
// only moves a level at the end of a compaction, so the smallest file is compacted once more.
func (s *Store) moveToLevel(level int) error {
	if level == s.o.Levels { // as in Apache Pegasus, the number of levels is a valid target
		level--
	}
	// The move cancels other manual compactions by setting the flag of AbortCompact, which stays
	// set.
	s.compacting.Lock()
	defer s.compacting.Unlock()
	files := slices.DeleteFunc(s.db.GetLiveFilesMetaData(), func(f grocksdb.LiveFileMetadata) bool {
		return f.ColumnFamilyName != DataFamily
	})
	var lower, upper []byte
	if len(files) > 0 {
		f := slices.MinFunc(files, func(a, b grocksdb.LiveFileMetadata) int {
			return cmp.Or(cmp.Compare(b.Level, a.Level), cmp.Compare(a.Size, b.Size))
		})
		lower, upper = f.SmallestKey, f.LargestKey
	}
	s.placing.Lock()
	defer s.placing.Unlock()
	var st C.pg_status
	C.pg_compact(s.c, C.int(level), 1, chars(lower), C.size_t(len(lower)), chars(upper), C.size_t(len(upper)), &st)
	return statusErr(&st)
}
