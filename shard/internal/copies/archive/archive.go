// Package archive uploads the committed mutations of primaries to a backup provider, in the format
// of engine/format/archive, for point-in-time restores.
//
// Every few seconds the loop collects the position of each primary. A lane reads the shard log in
// one pass and writes a segment for each partition with new mutations, and the outcome returns to
// the loop. Until then the log is pinned, on the secondaries too: a new primary continues where the
// provider says that the archive ends. If it cannot, because the pin was lost or a stale replica
// was forced to become primary, it starts a new chain; a later backup closes the gap.
//
// A chain starts with the first mutation after the server learned that the table is archived,
// however long the first segment takes, or after the last backup if the log still reaches back to
// it. So archiving and the backup may be enabled in either order. A primary that did not see
// archiving being enabled and finds nothing at the provider starts with the oldest mutation in its
// log; see start.go. The last segment of a dropped table is written before its log is released.
//
// A chain continues across a split. While the outcome of a split or of an exchange of tables is
// open, the partition skips its rounds, so that no segment claims a time at which another partition
// or table had its keys.
//
// When the cluster time steps, or a partition's timestamps are ahead of it, the next round records
// the times that cannot be restored exactly before it writes any segment; see jumps.go.
package archive

import (
	"errors"
	"time"

	"pegasus/consensus/mutlog"
	format "pegasus/engine/format/archive"
	"pegasus/netcore/proto"
)

// Log is the log of the shard. Its methods are called on the loop.
type Log interface {
	Pin(name string, g proto.GPID, from proto.Decree, maxBytes int64) (*mutlog.Pin, error)
	TakeKept(g proto.GPID, maxBytes int64) *mutlog.Pin
	First(g proto.GPID) proto.Decree
	ReadSeveral(wanted []mutlog.Wanted) *mutlog.MultiReader
}

// Position is this server's knowledge of where a replica's archive ends. It belongs to the loop.
// The zero value means that nothing is known yet.
type Position struct {
	state
	root  string // of the archive that state describes
	pin   *mutlog.Pin
	reign int // counts resets; the result of a round from before a reset is ignored

	since int64 // when this server began to archive it as the primary, microseconds since 1970
	// mark is where this primary may start a new chain, if the log has all later mutations. The log
	// is pinned there while marked is set.
	mark   format.Chain
	marked bool
	// enabledHere says that this primary has served while the table was not archived. So no earlier
	// primary had a mark.
	enabledHere bool
	pinBytes    int64        // the limit of pin
	offered     proto.Decree // the newest decree that this replica may have put into a chain
	// ending is not nil while the last mutations of a dropped table are being archived.
	ending *finalFlush

	steps      []step          // of the cluster time, not recorded yet; secondaries keep them too
	periods    []format.Period // as recorded
	revising   bool            // a round has begun to change them, and has not succeeded
	restorable int64           // see restorableUntil

	trouble, told string // why the archive is not advancing, and the last reason reported
}

// LastError returns why the archive is not advancing, or "".
func (p *Position) LastError() string { return p.trouble }

// NewError is Trouble, but returns each reason only once.
func (p *Position) NewError() string {
	if p.trouble == p.told {
		return ""
	}
	p.told = p.trouble
	return p.told
}

// state is the end of an archive.
type state struct {
	chain format.Chain // zero: not looked up
	last  format.Span  // the newest segment; Last and Until say how far it goes
	quiet format.Span  // an empty segment that the next one replaces; zero if there is none
	// keepsQuiet is set once the provider has refused to remove such a segment.
	keepsQuiet bool

	afterGap bool // the chain may lack mutations that follow a backup which ran when it began
}

// Until is the moment up to which everything is archived, microseconds since 1970; 0 where this
// server does not know.
func (p *Position) Until() int64 { return p.last.Until }

// State returns the report for the meta servers.
func (p *Position) State(g proto.GPID) proto.ArchiveState {
	return proto.ArchiveState{GPID: g, Begun: p.chain.Begun, Until: p.restorable, AfterGap: p.afterGap}
}

// Lag returns how far the archive is behind, as far as this server knows. It is 0 on a secondary.
func (p *Position) Lag(now time.Time) time.Duration {
	until := max(p.Until(), p.since)
	if until == 0 {
		return 0
	}
	return max(now.Sub(time.UnixMicro(until)), time.Microsecond)
}

