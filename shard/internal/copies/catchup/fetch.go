package catchup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/transfer"
)

// Fetcher copies the checkpoint of another server to a learner. It belongs to the loop.
type Fetcher struct {
	end      context.CancelFunc // not nil while a checkpoint is being copied
	sweeping chan struct{}      // closed once the last copy's leftovers are removed; nil if there may be some
}

// Wanted is a checkpoint that a primary has offered.
type Wanted struct {
	GPID    proto.GPID
	Decree  proto.Decree
	Learner proto.NodeID
	From    string // address
	Staging string // the target directory; an interrupted copy in it is resumed
}

// Fetching reports whether a checkpoint is being copied.
func (f *Fetcher) Fetching() bool { return f.end != nil }

// Begin returns a function that fetches a checkpoint. That function blocks, and returns early when
// ctx ends or Cancel is called. The caller calls Done afterwards.
func (f *Fetcher) Begin(ctx context.Context, w *Wanted, o transfer.Options) (fetch func() error) {
	invariant.Assertf(f.end == nil, "partition %v fetches two checkpoints", w.GPID)
	ctx, f.end = context.WithCancel(ctx)
	swept := f.sweeping
	f.sweeping = nil
	return func() error {
		if swept != nil {
			<-swept
		}
		m, err := transfer.Fetch(ctx, w.From, offerID(w.GPID, w.Decree, w.Learner), w.Staging, o)
		switch {
		case errors.Is(err, transfer.ErrStaging):
			// The staging directory holds another complete checkpoint, which was never installed.
			// The next attempt fetches this one.
			return errors.Join(err, os.RemoveAll(w.Staging))
		case err == nil && (m.GPID != w.GPID || m.Decree != w.Decree):
			return fmt.Errorf("the offered checkpoint is of %v at decree %d", m.GPID, m.Decree)
		}
		return err
	}
}

// Cancel aborts the copy.
func (f *Fetcher) Cancel() {
	if f.end != nil {
		f.end()
	}
}

// Done records that the copy has ended.
func (f *Fetcher) Done() {
	f.Cancel()
	f.end = nil
}

// Sweep returns a blocking function that removes the leftovers of copies, or nil if there are none.
// A copy that starts meanwhile waits for it.
func (f *Fetcher) Sweep(staging string) func() error {
	if f.sweeping != nil || f.end != nil {
		return nil
	}
	done := make(chan struct{})
	f.sweeping = done
	return func() error {
		defer close(done)
		return os.RemoveAll(staging)
	}
}
