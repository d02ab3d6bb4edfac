// Package duplicate sends the writes that primaries commit to other clusters.
//
// The event loop supplies each primary's committed position. One goroutine per duplication of a
// table reads the shard log in one pass and sends the writes as a client of the other cluster; the
// outcome returns to the loop. Sending a write twice is harmless, since the newest write wins
// there, so a new primary resumes from the last position that it has heard of.
//
// If the log lacks the next write, because the duplication is new or the other cluster was
// unreachable for too long, the primary copies the records of its store and then sends the log from
// where the copy began. It skips records older than those known to have arrived. A second copy is
// therefore shorter than the first, even if the log does not last as long as a full copy takes.
//
// Meanwhile the log is pinned, on the secondaries too, up to the limit for all pins.
package duplicate

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Log is the log of the shard. Its methods are called on the loop.
type Log interface {
	Pin(name string, g proto.GPID, from proto.Decree, maxBytes int64) (*mutlog.Pin, error)
	TakeKept(g proto.GPID, maxBytes int64) *mutlog.Pin
	First(g proto.GPID) proto.Decree
	ReadSeveral(wanted []mutlog.Wanted) *mutlog.MultiReader
}

// Position is the progress of a replica's duplications, as far as this server knows. It belongs to
// the loop. The zero value is for a replica without duplications.
type Position struct {
	pin     *mutlog.Pin
	told    proto.Decree               // all consumers have the log up to here, according to the primary
	streams map[int32]*partitionStream // by duplication ID; on the primary, once it has started them
	wanted  int                        // how many duplications the table has
	readers map[int64]reader           // readers of the change feed
	heard   int64                      // loop time of the primary's last message
	// receipts are those that the last primary published, by duplication.
	receipts map[int32]proto.DuplicationReceipt
	// watermarks has, on the primary, the timestamps that watermarks of other clusters have
	// reached.
	watermarks map[string]int64
}

// partitionStream is the state of one duplication of a partition.
type partitionStream struct {
	confirmed     proto.Decree // delivered up to here; during a copy, the log resumes after it
	copying       bool
	cursor        []byte // the key at which the copy continues
	copied        int64
	scope         int32 // the partition count that selects the keys of a copy; see leftovers.go
	whole         int64 // timestamp up to which all local records are delivered; 0: unknown
	since         int64 // the value of whole when the copy began
	upTo          int64 // the value of whole once the copy has ended
	sent          int64
	until         int64 // loop time; all writes committed by then are delivered
	lagKnown      bool  // until is valid; see lagEstimator
	restUntil     int64 // loop time; end of the backoff after a failure
	size          int   // byte limit of the next round; 0: the maximum
	trouble       string
	refusal       string // the last error that needs an operator
	why           string // the reason for a repeated copy
	news          bool   // why has not been logged yet
	stored        int64  // whole as stored at the meta servers when this primary started
	absent        string // the error if the remote table does not exist
	remoteTableID int32  // ID of the remote table; 0: unknown
	asked         int64  // loop time of the last poll for that ID
	guard         receiptState
	probeAt       int64  // loop time; when the watermarks are checked next
	rejected      string // why the other cluster refuses the identity of either side
	reported      proto.DuplicationState
}

// Hold pins the part of the log that other clusters may lack. It is called periodically.
func (p *Position) Hold(log Log, g proto.GPID, committed proto.Decree, maxBytes int64) {
	if p.pin != nil && p.pin.Lost() {
		p.pin.Release()
		p.pin = nil
	}
	if p.pin == nil {
		p.pin = log.TakeKept(g, maxBytes)
	}
	if p.pin == nil {
		from := max(p.told+1, log.First(g))
		if from == 0 || from > committed {
			from = committed + 1
		}
		p.pin, _ = log.Pin("duplication", g, from, maxBytes) // nil if the log has nothing from there on
		return
	}
	p.pin.Advance(max(p.pin.Next(), p.told+1))
}

