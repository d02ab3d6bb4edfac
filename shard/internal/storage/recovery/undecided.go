package recovery

import (
	"fmt"
	"path/filepath"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

const undecidedReason = "Decrees %d to %d of partition %v were in this server's log, but the partition resumed without them after an outage.\n" +
	"They can have been acknowledged only if another server or the meta state was restored from a snapshot, or a log was lost.\n" +
	"Read them with: pegasus-replica mlog_dump --detailed --input=THIS_DIRECTORY"

// SaveUndecided writes mutations, at least one, into a directory beside a replica, durably and in
// the form that mutlog.Dump reads. It blocks.
func SaveUndecided(dir datadir.Replica, g proto.GPID, tail []consensus.Mutation) (path string, err error) {
	first, last := &tail[0], &tail[len(tail)-1]
	if path, err = dir.Undecided(first.Decree, last.Timestamp, fmt.Sprintf(undecidedReason, first.Decree, last.Decree, g)); err != nil {
		return path, err
	}
	return path, mutlog.SaveRecords(dir.Files(), filepath.Join(path, mutlog.SavedName()), g, logRecords(g, tail))
}
