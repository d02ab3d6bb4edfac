// Package bulkload is what a replica server does for bulk loads: it fetches the files for its
// replicas, looks through them, and writes their records into the table. The format is that of
// netcore/bulkload. Metas decide what is to be done; see proto.LoadOrder.
//
// # Everywhere or nowhere
//
// Each member of each partition fetches the files for itself and reads them to the end: every block
// has its checksum, keys ascend, values have the layout that the table has. Nothing is written
// before all members of all partitions have said that they are ready. So a damaged file, a disk
// without room or a cancel leave the table as it was.
//
// # As files
//
// Then the primary proposes one small mutation, an engine.Ingestion, and each member that applies
// it links its files into its store. That takes milliseconds whatever their size, and they replace
// what was written before that mutation. A member keeps the files until its store has been flushed;
// a learner that lacks them gets a checkpoint.
//
// # As records
//
// An ingestion tells nothing to those who read the log, and needs every member to have the files.
// So where a table has a duplication, an archive or a feed of changes, where members have changed
// since they were ready, or where the files cannot be taken as they are, one member reads them in
// the order of their keys and sends the records to the primary, as a client of its own cluster, in
// requests as small as those of clients. Everything that follows a table knows of them as it does
// of any write. The price is that they pass through the logs and memtables of the members.
//
// These records count as written when everybody was ready (proto.LoadRequest.Since): what clients
// write or delete from then on stays. So a record may be sent twice, also after an ingestion, and
// when the server that sends them dies, another member begins again at the front without harm. An
// ingestion after records would undo writes of clients that have seen them; see trail. A load
// behind what is there (ingest_behind) goes as records, and counts from before everything.
package bulkload
