package mutlog

import "pegasus/netcore/proto"

// Check tells whether Append would take a record of g with a payload of the given length now. It changes nothing; the errors are
// those of Append. A proposer asks it before it gives out a decree, because a decree that cannot be appended leaves a hole.
func (l *Log) Check(g proto.GPID, payload int) error { return l.check(l.find(g), payload) }

// check is Check for what find returned.
func (l *Log) check(p *part, payload int) error {
	size := maxRecordSize(payload)
	copied := size
	if payload > l.o.MaxRecord {
		copied = maxRecordSize(recordAlign)
	}
	switch {
	case payload > l.o.MaxLarge:
		return ErrTooLarge
	case len(l.pending.buf)+l.pending.ordinary+copied > l.o.MaxPending, payload > l.o.MaxRecord && !l.takesLarge(payload):
		return ErrBusy
	case l.stalled || !l.roomFor(size):
		return ErrFull
	case p == nil && len(l.parts) >= l.o.MaxPartitions:
		return ErrTooLarge
	case p != nil && p.quarantined:
		return ErrQuarantined
	}
	return nil
}

// find returns what is known of g, nil for nothing. It is asked for the same partition twice or three times in a row, and the map of many
// of them is in no cache.
func (l *Log) find(g proto.GPID) *part {
	if p := l.found; p != nil && p.gpid == g && !p.gone {
		return p
	}
	p := l.parts[g]
	l.found = p
	return p
}

// Holds tells whether the log has records of g that nobody has forgotten.
func (l *Log) Holds(g proto.GPID) bool {
	_, ok := l.parts[g]
	return ok
}

// Holds tells whether records of g in this log are still needed.
func (f *Foreign) Holds(g proto.GPID) bool {
	_, ok := f.needs[g]
	return ok
}
