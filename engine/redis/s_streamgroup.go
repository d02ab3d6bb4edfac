package redis

// unknownCount is the read counter of a group whose position in the stream is not known.
const unknownCount = -1

// streamGroup is a consumer group. It buffers the changes of one command until save.
type streamGroup struct {
	s    *stream
	name []byte

	number        int64
	last          streamID // the last ID delivered
	read          int64    // the number of entries added up to last, or unknownCount
	consumerCount int64
	list          pendingList

	dirty            bool
	consumers        map[string]*streamConsumer
	changedConsumers []*streamConsumer
	pendings         map[streamID]*pendingEntry
	changedPendings  []*pendingEntry
}

func (g *streamGroup) code(c *streamCodec) {
	c.ints(&g.number, &g.read, &g.consumerCount)
	c.ids(&g.last)
	g.list.code(c)
}

// streamConsumer is a consumer of a group.
type streamConsumer struct {
	name []byte
	// seen and active are the times of the last attempt to read and of the last delivery, in Unix
	// milliseconds. active is -1 before the first delivery.
	seen, active int64
	list         pendingList

	changed, gone bool
}

func (m *streamConsumer) code(c *streamCodec) {
	c.ints(&m.seen, &m.active)
	m.list.code(c)
}

func (s *stream) groupKey(name []byte) []byte { return s.raw([]byte(streamMarkGroup), name) }

func (s *stream) decodeGroup(name, value []byte) *streamGroup {
	g := &streamGroup{s: s, name: name, consumers: map[string]*streamConsumer{}, pendings: map[streamID]*pendingEntry{}}
	g.code(readingCodec(value))
	return g
}

// group returns the group with a name, or nil.
func (s *stream) group(name []byte) *streamGroup {
	if s.groups > 0 {
		if v, exist := s.k.w.get(s.groupKey(name)); exist {
			return s.decodeGroup(name, v.User)
		}
	}
	return nil
}

func (s *stream) allGroups() (all []*streamGroup) {
	s.eachWithPrefix(s.groupKey(nil), func(name, value []byte) { all = append(all, s.decodeGroup(name, value)) })
	return all
}

// addGroup creates a group, and the stream if it is absent.
func (s *stream) addGroup(name []byte) *streamGroup {
	s.create()
	g := s.decodeGroup(name, nil)
	g.number, g.dirty = s.nextGroup, true
	s.nextGroup, s.groups = s.nextGroup+1, s.groups+1
	s.save()
	return g
}

func (g *streamGroup) destroy() {
	g.s.k.w.removeRange(startingWith(g.memberKey("", nil)))
	g.s.k.w.remove(g.s.groupKey(g.name))
	g.s.groups--
	g.s.save()
}

// Stream returns the stream of the group.
func (g *streamGroup) Stream() *stream { return g.s }

// SetPosition sets the last ID delivered and the read counter.
func (g *streamGroup) SetPosition(last streamID, read int64) {
	g.last, g.read, g.dirty = last, read, true
}

// RemoveConsumer deletes a consumer and its pending entries.
func (g *streamGroup) RemoveConsumer(m *streamConsumer) {
	g.eachPending(m, streamID{}, func(p *pendingEntry) bool {
		g.acknowledge(p)
		return true
	})
	m.gone, g.consumerCount, g.dirty = true, g.consumerCount-1, true
	g.changed(m)
}

func (g *streamGroup) memberKey(mark string, name []byte) []byte {
	return g.s.raw([]byte(streamMarkMembers), sortableNumber(g.number), []byte(mark), name)
}

// consumer returns the consumer with a name, or nil.
func (g *streamGroup) consumer(name []byte) *streamConsumer {
	m := g.consumers[string(name)]
	if m == nil {
		if v, exist := g.s.k.w.get(g.memberKey(streamMarkConsumer, name)); exist {
			m = &streamConsumer{name: name}
			m.code(readingCodec(v.User))
			g.consumers[string(name)] = m
		}
	}
	return m
}

func (g *streamGroup) allConsumers() (all []*streamConsumer) {
	g.s.eachWithPrefix(g.memberKey(streamMarkConsumer, nil), func(name, value []byte) {
		m := &streamConsumer{name: name}
		m.code(readingCodec(value))
		all = append(all, m)
	})
	return all
}

// visit returns a consumer, which it creates if necessary, and records that it was seen.
func (g *streamGroup) visit(name []byte, now, resolution int64) *streamConsumer {
	m := g.consumer(name)
	if m == nil {
		m = &streamConsumer{name: name, active: -1}
		g.consumers[string(name)] = m
		g.consumerCount, g.dirty = g.consumerCount+1, true
		g.changed(m)
	}
	if now-m.seen >= resolution || m.seen-now >= resolution { // the cluster time may have gone back
		g.changed(m)
	}
	m.seen = now
	return m
}

// changed marks a consumer, or the group if m is nil, to be written by save.
func (g *streamGroup) changed(m *streamConsumer) {
	if m == nil {
		g.dirty = true
	} else if !m.changed {
		m.changed, g.changedConsumers = true, append(g.changedConsumers, m)
	}
}

// deliver makes an entry pending for a consumer as of now.
func (g *streamGroup) deliver(id streamID, to *streamConsumer, now int64) *pendingEntry {
	p := g.assign(id, to)
	p.delivered, to.active = now, now
	g.changed(to)
	return p
}

// save writes the changes. The group must not be used afterwards.
func (g *streamGroup) save() {
	g.savePendings()
	for _, m := range g.changedConsumers {
		if raw := g.memberKey(streamMarkConsumer, m.name); m.gone {
			g.s.k.w.remove(raw)
		} else {
			g.s.put(raw, encodeStreamRecord(m.code))
		}
	}
	if g.dirty {
		g.s.put(g.s.groupKey(g.name), encodeStreamRecord(g.code))
	}
}

// advance moves the group to the entry that follows its last one.
func (g *streamGroup) advance(id streamID) {
	if g.counterHolds() {
		g.read++
	} else {
		g.read = g.s.addedUpTo(id)
	}
	g.last, g.dirty = id, true
}

// counterHolds reports whether the read counter is known and no unread entry has been removed.
func (g *streamGroup) counterHolds() bool {
	s := g.s
	return g.read != unknownCount && !g.last.less(s.first) && (s.maxDeleted.isZero() || s.maxDeleted.less(g.last))
}

// lag returns the number of entries that the group has not read, or unknownCount.
func (g *streamGroup) lag() int64 {
	s, read := g.s, g.read
	switch {
	case s.length == 0:
		return 0
	case g.last.less(s.first) && s.maxDeleted.less(s.first):
		return s.length
	case !g.counterHolds():
		read = s.addedUpTo(g.last)
	}
	if read == unknownCount {
		return unknownCount
	}
	return s.added - read
}

// addedUpTo returns the number of entries ever added up to an ID. That is known only at the ends of
// the stream, and at its start only if it has no gaps.
func (s *stream) addedUpTo(id streamID) int64 {
	switch {
	case id == s.last:
		return s.added
	case !s.maxDeleted.less(s.first), s.first.less(id), !id.isZero() && id.less(s.maxDeleted):
		return unknownCount
	case id == s.first:
		return s.added - s.length + 1
	}
	return s.added - s.length
}