// lowest is the decree that every other cluster and every reader has. It is valid on the primary
// only. ok is false if there are no consumers, a duplication has not started, or one is copying.
func (p *Position) lowest() (d proto.Decree, ok bool) {
	if len(p.streams) < p.wanted && !plantedbug.Is(ForgetWaiting) {
		return 0, false
	}
	for _, c := range p.streams {
		if !ok || c.confirmed < d {
			d, ok = c.confirmed, true
		}
		if c.copying {
			return 0, false
		}
	}
	for _, r := range p.readers {
		if !ok || r.has < d {
			d, ok = r.has, true
		}
	}
	return d, ok
}

// Announced returns the decree that a primary announces to the other replicas; 0 if there is none
// yet.
func (p *Position) Announced() proto.Decree {
	d, _ := p.lowest()
	return d
}

// Everywhere returns the decree up to which all other clusters have all writes, as far as this
// server knows.
func (p *Position) Everywhere() proto.Decree { return p.told }

// Forget releases the state when the table has no more duplications or the replica is closed.
func (p *Position) Forget() {
	if p.pin != nil {
		p.pin.Release()
	}
	*p = Position{watermarks: p.watermarks} // it may still receive
}

// Part is a primary replica of a duplicated table.
type Part struct {
	*Position
	GPID      proto.GPID
	Committed proto.Decree
	Store     engine.Store
	// Partitions is the count by which it divides keys; at most 0 if unknown. SplitAt is the last
	// decree that it shares with the other half of a split, or 0.
	Partitions int32
	SplitAt    proto.Decree
	// Until is a timestamp earlier than that of any uncommitted write; 0 if unknown.
	Until int64
	// Hold keeps the store open until Release.
	Hold, Release func()
}

// stream returns the state of a duplication. On first use it determines where to resume.
func (p *Part) stream(d *proto.TableDuplication, log Log, now int64) *partitionStream {
	c := p.streams[d.ID]
	if c != nil {
		return c
	}
	if p.streams == nil {
		p.streams = map[int32]*partitionStream{}
	}
	stored, _ := d.Of(p.GPID.Part)
	c = &partitionStream{confirmed: stored.Confirmed, until: now, stored: stored.Newest, remoteTableID: stored.There, asked: now - pollInterval, probeAt: now}
	if !plantedbug.Is(ForgetReceipt) {
		c.guard.receipt = p.receiptOf(d, p.GPID.Part)
	}
	c.guard.legacy = d.HoldBack > 0 && c.guard.receipt.Mark == 0 // presumably Apache Pegasus
	if c.confirmed >= 0 {
		c.confirmed = max(c.confirmed, min(p.told, p.Committed))
		if plantedbug.Is(GoOnFromCommitted) {
			c.confirmed = p.Committed
		}
	}
	p.streams[d.ID] = c
	switch first := log.First(p.GPID); {
	case c.confirmed >= 0:
	case d.Copy:
		p.copy(c)
	case first > 0:
		c.confirmed = first - 1
	default:
		c.confirmed = p.Committed
	}
	c.lagKnown = !c.copying && c.confirmed >= p.Committed
	return c
}

// copy starts sending the records that the receiver may lack, followed by the log.
func (p *Part) copy(c *partitionStream) {
	p.narrowScope(c)
	c.copying, c.cursor, c.copied, c.confirmed = true, nil, 0, p.Committed
	c.since, c.upTo = c.whole, p.Until
	if plantedbug.Is(CopyFromNow) {
		c.since = p.Until
	}
	c.trouble, c.why = "", ""
}

// fillGap starts a copy because the log no longer has all the writes that the receiver lacks.
func (p *Part) fillGap(c *partitionStream, reason error) {
	p.copy(c)
	if errors.Is(reason, errRolledBack) {
		// The receiver may have gone back to before this partition delivered its writes from before
		// a split. An idle child would not notice that.
		c.scope = 0
	}
	what := ": all records are sent again"
	if c.since > 0 {
		what = ": all records that have changed since are sent"
	}
	c.why = reason.Error() + what
	c.trouble, c.news = c.why, true
}

