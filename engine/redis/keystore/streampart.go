package keystore

import (
	"bytes"
	"cmp"
	"slices"

	"pegasus/engine"
)

// StreamPart is an item of a stream. A stream has its entries, then its CountersPart, and then
// its groups; a group precedes its consumers, and those precede its pending entries. Times are in
// Unix milliseconds.
type StreamPart interface {
	// Size returns the approximate size of the part in a command, in bytes.
	Size() int
	restore(*Stream)
}

// Restore adds a part to the stream and saves it. It creates the stream and the part's group if
// they are absent, and is idempotent.
func (s *Stream) Restore(part StreamPart) { part.restore(s) }

// EntryPart is an entry. Fields holds names and values in turn.
type EntryPart struct {
	ID     StreamID
	Fields [][]byte
}

// CountersPart is the state of a stream apart from its entries and groups.
type CountersPart struct {
	Last, MaxDeleted StreamID
	Added            int64
}

// GroupPart is a consumer group. Read may be UnknownCount.
type GroupPart struct {
	Name []byte
	Last StreamID
	Read int64
}

// ConsumerPart is a consumer of a group.
type ConsumerPart struct {
	Group, Name  []byte
	Seen, Active int64
}

// PendingPart is a pending entry. Consumer is empty if Redis has released it with XNACK.
type PendingPart struct {
	Group, Consumer       []byte
	ID                    StreamID
	Delivered, Deliveries int64
}

// fieldOverhead is the approximate size of a field's framing in a command.
const fieldOverhead = 8

// Size and the following methods implement StreamPart.
func (e EntryPart) Size() (n int) {
	for _, f := range e.Fields {
		n += len(f) + fieldOverhead
	}
	return n
}

func (CountersPart) Size() int   { return 0 }
func (p GroupPart) Size() int    { return len(p.Name) }
func (p ConsumerPart) Size() int { return len(p.Group) + len(p.Name) }
func (p PendingPart) Size() int  { return len(p.Group) + len(p.Consumer) }

func (e EntryPart) restore(s *Stream) {
	if s.Last.Less(e.ID) {
		s.Add(e.ID, e.Fields)
		s.Save()
	}
}

func (n CountersPart) restore(s *Stream) {
	s.create()
	if !n.Last.Less(s.Top()) {
		s.Last = n.Last
	}
	s.MaxDeleted, s.Added = n.MaxDeleted, max(n.Added, s.Length)
	s.Save()
}

func (p GroupPart) restore(s *Stream) {
	g := s.groupToRestore(p.Name)
	g.SetPosition(p.Last, p.Read)
	g.Save()
}

func (p ConsumerPart) restore(s *Stream) {
	g := s.groupToRestore(p.Group)
	m := g.Visit(p.Name, s.k.w.Now(), 0)
	m.Seen, m.Active = p.Seen, p.Active
	g.changed(m)
	g.Save()
}

func (p PendingPart) restore(s *Stream) {
	g := s.groupToRestore(p.Group)
	m := g.Consumer(p.Consumer)
	if m == nil {
		m = g.Visit(p.Consumer, s.k.w.Now(), 0)
	}
	e := g.assign(p.ID, m)
	e.Delivered, e.Deliveries = p.Delivered, p.Deliveries
	g.Save()
}

func (s *Stream) groupToRestore(name []byte) *Group {
	if g := s.Group(name); g != nil {
		return g
	}
	return s.AddGroup(name)
}

// countersPosition lies between the sort keys of the entries and those of the groups.
const countersPosition = "f"

// read adds the parts from a sort key below markStream on, in the order of their records.
func (s *Stream) read(from []byte, b *pieceBuilder) {
	base := len(s.raw())
	records := func(r keyRange, decode func(raw, value []byte) StreamPart) {
		if at := s.raw(from); bytes.Compare(at, r.lower) > 0 {
			r.lower = at
		}
		if b.Last {
			s.k.w.each(r.lower, r.upper, false, func(raw []byte, v engine.Value) bool {
				return b.add(Item{Stream: decode(raw, v.User)}, raw[base:])
			})
		}
	}
	if s.Length > 0 {
		records(keyRange{s.entryKey(s.First), successor(s.entryKey(s.Last))}, func(raw, value []byte) StreamPart {
			e := decodeStreamEntry(streamIDOf(raw), value)
			return EntryPart{e.ID, slices.Collect(e.Fields())}
		})
	}
	if b.Last && string(from) <= countersPosition {
		b.add(Item{Stream: CountersPart{s.Last, s.MaxDeleted, s.Added}}, []byte(countersPosition))
	}
	groups := startingWith(s.groupKey(nil))
	records(groups, func(raw, value []byte) StreamPart {
		g := s.decodeGroup(raw[len(groups.lower):], value)
		return GroupPart{g.Name, g.Last, g.Read}
	})
	if !b.Last {
		return
	}
	byNumber := func(a, b *Group) int { return cmp.Compare(a.number, b.number) }
	for _, g := range slices.SortedFunc(slices.Values(s.AllGroups()), byNumber) {
		consumers := startingWith(g.memberKey(streamMarkConsumer, nil))
		records(consumers, func(raw, value []byte) StreamPart {
			var m Consumer
			m.code(readingCodec(value))
			return ConsumerPart{g.Name, raw[len(consumers.lower):], m.Seen, m.Active}
		})
		records(startingWith(g.memberKey(streamMarkPending, nil)), func(raw, value []byte) StreamPart {
			var p Pending
			p.code(readingCodec(value))
			return PendingPart{g.Name, p.Consumer, streamIDOf(raw), p.Delivered, p.Deliveries}
		})
	}
}
