// Package backup is the replica server's part of backups: it uploads checkpoints of its primaries
// to a provider, and restores new replicas from there. The format is that of engine/format/backup.
// The meta servers decide what to do; see proto.BackupOrder and proto.RestoreState.
//
// # Backups
//
// An order starts its backup if necessary, and is answered at once with the progress. Failures are
// retried until the meta servers cancel. Files that the provider already has from this server are
// not sent again. A backup whose order is not repeated expires, so a change of primary or a dropped
// table needs no message.
//
// A backup is one moment of its table. A primary makes a checkpoint and retains the log after it
// (checkpoint.go). The meta leader's write barrier then fixes the last decree (barrier.go), and the
// log is replayed into the checkpoint up to there.
//
// The files of a checkpoint are hard links, so they take only the space of files that compactions
// replace meanwhile. A few low-priority threads upload them and read each one back. Only then does
// the partition count as backed up.
//
// # Restoring
//
// Files are downloaded into a staging directory next to the replica's and verified there; complete
// files survive a restart. The finished replica is renamed into place in one step. A checkpoint
// with the current value layout is used unchanged. The records of other checkpoints, and those of a
// table with another partition count, are copied into a new store. The intents and decisions of
// transactions are not divided by their keys; see slots.go.
//
// Checkpoints belongs to a loop. Everything else except Order blocks or runs on this package's
// goroutines. Memory does not grow with the data: files are streamed, and the stores being restored
// have small buffers. Only the records of open transactions are held in memory.
package backup
