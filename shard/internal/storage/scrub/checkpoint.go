package scrub

import (
	"cmp"
	"context"
	"errors"
	"os"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
)

// Verified returns the replica's store such that it makes only intact checkpoints. On nil it
// returns the store itself.
func (r *Replica) Verified(store engine.Store, shared *rocks.Shared) engine.Store {
	if _, isRocks := store.(*rocks.Store); r == nil || !isRocks {
		return store
	}
	return &verifiedStore{Store: store, tracked: r, shared: shared}
}

type verifiedStore struct {
	engine.Store
	tracked *Replica
	shared  *rocks.Shared
}

// Checkpoint fails with engine.ErrCorruption if a file is damaged, which starts a repair.
func (s *verifiedStore) Checkpoint(dir string, flush bool) (proto.Decree, error) {
	if err := s.tracked.Damage(); err != nil {
		return 0, err
	}
	decree, err := s.Store.Checkpoint(dir, flush)
	if err != nil {
		return 0, s.tracked.blame(err)
	}
	if err := s.tracked.VerifyCheckpoint(context.Background(), dir, s.shared); err != nil {
		return 0, errors.Join(err, os.RemoveAll(dir))
	}
	return decree, nil
}

// VerifyCheckpoint reads all files of a checkpoint of the replica, until ctx ends or the store is
// closed. It fails with engine.ErrCorruption if a file is damaged, which starts a repair.
func (r *Replica) VerifyCheckpoint(ctx context.Context, dir string, shared *rocks.Shared) error {
	if r == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.Context(), cancel)()
	return r.blame(rocks.VerifyCheckpoint(ctx, dir, shared))
}

// blame verifies the store after an error of a checkpoint. The fault may be in the copy rather than
// the source, and a missing source file is an I/O error.
func (r *Replica) blame(err error) error {
	if errors.Is(err, engine.ErrCorruption) || errors.Is(err, engine.ErrKey) || errors.Is(err, engine.ErrIO) && !errors.Is(err, engine.ErrNoSpace) {
		return cmp.Or(r.Verify(), err)
	}
	return err
}
