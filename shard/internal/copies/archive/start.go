package archive

import (
	"fmt"
	"slices"

	format "pegasus/engine/format/archive"
	"pegasus/engine/format/backup"
	"pegasus/netcore/proto"
)

// These are the rules for where a primary continues or starts a chain.

// lookup is the result of a partition's first round.
type lookup struct {
	chain       format.Chain // the newest at the provider; zero if there is none
	last        format.Span
	afterGap    bool          // there are older chains
	oldest      format.Chain  // starts at Part.oldestUsable; zero if that was not read
	checkpoints []format.Base // of backupsToCompare
}

// recentBackups bounds the backups that a new primary reads in order to continue a chain. Only the
// newest can be ahead of the chain.
const recentBackups = 3

// backupsToCompare selects the backups whose checkpoints may have writes that the chain lacks.
func (l *lookup) backupsToCompare(all []backup.Backup, app int32) (some []backup.Backup) {
	for _, b := range all {
		if slices.ContainsFunc(b.Tables, func(t backup.Table) bool { return t.ID == app }) {
			some = append(some, b)
		}
	}
	if l.chain.IsZero() {
		return some
	}
	return some[max(0, len(some)-recentBackups):]
}

// found adopts the end of the archive that the provider has reported, or starts a chain.
func (p *Part) found(log Log, l lookup) {
	first, last := log.First(p.GPID), l.last
	switch {
	// An older checkpoint belongs to a history that an earlier chain has ended.
	case slices.ContainsFunc(l.checkpoints, func(c format.Base) bool { return c.Time.UnixMicro() >= l.chain.Begun && p.lacks(c) }):
		p.begin(log)
	case l.chain.IsZero():
		p.beginFirst(log, l)
	case l.chain.First <= p.SplitAt && !p.recordsSplit(last):
		p.begin(log)
	case last.Last > max(p.Inherited, p.offered) || last.Last < p.Committed && (first == 0 || first > last.Last+1):
		p.begin(log)
		p.trouble = fmt.Sprintf("the archive ends at decree %d and cannot be continued: %s", last.Last, needsBackup)
	default:
		p.state = state{chain: l.chain, last: last, afterGap: l.afterGap}
		if last.Last < last.First {
			p.quiet = last
		}
	}
}

// lacks reports whether a checkpoint has mutations that this replica never got, because it was
// forced to become primary. A chain that reached back would seem to continue that checkpoint.
func (p *Part) lacks(c format.Base) bool {
	had := max(p.Inherited, p.SplitAt)
	if p.enabledHere { // it may have made the checkpoint itself
		had = p.mark.First - 1
	}
	return c.Time.UnixMicro() < p.mark.Begun && c.Decree > had
}

// recordsSplit reports whether a chain that ends with last has the partition's latest split, or can
// get it because no earlier split is missing.
func (p *Part) recordsSplit(last format.Span) bool {
	switch {
	case !p.Continuous:
		return false
	case last.Last >= p.SplitAt:
		return last.Partitions == p.Partitions
	case last.Partitions == 0:
		return p.Partitions == 2*p.Initial
	}
	return p.Partitions == 2*last.Partitions
}

// partitionsAfter returns format.Span.Partitions for a segment that ends with a decree. before is
// that of the preceding segment.
func (p *Part) partitionsAfter(last proto.Decree, before int32) int32 {
	if p.Continuous && p.SplitAt > 0 && last >= p.SplitAt {
		return p.Partitions
	}
	return before
}

// DelaysSplit reports whether the next split should wait until the latest one is archived, because
// a replica remembers only one. A stalled archive delays nothing, and gets a gap.
func (p *Part) DelaysSplit() bool {
	return p.Provider != "" && p.trouble == "" && p.last.Partitions != p.partitionsAfter(p.SplitAt, p.last.Partitions)
}

// oldestUsable returns the oldest decree in the log that a first chain can start with, or 0 if the
// mark will do. An earlier primary may have made a backup and failed before its first upload.
func (p *Part) oldestUsable(log Log) proto.Decree {
	first := log.First(p.GPID)
	if !p.Continuous || p.enabledHere || first == 0 {
		return 0
	}
	if first <= p.SplitAt && !p.recordsSplit(format.Span{}) {
		first = p.SplitAt + 1
	}
	if first > p.Committed {
		return 0
	}
	return first
}

// beginFirst starts the first chain of a partition.
func (p *Part) beginFirst(log Log, l lookup) {
	c, fromLog := p.startAtMark(log), inLog(l.oldest, log, p.GPID, p.Committed)
	if fromLog {
		c = l.oldest
		p.pinFrom(log, p.GPID, c.First, p.pinBytes)
	}
	for _, b := range l.checkpoints {
		if b.Decree == c.First-1 { // the meta leader compares only times
			c.Begun, fromLog = min(c.Begun, b.Time.UnixMicro()), false
		}
	}
	newborn := p.SplitAt > 0 && 2*p.GPID.Part >= p.Partitions && c.First == p.SplitAt+1
	if p.Continuous && (c.First == 1 || newborn) {
		c.Begun = format.FromCreation
	}
	p.start(c, fromLog)
}

// begin starts a chain after a gap.
func (p *Part) begin(log Log) { p.start(p.startAtMark(log), true) }

// startAtMark returns the mark if the log has all later mutations, and otherwise the next mutation.
func (p *Part) startAtMark(log Log) format.Chain {
	if p.mark.First > p.SplitAt && inLog(p.mark, log, p.GPID, p.Committed) {
		return p.mark
	}
	return format.Chain{Begun: p.Now, First: p.Committed + 1}
}

func (p *Part) start(c format.Chain, afterGap bool) {
	p.state = state{chain: c, last: format.Span{First: c.First, Last: c.First - 1}, afterGap: afterGap}
}
