package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"pegasus/engine"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// CheckpointRequest asks the loop that owns a primary for a checkpoint. It is answered by one call
// of Make or Refuse.
type CheckpointRequest struct {
	GPID    proto.GPID
	ctx     context.Context // of the waiting backup
	made    chan Local      // unbuffered: a checkpoint that is not received is removed
	refused chan error      // buffered
}

// AwaitCheckpoint passes a request to send and waits for the answer.
func AwaitCheckpoint(ctx context.Context, g proto.GPID, send func(*CheckpointRequest)) (Local, error) {
	r := &CheckpointRequest{GPID: g, ctx: ctx, made: make(chan Local), refused: make(chan error, 1)}
	send(r)
	select {
	case local := <-r.made:
		return local, nil
	case err := <-r.refused:
		return Local{}, err
	case <-ctx.Done():
		return Local{}, ctx.Err()
	}
}

// Refuse answers that this server is not the primary.
func (r *CheckpointRequest) Refuse() { r.refused <- ErrNotPrimary }

// Make creates a checkpoint and hands it to the waiting backup. It blocks. It returns the decree
// that the store has flushed, or 0, and an error if files were left behind.
func (r *CheckpointRequest) Make(store engine.Store, dir string, clock *clustertime.Clock) (flushed proto.Decree, left error) {
	err := os.MkdirAll(filepath.Dir(dir), 0o755)
	if err == nil {
		flushed, err = store.Checkpoint(dir, true)
	}
	if err != nil {
		r.refused <- errors.Join(err, os.RemoveAll(dir))
		return 0, nil
	}
	select {
	case r.made <- Local{Dir: dir, Decree: flushed, Time: clock.Now().UnixMilli()}:
	case <-r.ctx.Done():
		left = os.RemoveAll(dir)
	}
	return flushed, left
}
