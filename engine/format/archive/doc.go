// Package archive is the format of archived logs: every committed mutation of a table, in the order
// in which it was committed, so that a backup can be brought forward to any later moment. Replica
// servers write it (shard/internal/copies/archive); they, the metas and the shell read it, with
// nothing but an objstore.Store.
//
//	R/archive/<appid>/<partition>/<begun>-<first>/<hour>/<first>-<last>-<time>-<until>
//
// Numbers have 16 digits, times are microseconds since 1970, hours like 2026120110 are in UTC. R is
// the same as for backups. R/archive/<appid>.uuid names the table that owns the number; a later
// table with that number has R/tables/<uuid> for its R.
//
// A folder <begun>-<first> is a chain: from decree first on, of which the time is begun, it has
// every mutation. A provider outage that outlasts the log, or a stale replica that is forced to
// become primary, starts a new chain. So a gap is never mistaken for a period without writes, nor
// two histories for one.
//
// A segment has the mutations first to last. Its name has the timestamp of last, and the time until
// which nothing else was written; an empty segment (last is first-1) records only that. Its folder
// is the hour of until. So a listing shows how far the archive goes and whether anything is
// missing. Segments of a former and a new primary may overlap; a committed decree has the same
// content in both.
//
// # Splits
//
// A parent's chain continues across a split. A segment ends with the last decree that both halves
// share, and from that segment on the names end with -<partitions>, the new count. So the record of
// a split cannot be missed, and releases that do not know such names find a gap. The child's chain
// starts with the next decree. A restore replays the parent and then the child; see Branches.
//
// # Replacements
//
// A merge or layout change fills a new table, which is archived from its first decree. The file
// R/archive/<appid>.replacements of both tables has the time of the exchange. Later moments are
// restored from the copy's archive alone, until the copy has a backup; see Successor.
//
// # Point in time
//
// A table as it was at T consists of the mutations with a timestamp below T. A mutation gets its
// timestamp from the cluster time when its writes have arrived, and timestamps rise with the
// decrees, also over changes of primary. So a write that was answered before T is there, one that
// was sent after T is not, and one that was under way at T may be either.
//
// That fails when the cluster time jumps, and after it has gone back, since timestamps then stay
// ahead of it. Primaries record each such Period as a file beside the chains, before any segment
// that would make it look restorable. Earlier releases ignore these files.
//
//	R/archive/<appid>/<partition>/jump-<from>-<to>
//	R/archive/<appid>/<partition>/ahead-<from>-<to>
//
// A restore to a time in a period fails with ErrInexact.
//
// Records whose time to live has ended since T are gone in a restored table, like everywhere.
//
// # Restoring
//
// FindBase finds the backup to begin with. Once the checkpoint of a partition is there, and before
// the partition opens, Replay brings what follows it:
//
//	root, err := archive.RootAfter(ctx, store, table)
//	from := archive.Base{Decree: checkpoint.Decree, Time: time.UnixMilli(checkpoint.Time)}
//	at := archive.Partition{Root: root, GPID: source}
//	first := archive.Branch{Partition: at, From: from, Partitions: count}
//	branches, err := archive.Branches(ctx, store, first, until)
//	for _, b := range branches {
//		err = archive.Replay(ctx, store, b.Partition, b.From, until, apply)
//	}
//
// After a split, or with another number of partitions, engine.BatchBuilder.Copy takes out of a
// batch the records of one partition.
package archive
