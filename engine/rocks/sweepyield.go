package rocks

import "bytes"

// A sweep rewrites whole files, so its cost depends on the live records around the dead ones. No
// read waits for a sweep that deletions have asked for, so it runs only if it removes most of the
// records that it passes. Otherwise a large sorted set whose scores change would be rewritten
// after every sweepDead commands. Deletions that remain are left to the usual compactions, and to
// the sweeps that reads ask for.

// recordCounts counts the records that a sweep would pass.
type recordCounts struct{ entries, deletions uint64 }

// mostlyDead reports whether two thirds of the records go if each deletion meets an older record.
func (c recordCounts) mostlyDead() bool { return 3*c.deletions >= c.entries }

// recordsToSweep counts the records in the memtables and in the files that overlap a range.
func (s *Store) recordsToSweep(lower, upper []byte) (c recordCounts) {
	for _, memtables := range [...]string{"active-mem-table", "imm-mem-tables"} {
		c.entries += s.property("rocksdb.num-entries-" + memtables)
		c.deletions += s.property("rocksdb.num-deletes-" + memtables)
	}
	for _, f := range s.db.GetLiveFilesMetaData() {
		if f.ColumnFamilyName == DataFamily && bytes.Compare(f.LargestKey, lower) >= 0 && bytes.Compare(f.SmallestKey, upper) < 0 {
			c.entries, c.deletions = c.entries+f.Entries, c.deletions+f.Deletions
		}
	}
	return c
}

// worthSweeping reports whether the deletions in a bounded range justify a sweep.
func (s *Store) worthSweeping(lower, upper []byte) bool {
	if !s.gate.enter() {
		return false
	}
	defer s.gate.leave()
	return s.recordsToSweep(lower, upper).mostlyDead()
}
