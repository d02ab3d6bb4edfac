package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// owner is the shard that has a partition in this run.
func (n *Node) owner(g proto.GPID) proto.ShardID { return proto.Placement(g, len(n.LogDirs)) }

// endMarks returns the settings of the logs' end marks on this machine.
func endMarks(fsys disk.FS, allowed func() bool) *mutlog.EndMarks {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it only synced writes are marked
	return &mutlog.EndMarks{FS: fsys, Boot: string(boot), Allowed: allowed}
}

// replay opens the log of every shard, also reads the logs of shards that no longer exist, and
// distributes the records to the replicas. It returns the directories of all those logs.
func (n *Node) replay() (dirs []string, err error) {
	options := n.Log
	options.Marks = endMarks(n.Dirs.FS, n.MayMark)
	options.Flushed = func(g proto.GPID) proto.Decree {
		if r := n.Replicas[g]; r != nil && r.Store != nil {
			return r.Flushed
		}
		return -1 // unknown: the log must not report a loss that only the reopened store could confirm
	}
	options.Kept = func(g proto.GPID) proto.Decree {
		if r := n.Replicas[g]; r != nil && n.KeepLog != nil && n.KeepLog(&r.Record) {
			return 1
		}
		return 0
	}
	take := func(rec mutlog.Record) error {
		if r := n.Replicas[rec.GPID]; r != nil && (r.Err == nil || errors.As(r.Err, &damagedLog{})) {
			r.take(&rec)
		}
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(n.LogDirs[0]), 0o755); err != nil {
		return nil, err
	}
	others, err := n.formerLogs()
	if err != nil {
		return nil, err
	}
	logs, foreign, report, err := mutlog.OpenAll(n.Dirs.Files(), n.LogDirs, others, options, take)
	if err != nil {
		return nil, err
	}
	n.Logger.Info("shard logs replayed", zap.Int("records", report.Records), zap.Int64("bytes", report.Bytes),
		zap.Int("damages", report.Damages), zap.Int("replicas", len(n.Replicas)))
	n.Logs, n.foreign = logs, foreign
	if err := n.markSuspects(&report); err != nil {
		return nil, err
	}
	for g, r := range n.Replicas {
		reason, spoiled := report.Spoiled[g]
		_, listed := report.Partitions[g]
		switch {
		case r.Err != nil:
		case spoiled:
			r.Err = damagedLog{fmt.Errorf("shard log: %s", reason)}
		case report.Suspect && !listed:
			r.Err = damagedLog{fmt.Errorf("shard log lost records, and they may have been of this replica: %s", filepath.Dir(n.LogDirs[0]))}
		case r.Salvaged:
			r.Err = r.joinSalvage()
		}
	}
	return slices.Concat(n.LogDirs, others), n.keepLost(report.Partitions)
}

// markSuspects records the loss in every replica whose records a log may have lost without a trace,
// even if its store did not open. The logs report that only until their next write, so this
// precedes any write, and the server does not start without the marks.
func (n *Node) markSuspects(report *mutlog.Report) error {
	if !report.Suspect {
		return nil
	}
	if missing := n.Dirs.Missing(); missing != "" {
		return fmt.Errorf("the log in %s may have lost writes of replicas in %s, and the server cannot start until it can record that: %s",
			filepath.Dir(n.LogDirs[0]), missing, datadir.HelpMissing)
	}
	for g, r := range n.Replicas {
		if _, listed := report.Partitions[g]; listed || r.marked || r.Record.LogLost != "" || !r.Record.Of(g) {
			continue
		}
		r.Record.LogLost = filepath.Dir(n.LogDirs[0])
		if err := r.Dir.WriteRecord(r.Record); err != nil {
			return fmt.Errorf("the log in %s may have lost writes of replica %v, and the server cannot start until it can record that: %w",
				r.Record.LogLost, g, err)
		}
	}
	return nil
}

