package archive

import "pegasus/netcore/proto"

// finalFlush tracks the unarchived mutations of a dropped table. Only the log has them, and it
// forgets them when the replica is closed.
type finalFlush struct {
	until     int64 // loop time of the timeout
	fixed     bool
	committed proto.Decree
	now       int64
}

// Leave records that the table was dropped while this server was the primary. The caller keeps the
// replica's log until Left returns true, which it does at the loop time until at the latest.
func (p *Position) Leave(until int64) { p.ending = &finalFlush{until: until} }

// Leaving reports whether Leave was called and the last mutations are still being archived.
func (p *Position) Leaving() bool { return p.ending != nil }

// End fixes the last committed decree and the final time once the replica accepts no more writes;
// now is as in Part. Only the first call has an effect, since a recalled table may have another
// primary by then.
func (p *Position) End(now int64, committed proto.Decree) (int64, proto.Decree) {
	if e := p.ending; !e.fixed {
		e.fixed, e.now, e.committed = true, now, committed
	}
	return p.ending.now, p.ending.committed
}

// Left reports whether the wait is over, and whole whether that is because everything is archived
// rather than a timeout.
func (p *Position) Left(now int64) (left, whole bool) {
	e := p.ending
	whole = e.fixed && !p.chain.IsZero() && p.last.Last >= e.committed && p.last.Until >= e.now
	if left = whole || now >= e.until; left {
		p.ending = nil
	}
	return left, whole
}
