package redis

// StreamPart is an item of a stream. A stream has its entries, then its CountersPart, and then
// its groups; a group precedes its consumers, and those precede its pending entries. Times are in
// Unix milliseconds.
type StreamPart interface {
	// Size returns the approximate size of the part in a command, in bytes.
	Size() int
	restore(*stream)
}

// Restore adds a part to the stream and saves it. It creates the stream and the part's group if they
// are absent, and is idempotent.
func (s *stream) Restore(part StreamPart) { part.restore(s) }

// EntryPart is an entry. Fields holds names and values in turn.
type EntryPart struct {
	ID     streamID
	Fields [][]byte
}

// CountersPart is the state of a stream apart from its entries and groups.
type CountersPart struct {
	Last, MaxDeleted streamID
	Added            int64
}

// GroupPart is a consumer group. Read may be UnknownCount.
type GroupPart struct {
	Name []byte
	Last streamID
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
	ID                    streamID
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

func (e EntryPart) restore(s *stream) {
	if s.last.less(e.ID) {
		s.add(e.ID, e.Fields)
		s.save()
	}
}

func (n CountersPart) restore(s *stream) {
	s.create()
	s.last, s.maxDeleted, s.added = n.Last, n.MaxDeleted, n.Added
	s.save()
}

func (p GroupPart) restore(s *stream) {
	g := s.groupToRestore(p.Name)
	g.SetPosition(p.Last, p.Read)
	g.save()
}

func (p ConsumerPart) restore(s *stream) {
	g := s.groupToRestore(p.Group)
	m := g.visit(p.Name, s.k.w.now(), 0)
	m.seen, m.active = p.Seen, p.Active
	g.changed(m)
	g.save()
}

func (p PendingPart) restore(s *stream) {
	g := s.groupToRestore(p.Group)
	m := g.consumer(p.Consumer)
	if m == nil {
		m = g.visit(p.Consumer, s.k.w.now(), 0)
	}
	e := g.assign(p.ID, m)
	e.delivered, e.deliveries = p.Delivered, p.Deliveries
	g.save()
}

func (s *stream) groupToRestore(name []byte) *streamGroup {
	if g := s.group(name); g != nil {
		return g
	}
	return s.addGroup(name)
}