// RecopyReason returns, once, why the store is being copied again, or "". States would miss a copy
// that takes less than a second.
func (p *Position) RecopyReason(dup int32) (why string) {
	if c := p.streams[dup]; c != nil && c.news {
		c.news, why = false, c.why
	}
	return why
}

// Retain sets the table's duplications and drops the state of removed ones.
func (p *Position) Retain(list []proto.TableDuplication) {
	p.wanted = len(list)
	removed := func(id int32) bool {
		return !slices.ContainsFunc(list, func(d proto.TableDuplication) bool { return d.ID == id })
	}
	maps.DeleteFunc(p.streams, func(id int32, _ *partitionStream) bool { return removed(id) })
	maps.DeleteFunc(p.receipts, func(id int32, _ proto.DuplicationReceipt) bool { return removed(id) })
}

// unknownLag marks a lag that is not known yet, so that it is not mistaken for zero.
const unknownLag = -time.Millisecond

// lag returns how long the oldest unsent committed write has waited.
func (c *partitionStream) lag(committed proto.Decree, now int64) time.Duration {
	switch {
	case !c.copying && c.confirmed >= committed && c.absent == "":
		return 0
	case !c.lagKnown:
		return unknownLag
	}
	return max(time.Duration(now-c.until), time.Millisecond)
}

// Idle reports whether all duplications are idle, with every committed write delivered. Shards
// call it for all partitions a hundred times per second.
func (p *Position) Idle(list []proto.TableDuplication, committed proto.Decree, now int64) bool {
	for i := range list {
		d := &list[i]
		c := p.streams[d.ID]
		if c == nil || c.copying || c.confirmed < committed || c.trouble != "" || !c.lagKnown || c.pollDue(d, now) || c.probeDue(d, now) {
			return false
		}
		c.markCaughtUp(now)
	}
	return true
}

// markCaughtUp records that all writes committed so far are delivered.
func (c *partitionStream) markCaughtUp(now int64) {
	if c.absent == "" {
		c.until, c.lagKnown = now, true
	}
}

// Lag returns the largest lag of a primary's duplications: 0 if there are none, and negative while
// any lag is unknown.
func (p *Position) Lag(committed proto.Decree, now int64) (lag time.Duration) {
	for _, c := range p.streams {
		l := c.lag(committed, now)
		if l < 0 {
			return l
		}
		lag = max(lag, l, time.Microsecond)
	}
	return lag
}

// States describes the duplications of a primary, by ID.
func (p *Position) States(committed proto.Decree, now int64) (list []proto.DuplicationState) {
	if len(p.streams) == 0 {
		return nil // avoids allocating a sorted list
	}
	for _, id := range slices.Sorted(maps.Keys(p.streams)) {
		c := p.streams[id]
		s := proto.DuplicationState{
			ID: id, Confirmed: c.confirmed, Copied: c.copied, Sent: c.sent, Trouble: cmp.Or(c.trouble, c.rejected, c.absent), Lag: c.lag(committed, now).Milliseconds(),
			There: c.remoteTableID, Newest: c.whole, Refused: c.trouble != "" && c.trouble == c.refusal || c.trouble == "" && c.rejected+c.absent != "",
			Receipt: c.publicReceipt(),
		}
		if c.copying {
			s.Confirmed, s.There, s.Newest = -1, 0, 0
		}
		list = append(list, s)
	}
	return list
}

// Changed reports whether the states differ from those last reported, and marks them as reported.
func (p *Position) Changed(states []proto.DuplicationState) (news bool) {
	for _, s := range states {
		c := p.streams[s.ID]
		news = news || s != c.reported
		c.reported = s
	}
	return news
}
