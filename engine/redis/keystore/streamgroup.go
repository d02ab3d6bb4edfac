package keystore

// UnknownCount is the read counter of a group whose position in the stream is not known.
const UnknownCount = -1

// Group is a consumer group. It buffers the changes of one command until Save.
type Group struct {
	s    *Stream
	Name []byte

	number        int64
	Last          StreamID // the last ID delivered
	Read          int64    // the number of entries added up to Last, or UnknownCount
	ConsumerCount int64
	PendingList   PendingList

	dirty            bool
	consumers        map[string]*Consumer
	changedConsumers []*Consumer
	pendings         map[StreamID]*Pending
	changedPendings  []*Pending
	lastAssigned     StreamID
}

func (g *Group) code(c *streamCodec) {
	c.ints(&g.number, &g.Read, &g.ConsumerCount)
	c.ids(&g.Last)
	g.PendingList.code(c)
}

// Consumer is a consumer of a group.
type Consumer struct {
	Name []byte
	// Seen and Active are the times of the last attempt to read and of the last delivery, in Unix
	// milliseconds. Active is -1 before the first delivery.
	Seen, Active int64
	PendingList  PendingList

	changed, gone bool
}

func (m *Consumer) code(c *streamCodec) {
	c.ints(&m.Seen, &m.Active)
	m.PendingList.code(c)
}

func (s *Stream) groupKey(name []byte) []byte { return s.raw([]byte(streamMarkGroup), name) }

func (s *Stream) decodeGroup(name, value []byte) *Group {
	g := &Group{s: s, Name: name, consumers: map[string]*Consumer{}, pendings: map[StreamID]*Pending{}}
	g.code(readingCodec(value))
	return g
}

// Group returns the group with a name, or nil.
func (s *Stream) Group(name []byte) *Group {
	if s.GroupCount > 0 {
		if v, exist := s.k.w.get(s.groupKey(name)); exist {
			return s.decodeGroup(name, v.User)
		}
	}
	return nil
}

// AllGroups returns the groups in the order of their names.
func (s *Stream) AllGroups() (all []*Group) {
	s.eachWithPrefix(s.groupKey(nil), func(name, value []byte) { all = append(all, s.decodeGroup(name, value)) })
	return all
}

// AddGroup creates a group, and the stream if it is absent.
func (s *Stream) AddGroup(name []byte) *Group {
	s.create()
	g := s.decodeGroup(name, nil)
	g.number, g.dirty = s.nextGroup, true
	s.nextGroup, s.GroupCount = s.nextGroup+1, s.GroupCount+1
	s.Save()
	return g
}

// Destroy deletes the group with its consumers and pending entries, and saves the stream.
func (g *Group) Destroy() {
	g.s.k.w.removeRange(startingWith(g.memberKey("", nil)))
	g.s.k.w.remove(g.s.groupKey(g.Name))
	g.s.GroupCount--
	g.s.Save()
}

// Stream returns the stream of the group.
func (g *Group) Stream() *Stream { return g.s }

// SetPosition sets the last ID delivered and the read counter.
func (g *Group) SetPosition(last StreamID, read int64) {
	g.Last, g.Read, g.dirty = last, read, true
}

// RemoveConsumer deletes a consumer and its pending entries.
func (g *Group) RemoveConsumer(m *Consumer) {
	g.EachPending(m, StreamID{}, func(p *Pending) bool {
		g.Acknowledge(p)
		return true
	})
	m.gone, g.ConsumerCount, g.dirty = true, g.ConsumerCount-1, true
	g.changed(m)
}

func (g *Group) memberKey(mark string, name []byte) []byte {
	return g.s.raw([]byte(streamMarkMembers), sortableNumber(g.number), []byte(mark), name)
}

// Consumer returns the consumer with a name, or nil.
func (g *Group) Consumer(name []byte) *Consumer {
	m := g.consumers[string(name)]
	if m == nil {
		if v, exist := g.s.k.w.get(g.memberKey(streamMarkConsumer, name)); exist {
			m = &Consumer{Name: name}
			m.code(readingCodec(v.User))
			g.consumers[string(name)] = m
		}
	}
	return m
}

// AllConsumers returns the consumers in the order of their names.
func (g *Group) AllConsumers() (all []*Consumer) {
	g.s.eachWithPrefix(g.memberKey(streamMarkConsumer, nil), func(name, value []byte) {
		m := &Consumer{Name: name}
		m.code(readingCodec(value))
		all = append(all, m)
	})
	return all
}

// Visit returns a consumer, which it creates if necessary, and records that it was seen.
func (g *Group) Visit(name []byte, now, resolution int64) *Consumer {
	m := g.Consumer(name)
	if m == nil {
		m = &Consumer{Name: name, Active: -1}
		g.consumers[string(name)] = m
		g.ConsumerCount, g.dirty = g.ConsumerCount+1, true
		g.changed(m)
	}
	if now-m.Seen >= resolution || m.Seen-now >= resolution { // the cluster time may have gone back
		g.changed(m)
	}
	m.Seen = now
	return m
}

// changed marks a consumer, or the group if m is nil, to be written by Save.
func (g *Group) changed(m *Consumer) {
	if m == nil {
		g.dirty = true
	} else if !m.changed {
		m.changed, g.changedConsumers = true, append(g.changedConsumers, m)
	}
}

// Deliver makes an entry pending for a consumer as of now.
func (g *Group) Deliver(id StreamID, to *Consumer, now int64) *Pending {
	p := g.assign(id, to)
	p.Delivered, to.Active = now, now
	g.changed(to)
	return p
}

// Save writes the changes. The group must not be used afterwards.
func (g *Group) Save() {
	g.savePendings()
	for _, m := range g.changedConsumers {
		raw := g.memberKey(streamMarkConsumer, m.Name)
		if m.gone {
			g.s.k.w.remove(raw)
		} else {
			g.s.put(raw, encodeStreamRecord(m.code))
		}
	}
	if g.dirty {
		g.s.put(g.s.groupKey(g.Name), encodeStreamRecord(g.code))
	}
}

// Advance moves the group to the entry that follows its last one.
func (g *Group) Advance(id StreamID) {
	if g.counterHolds() {
		g.Read++
	} else {
		g.Read = g.s.addedUpTo(id)
	}
	g.Last, g.dirty = id, true
}

// counterHolds reports whether the read counter is known and no unread entry has been removed.
func (g *Group) counterHolds() bool {
	s := g.s
	return g.Read != UnknownCount && !g.Last.Less(s.First) && (s.MaxDeleted.IsZero() || s.MaxDeleted.Less(g.Last))
}

// Lag returns the number of entries that the group has not read, or UnknownCount.
func (g *Group) Lag() int64 {
	s, read := g.s, g.Read
	switch {
	case s.Length == 0:
		return 0
	case g.Last.Less(s.First) && s.MaxDeleted.Less(s.First):
		return s.Length
	case !g.counterHolds():
		read = s.addedUpTo(g.Last)
	}
	if read == UnknownCount {
		return UnknownCount
	}
	return s.Added - read
}

// addedUpTo returns the number of entries ever added up to an ID. That is known only at the ends of
// the stream, and at its start only if it has no gaps.
func (s *Stream) addedUpTo(id StreamID) int64 {
	switch {
	case id == s.Last:
		return s.Added
	case !s.MaxDeleted.Less(s.First), s.First.Less(id), !id.IsZero() && id.Less(s.MaxDeleted):
		return UnknownCount
	case id == s.First:
		return s.Added - s.Length + 1
	}
	return s.Added - s.Length
}
