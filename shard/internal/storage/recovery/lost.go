package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"go.uber.org/zap"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// A replica that the logs know but no directory holds is on a missing disk, or was moved away. Its
// log records may have been acknowledged and may be the only copy, for example if the disks of all
// members are mounted late. So they are kept until the directory is back or the group has continued
// without this replica.

// replaceStandIns moves the saved records of returned replicas from their stand-ins into their
// directories.
func (n *Node) replaceStandIns(found map[proto.GPID]datadir.Replica) error {
	for g, standIn := range n.Dirs.StandIns() {
		dir, back := found[g]
		if !back {
			n.Lost[g] = standIn
			continue
		}
		if _, err := dir.Replace(standIn); err != nil {
			return fmt.Errorf("taking back the log of %v from %s: %w", g, standIn.Path, err)
		}
	}
	return nil
}

// keepLost keeps the log records of replicas without a directory. They are forgotten only if the
// directory's absence is explained, since nothing would ever flush them.
func (n *Node) keepLost(held map[proto.GPID]mutlog.Range) error {
	for g, r := range held {
		if n.Replicas[g] != nil {
			continue
		}
		what := []zap.Field{zap.Stringer("gpid", g), zap.Int64("first", int64(r.First)), zap.Int64("last", int64(r.Last))}
		if _, closed := n.Dirs.Find(g); closed {
			n.forget(g) // its store has all that the log has
			continue
		}
		if n.Dirs.Explains(g) {
			n.Logger.Info("forgetting the log of a replica that was set aside", what...)
			n.forget(g)
			continue
		}
		n.Logger.Error("a replica is in no data directory; keeping its log", what...)
		n.Lost[g] = n.Dirs.StandIn(g)
		if err := n.gather(g); err != nil {
			return fmt.Errorf("keeping the log of %v: %w", g, err)
		}
	}
	return nil
}

// gather saves a lost replica's records from another shard's log into its stand-in, because only
// its own shard's log is available at run time. Records spread over several logs stay there until a
// start that finds the replica.
func (n *Node) gather(g proto.GPID) error {
	var holders []int
	for i, l := range n.Logs {
		if l.Holds(g) {
			holders = append(holders, i)
		}
	}
	if len(holders) > 1 || slices.ContainsFunc(n.foreign, func(f *mutlog.Foreign) bool { return f.Holds(g) }) {
		n.Scattered[g] = true
		return nil
	}
	if len(holders) == 0 || holders[0] == int(n.owner(g)) {
		return nil
	}
	log := n.Logs[holders[0]]
	tail, spoiled, err := log.Tail(g)
	if errors.Is(err, mutlog.ErrNotInLog) {
		return nil
	}
	if err != nil {
		return err
	}
	reason := ""
	if spoiled {
		reason = "the shard log lost records of it"
	}
	if err := errors.Join(SalvageLost(n.Lost[g], g, tail, reason), tail.Close()); err != nil {
		return err
	}
	log.Forget(g)
	return nil
}

// SalvageLost is Salvage for a replica without a directory: the file goes into its stand-in.
func SalvageLost(standIn datadir.Replica, g proto.GPID, tail *mutlog.Reader, damage string) error {
	if err := os.MkdirAll(standIn.Path, 0o755); err != nil {
		return err
	}
	return Salvage(standIn, g, tail, damage)
}

// SaveLog salvages the log records of a failed or lost replica. tail and tailErr are the results of
// mutlog.Log.Tail. It does nothing if the log has no records, or the directory is gone.
func SaveLog(dir datadir.Replica, g proto.GPID, tail *mutlog.Reader, tailErr error, damage string) error {
	_, missing := os.Stat(dir.Path)
	switch {
	case errors.Is(tailErr, mutlog.ErrNotInLog), errors.Is(missing, fs.ErrNotExist) && !dir.IsStandIn():
		return nil
	case tailErr != nil:
		return tailErr
	case dir.IsStandIn():
		return SalvageLost(dir, g, tail, damage)
	}
	return Salvage(dir, g, tail, damage)
}
