package journal

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// A member that was away for long continues from a snapshot of the leader. Raft keeps its older log
// entries if they are few, which leaves a gap before the next one. The entries before a gap are
// useless and may even be wrong: entries that no majority ever had. If this member became leader
// with such a log, it would send them to others.

// gapless is a log without gaps between entries.
type gapless struct{ raft.LogStore }

// StoreLogs implements raft.LogStore. Raft skips entries only if a snapshot on disk covers them.
func (s gapless) StoreLogs(logs []*raft.Log) error {
	if len(logs) > 0 {
		last, err := s.LastIndex()
		if err != nil {
			return err
		}
		if last > 0 && last+1 < logs[0].Index {
			if err := s.DeleteRange(0, last); err != nil {
				return err
			}
		}
	}
	return s.LogStore.StoreLogs(logs)
}

// StoreLog implements raft.LogStore.
func (s gapless) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// removeGap removes the entries before a gap that is in the log already, or will be with the next
// entry.
func removeGap(s raft.LogStore, snapshots raft.SnapshotStore) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	begin := last // of the entries that have no gap between them
	var l raft.Log
	for ; begin > first; begin-- {
		if err := s.GetLog(begin-1, &l); errors.Is(err, raft.ErrLogNotFound) {
			break
		} else if err != nil {
			return fmt.Errorf("entry %d: %w", begin-1, err)
		}
	}
	newest, err := newestSnapshot(snapshots)
	if err != nil {
		return err
	}
	switch covered := newest.Index; {
	case begin > covered+1:
		return fmt.Errorf("the log begins with entry %d, but the newest snapshot ends with entry %d: the entries between them are lost. %s", begin, covered, damageHelp)
	case last < covered:
		return s.DeleteRange(first, last)
	case begin > first:
		return s.DeleteRange(first, begin-1)
	}
	return nil
}
