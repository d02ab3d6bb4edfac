package catchup

import (
	"errors"
	"fmt"
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// ReadLog reads mutations for a learner, starting at from: at least one, and no more once bytes is
// reached. It blocks. The loop closes the reader.
func ReadLog(r *mutlog.Reader, from proto.Decree, bytes int) (list []consensus.Mutation, err error) {
	read := 0
	for next := from; (read < bytes || len(list) == 0) && r.Next(); next++ {
		rec := r.Record()
		if rec.Decree != next {
			err = fmt.Errorf("log has decree %d where %d is wanted", rec.Decree, next)
			break
		}
		if engine.Ingestion(rec.Payload) != 0 { // only a checkpoint has the ingested files
			err = engine.ErrIngestion
			break
		}
		list = append(list, consensus.Mutation{
			Ballot: rec.Ballot, Decree: rec.Decree, Committed: rec.Committed, Timestamp: rec.Timestamp, Batch: slices.Clone(rec.Payload),
			Checksum: rec.Checksum,
		})
		read += len(rec.Payload)
	}
	return list, errors.Join(err, r.Err())
}
