package learning

import (
	"errors"
	"fmt"
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// ReadLog reads mutations for a learner, from a decree on: at least one, and then no more than so
// many bytes. It blocks. The reader is the loop's to close.
func ReadLog(r *mutlog.Reader, from proto.Decree, bytes int) (list []consensus.Mutation, err error) {
	read := 0
	for next := from; (read < bytes || len(list) == 0) && r.Next(); next++ {
		rec := r.Record()
		if rec.Decree != next {
			err = fmt.Errorf("log has decree %d where %d is wanted", rec.Decree, next)
			break
		}
		if engine.Ingestion(rec.Payload) != 0 { // a checkpoint has its files
			err = engine.ErrIngestion
			break
		}
		list = append(list, consensus.Mutation{
			Ballot: rec.Ballot, Decree: rec.Decree, Committed: rec.Committed, Timestamp: rec.Timestamp, Batch: slices.Clone(rec.Payload),
		})
		read += len(rec.Payload)
	}
	return list, errors.Join(err, r.Err())
}
