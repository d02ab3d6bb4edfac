package journal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// ErrNoJournal means that a directory has no state of a member.
var ErrNoJournal = errors.New("journal: the directory is empty")

// Replay feeds a Machine the snapshot and the whole log in a member's directory, including entries
// that may not be committed. It is for recovery after the majority is lost. The member must not be
// running. Only Dir and Logger of cfg are used.
func Replay(cfg Config, m Machine) (err error) {
	if _, err := os.Stat(filepath.Join(cfg.Dir, storeFile)); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: %s", ErrNoJournal, cfg.Dir)
	}
	store, snapshots, err := openStores(&cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	known, err := raft.HasExistingState(store, store, snapshots)
	if err != nil {
		return fmt.Errorf("journal: %s: %w", cfg.Dir, err)
	}
	if !known {
		return fmt.Errorf("%w: %s", ErrNoJournal, cfg.Dir)
	}
	newest, err := newestSnapshot(snapshots)
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	if newest.ID != "" {
		_, r, err := snapshots.Open(newest.ID)
		if err != nil {
			return fmt.Errorf("journal: snapshot %s: %w", newest.ID, err)
		}
		if err := (&fsm{m: m}).Restore(r); err != nil {
			return fmt.Errorf("journal: snapshot %s: %w", newest.ID, err)
		}
	}
	last, err := store.LastIndex()
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	for i := newest.Index + 1; i <= last; i++ {
		var l raft.Log
		if err := store.GetLog(i, &l); err != nil {
			return fmt.Errorf("journal: entry %d: %w", i, err)
		}
		if err, _ := (&fsm{m: m}).Apply(&l).(error); err != nil {
			return fmt.Errorf("journal: entry %d: %w", i, err)
		}
	}
	return nil
}
