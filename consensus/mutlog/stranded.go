package mutlog

import (
	"slices"

	"pegasus/netcore/proto"
)

// A record is stranded if it is uncommitted, and older than the last restart or than its partition's
// ballot. No flush frees its segment until the primary confirms or replaces it, and the log must have
// room to accept either. So a log that stranded records fill grows beyond Options.TotalSize. Other
// uncommitted records get no such room: they could fill the disk while their partition cannot commit.

// workingSegments are the active segment and the spare one.
const workingSegments = 2

// AllowStranded sets the room beyond the total size. stranded reports whether a partition has not
// committed the decree upTo, and has a higher ballot now; the ballot is 0 for records from before
// Open. In a log that is nearly full, the cost is the number of segments and their partitions.
func (l *Log) AllowStranded(stranded func(g proto.GPID, upTo proto.Decree, ballot proto.Ballot) bool) {
	l.Owner.Assert("shard log")
	if int64(len(l.segments)+workingSegments)*l.o.SegmentSize <= l.o.TotalSize {
		l.allowed = 0
		return
	}
	needed := workingSegments
	for _, s := range l.segments {
		if slices.ContainsFunc(s.members, func(m *member) bool { return m.needed() && stranded(m.part.gpid, m.upTo(), m.ballot) }) {
			needed++
		}
	}
	// Segments in use keep their room until they are flushed, so that writes go on meanwhile.
	l.allowed = max(needed, min(l.allowed, len(l.segments)))
}

// maxSegments is the number of files that the log may have.
func (l *Log) maxSegments() int { return max(int(l.o.TotalSize/l.o.SegmentSize), l.allowed) }

// shrink removes the free files that exceed maxSegments.
func (l *Log) shrink() {
	if excess := l.fileCount() - len(l.files.remove) - l.maxSegments(); excess > 0 {
		l.trimFree(max(len(l.free)-excess, 0))
	}
}