// formerLogs returns the logs left by a run with more shards, and those in former log directories.
func (n *Node) formerLogs() ([]string, error) {
	var dirs []string
	for _, base := range append([]string{filepath.Dir(n.LogDirs[0])}, n.FormerLogs...) {
		found, err := mutlog.List(disk.OS(), base)
		if err != nil {
			return nil, err
		}
		for _, dir := range found {
			if !slices.Contains(n.LogDirs, dir) {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs, nil
}

func (n *Node) forget(g proto.GPID) {
	for _, l := range n.Logs {
		l.Forget(g)
	}
	for _, f := range n.foreign {
		f.Forget(g)
	}
}

// rehome moves a replica's records out of the logs of other shards after the number of shards has
// changed. Committed records are already in the store, which is flushed. The others are saved next
// to the store, as for a failed replica; then all logs forget the replica, and readmit appends them
// to the log of its shard. So the order in which the logs forget does not matter: a crash at any
// point leaves the saved file and some part of the rest.
func (n *Node) rehome(r *Replica) error {
	g := r.gpid
	if !n.heldElsewhere(g) || r.Err != nil {
		return nil
	}
	if r.Flushed, r.Err = flushAndNote(r.Store, r.Dir); r.Err != nil {
		return nil
	}
	if len(r.tail) > 0 {
		if r.Err = mutlog.SaveRecords(r.Dir.Files(), r.Dir.Salvage(), g, logRecords(g, r.tail)); r.Err != nil {
			return nil
		}
		r.Salvaged, r.logged = true, 0
	}
	if err := n.forgetDurably(g); err != nil {
		return fmt.Errorf("moving %v to the log of shard %d: %w", g, n.owner(g), err)
	}
	return nil
}

// heldElsewhere reports whether a partition has records outside the log of its shard.
func (n *Node) heldElsewhere(g proto.GPID) bool {
	elsewhere := slices.ContainsFunc(n.foreign, func(f *mutlog.Foreign) bool { return f.Holds(g) })
	for i, l := range n.Logs {
		elsewhere = elsewhere || i != int(n.owner(g)) && l.Holds(g)
	}
	return elsewhere
}

// forgetDurably has all logs forget a partition. For a foreign log that lasts once it is retired.
func (n *Node) forgetDurably(g proto.GPID) error {
	for _, l := range n.Logs {
		l.Forget(g)
		if err := l.Drain(nil); err != nil {
			return err
		}
	}
	for _, f := range n.foreign {
		f.Forget(g)
	}
	return nil
}

// readmit restores salvaged records. Committed ones are already in the store, which is flushed. The
// rest is appended durably to the shard's log, and then the file is removed. On an error the
// replica fails, and the file stays for the next start.
func (n *Node) readmit(r *Replica) {
	if r.Err != nil || !r.Salvaged {
		return
	}
	if r.Flushed, r.Err = flushAndNote(r.Store, r.Dir); r.Err != nil {
		return
	}
	log := n.Logs[n.owner(r.gpid)]
	r.Err = drainWithRoom(log)
	for i := range r.tail {
		m := &r.tail[i]
		if r.Err != nil {
			break
		}
		if m.Decree <= r.logged {
			continue
		}
		rec := LogRecord(r.gpid, m)
		if r.Err = log.Append(&rec); r.Err == nil {
			r.Err = drainWithRoom(log)
		}
	}
	if r.Err != nil {
		r.Err = fmt.Errorf("taking it back from %s: %w", filepath.Base(r.Dir.Salvage()), r.Err)
		return
	}
	r.Err = RemoveSalvage(r.Dir)
	n.Logger.Info("recovered the log that was saved for a failed replica", zap.Stringer("gpid", r.gpid), zap.Int64("decree", int64(r.Flushed)), zap.Error(r.Err))
}

// drainWithRoom writes the pending records of a log and makes room for another one, if necessary
// beyond the total size: nothing commits before the server runs, so all records count as stranded.
func drainWithRoom(log *mutlog.Log) error {
	log.AllowStranded(func(proto.GPID, proto.Decree, proto.Ballot) bool { return true })
	return log.Drain(nil)
}

// resumeLogs resumes the logs without failed replicas. The others wait for a reason to write, so
// that an operator can still repair them.
func (n *Node) resumeLogs() {
	failed := map[proto.ShardID]bool{}
	for g, r := range n.Replicas {
		failed[n.owner(g)] = failed[n.owner(g)] || r.Err != nil
	}
	for i, l := range n.Logs {
		if !failed[proto.ShardID(i)] {
			l.Resume()
		}
	}
}

// retireForeign removes the logs of former shards that are no longer needed.
func (n *Node) retireForeign() {
	for _, f := range n.foreign {
		if !f.Done() {
			continue
		}
		if err := f.Retire(); err != nil {
			n.Logger.Warn("cannot delete the log of a shard that no longer exists", zap.Error(err))
		}
	}
}