// Hold pins the unarchived part of the log. If the end of the archive is unknown, the pin covers
// the whole log after a server start, and otherwise starts after committed. Hold is called
// periodically, so that the pin does not retain what other partitions have written meanwhile.
func (p *Position) Hold(log Log, g proto.GPID, committed proto.Decree, maxBytes int64) {
	p.pinBytes = maxBytes
	if p.pin != nil && p.pin.Lost() {
		p.pin.Release()
		p.pin = nil
	}
	if p.pin == nil {
		p.pin = log.TakeKept(g, maxBytes)
	}
	if p.pin != nil {
		p.pin.Advance(p.pin.Next())
		return
	}
	p.pin, _ = log.Pin("archive", g, committed+1, maxBytes) // nil if the log ends before committed
}

// BackedUp records that this primary is about to make a backup at now, in microseconds. If
// archiving is enabled later, it starts from here, provided that the log still has the later
// mutations.
func (p *Position) BackedUp(now int64, committed proto.Decree) {
	if !p.marked {
		p.mark = markAt(now, committed)
	}
}

func markAt(now int64, committed proto.Decree) format.Chain {
	return format.Chain{Begun: now - now%1000, First: committed + 1} // backups record their time in milliseconds
}

// Mark records, after Hold, that the table is archived and that this server is the primary. The log
// keeps all later mutations, however long the first segment takes. Only the first call has an
// effect.
func (p *Position) Mark(log Log, g proto.GPID, now int64, committed proto.Decree, maxBytes int64) {
	if p.marked {
		return
	}
	p.marked = true
	if !inLog(p.mark, log, g, committed) {
		p.mark = markAt(now, committed)
	}
	p.pinFrom(log, g, p.mark.First, maxBytes)
}

// pinFrom extends the pin back to a decree, if the log has it.
func (p *Position) pinFrom(log Log, g proto.GPID, first proto.Decree, maxBytes int64) {
	if p.pin != nil && p.pin.Next() <= first {
		return
	}
	if pin, err := log.Pin("archive", g, first, maxBytes); err == nil {
		if p.pin != nil {
			p.pin.Release()
		}
		p.pin = pin
	}
}

// inLog reports whether the log has all mutations from a mark up to committed.
func inLog(m format.Chain, log Log, g proto.GPID, committed proto.Decree) bool {
	first := log.First(g)
	return !m.IsZero() && (m.First > committed || first > 0 && first <= m.First)
}

// Marked reports whether Mark was called since this server became the primary.
func (p *Position) Marked() bool { return p.marked }

// Archived releases the log up to a decree.
func (p *Position) Archived(d proto.Decree) {
	if p.pin != nil && d >= p.pin.Next() {
		p.pin.Advance(d + 1)
	}
}

// Forget releases the pin and resets the position: the table is not archived, or the replica is
// closed.
func (p *Position) Forget(log Log, g proto.GPID) {
	if p.pin == nil {
		p.pin = log.TakeKept(g, 0)
	}
	if p.pin != nil {
		p.pin.Release()
	}
	*p = Position{reign: p.reign + 1, mark: p.mark, enabledHere: p.enabledHere}
}

// Resign resets the position when the replica stops being primary.
func (p *Position) Resign() {
	*p = Position{pin: p.pin, reign: p.reign + 1, ending: p.ending, steps: p.steps, offered: p.offered}
}

// Part is a primary that takes part in a round.
type Part struct {
	*Position
	GPID     proto.GPID
	Provider string
	Cluster  proto.ClusterUUID
	Table    proto.TableUUID
	// Committed is the newest committed decree. All that follow it will have timestamps later than
	// Now, in microseconds.
	Committed proto.Decree
	Now       int64
	// Wall is the cluster time in microseconds, and Slack how far timestamps may be ahead of it.
	Wall  int64
	Slack time.Duration
	// Inherited is the newest decree that this server had when it became the primary. No earlier
	// primary has archived a later one.
	Inherited proto.Decree
	// SplitAt is the last mutation that the partition shares with its other half. Partitions is its
	// partition count since then, and Initial that of the table's creation, if it is known.
	SplitAt             proto.Decree
	Partitions, Initial int32
	// Continuous is clusterversion.ContinuousArchives. Without it, a split starts a new chain.
	Continuous bool
	// ReplacedAt is when a copy took the table's place, in microseconds, or 0.
	ReplacedAt int64
	// Last marks the final round of a dropped table.
	Last bool
}

// memory bounds the total size of the segments being built.
const memory = 48 << 20

var errGap = errors.New("the log has lost the next mutations to archive")

// needsBackup ends every message about a gap.
const needsBackup = "a backup is needed to restore later moments"

// due reports whether a segment should be written, given the interval between rounds. An idle
// partition gets an empty segment. Rounds may come a little early.
func (p *Part) due(every time.Duration) bool {
	idle := p.Now - p.last.Until
	return p.last.Last < p.Committed || idle >= every.Microseconds()/2 || p.Last && idle > 0
}
