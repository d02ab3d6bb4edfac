package scrub

import (
	"cmp"
	"errors"
	"os"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
)

// Verified returns the replica's store such that it makes only intact checkpoints. On nil it
// returns the store itself.
func (r *Replica) Verified(store engine.Store, shared *rocks.Shared) engine.Store {
	if r == nil {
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
	if err == nil {
		if err = rocks.VerifyCheckpoint(s.tracked.Context(), dir, s.shared); err == nil {
			return decree, nil
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}
	// The fault may be in the copy rather than the source, and a missing source file is an I/O
	// error.
	if errors.Is(err, engine.ErrCorruption) || errors.Is(err, engine.ErrKey) || errors.Is(err, engine.ErrIO) && !errors.Is(err, engine.ErrNoSpace) {
		err = cmp.Or(s.tracked.Verify(), err)
	}
	return 0, err
}
