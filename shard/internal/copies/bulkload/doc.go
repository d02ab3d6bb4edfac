// Package bulkload is the replica server's part of bulk loads: it downloads the files for its
// replicas, validates them, and writes their records into the table. The format is that of
// engine/format/bulkload. The meta servers decide what to do; see proto.LoadOrder.
//
// # All or nothing
//
// Each member of each partition downloads its own files and reads them to the end: it checks every
// block checksum, the key order and the value layout. Nothing is written before all members of all
// partitions are ready. So a corrupt file, a full disk or a cancellation leaves the table
// unchanged.
//
// # As files
//
// The primary then proposes one small mutation, an engine.Ingestion, and each member that applies
// it links its files into its store. That takes milliseconds whatever their size, and their records
// replace those written before that mutation. A member keeps the files until its store has been
// flushed; a learner that lacks them gets a checkpoint.
//
// # As records
//
// An ingestion is opaque to log readers, and needs the files on every member. So if the table has a
// duplication, an archive or a change feed, if the members have changed since they were ready, or
// if the files cannot be ingested unchanged, one member reads them in key order and sends the
// records to the primary. It acts as a client of its own cluster, with requests as small as those
// of clients. All log readers see these records like any write. The price is that they pass through
// the logs and memtables of the members.
//
// These records count as written when all members were ready (proto.LoadRequest.Since): later
// writes and deletions by clients win. So a record may be sent twice, also after an ingestion, and
// if the sending server dies, another member safely starts over. An ingestion after records would
// undo the writes of clients that have seen them; see loadHistory. A load with ingest_behind is
// written as records that are older than all existing ones.
package bulkload
