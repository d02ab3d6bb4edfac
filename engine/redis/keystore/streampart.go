package keystore

// StreamPart is an item of a stream. A stream has its entries, then its CountersPart, and then
// its groups; a group precedes its consumers, and those precede its pending entries. Times are in
// Unix milliseconds.
type StreamPart interface {
	// Size returns the approximate size of the part in a command, in bytes.
	Size() int
	restore(*Stream)
}

// Restore adds a part to the stream and saves it. It creates the stream and the part's group if they
// are absent, and is idempotent.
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
	s.Last, s.MaxDeleted, s.Added = n.Last, n.MaxDeleted, n.Added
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
