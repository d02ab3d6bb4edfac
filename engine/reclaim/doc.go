// Package reclaim decides when a store is flushed or compacted to free disk space.
//
// RocksDB compacts where much is written. It leaves the rest alone for 30 days: expired records,
// deleted ones whose tombstones are in a memtable, the other half after a split, and files of
// another codec. Its level sizes also let a small store grow to several times its live data.
//
// Every table file carries a Summary of its records. From these, Survey.Plan estimates how much a
// compaction of each key range would free, without reading any record. A Tracker says when a store
// is surveyed, and a Pace limits the time spent on all this.
//
// The package does no I/O and reads no clock. Package rocks takes the surveys and runs the steps.
// A wrong estimate wastes work or space, but only the compaction filter decides what is dropped.
package reclaim
