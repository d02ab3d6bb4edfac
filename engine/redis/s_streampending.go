package redis

import (
	"bytes"

	"pegasus/engine"
)

// Pending entries are added and deleted at the rate of the stream, while a few may stay for long. A
// scan of their records would mostly pass over tombstones, so they form linked lists in ID order:
// one for the group and one for each consumer.

// pendingScope selects one of the two lists that a pending entry is in.
type pendingScope int

const (
	inGroup pendingScope = iota
	inConsumer
)

// pendingList holds the ends of a list.
type pendingList struct {
	count      int64
	head, tail streamID
}

func (l *pendingList) code(c *streamCodec) {
	c.ints(&l.count)
	c.ids(&l.head, &l.tail)
}

// pendingEntry is an entry that was delivered and not yet acknowledged.
type pendingEntry struct {
	id         streamID
	consumer   []byte
	delivered  int64 // Unix milliseconds
	deliveries int64
	prev, next [2]streamID // by pendingScope

	changed, gone bool
}

func (p *pendingEntry) code(c *streamCodec) {
	c.ints(&p.delivered, &p.deliveries)
	c.ids(&p.prev[inGroup], &p.next[inGroup], &p.prev[inConsumer], &p.next[inConsumer])
	c.bytes(&p.consumer)
}

func (g *streamGroup) pendingKey(id streamID) []byte {
	return g.memberKey(streamMarkPending, id.sortable())
}

// pending returns the pending entry with an ID, or nil.
func (g *streamGroup) pending(id streamID) *pendingEntry {
	p, known := g.pendings[id]
	if !known && !id.isZero() && !id.less(g.list.head) && !g.list.tail.less(id) {
		if v, exist := g.s.k.w.get(g.pendingKey(id)); exist {
			p = &pendingEntry{id: id}
			p.code(readingCodec(v.User))
			g.pendings[id] = p
		}
	}
	if p == nil || p.gone {
		return nil
	}
	return p
}

// touch marks a pending entry to be written by save.
func (g *streamGroup) touch(p *pendingEntry) {
	if !p.changed {
		p.changed, g.changedPendings = true, append(g.changedPendings, p)
	}
}

// following and preceding return a neighbor, or nil. They check the order, so that damaged records
// cannot form a cycle.
func (g *streamGroup) following(p *pendingEntry, in pendingScope) *pendingEntry {
	if !p.id.less(p.next[in]) {
		return nil
	}
	return g.pending(p.next[in])
}

func (g *streamGroup) preceding(p *pendingEntry, in pendingScope) *pendingEntry {
	if !p.prev[in].less(p.id) {
		return nil
	}
	return g.pending(p.prev[in])
}

// listOf returns the list of a consumer, or of the group if owner is nil.
func (g *streamGroup) listOf(owner *streamConsumer) (*pendingList, pendingScope) {
	if owner == nil {
		return &g.list, inGroup
	}
	return &owner.list, inConsumer
}

// lastBefore returns the last entry of a list whose ID is below id, or nil.
func (g *streamGroup) lastBefore(owner *streamConsumer, id streamID) *pendingEntry {
	list, _ := g.listOf(owner)
	switch {
	case list.count == 0 || !list.head.less(id):
		return nil
	case list.tail.less(id):
		return g.pending(list.tail)
	case owner == nil:
		return g.seekBefore(id)
	}
	// Either walk finds it, and usually one of them is short.
	back, forward := g.lastBefore(nil, id), g.pending(list.head)
	for back != nil && forward != nil {
		if bytes.Equal(back.consumer, owner.name) {
			return back
		}
		if !forward.next[inConsumer].less(id) {
			break
		}
		back, forward = g.preceding(back, inGroup), g.following(forward, inConsumer)
	}
	return forward
}

// seekBefore is lastBefore for an ID inside the group's list. Cursors name a pending entry or the
// ID after one, so a scan is rarely needed.
func (g *streamGroup) seekBefore(id streamID) (found *pendingEntry) {
	if p := g.pending(id); p != nil {
		return g.preceding(p, inGroup)
	}
	if p := g.pending(id.previous()); p != nil {
		return p
	}
	g.savePendings()
	var at streamID
	g.s.scan(g.pendingKey(g.list.head), g.pendingKey(id), true, 1, func(raw []byte, _ engine.Value) bool {
		at = streamIDOf(raw)
		return false
	})
	return g.pending(at)
}

// eachPending visits a list from an ID on. visit may change or remove the entry that it is given.
func (g *streamGroup) eachPending(owner *streamConsumer, from streamID, visit func(*pendingEntry) bool) {
	list, in := g.listOf(owner)
	var p *pendingEntry
	if before := g.lastBefore(owner, from); before != nil {
		p = g.following(before, in)
	} else {
		p = g.pending(list.head)
	}
	for p != nil && visit(p) {
		p = g.following(p, in)
	}
}

// join makes two entries of a list neighbors. nil stands for an end of the list.
func (g *streamGroup) join(owner *streamConsumer, left, right *pendingEntry) {
	list, in := g.listOf(owner)
	next, prev := &list.head, &list.tail
	var leftID, rightID streamID
	if left != nil {
		next, leftID = &left.next[in], left.id
		g.touch(left)
	}
	if right != nil {
		prev, rightID = &right.prev[in], right.id
		g.touch(right)
	}
	*next, *prev = rightID, leftID
}

// link inserts an entry into a list, after left.
func (g *streamGroup) link(owner *streamConsumer, left, p *pendingEntry) {
	list, in := g.listOf(owner)
	var right *pendingEntry
	if left != nil {
		right = g.following(left, in)
	} else {
		right = g.pending(list.head)
	}
	g.join(owner, left, p)
	g.join(owner, p, right)
	list.count++
	g.changed(owner)
}

// unlink removes an entry from a list. The entry keeps its links, so a walk can continue from it.
func (g *streamGroup) unlink(owner *streamConsumer, p *pendingEntry) {
	list, in := g.listOf(owner)
	g.join(owner, g.preceding(p, in), g.following(p, in))
	list.count--
	g.changed(owner)
}

// assign makes an entry pending for a consumer. A new pending entry counts as delivered once.
func (g *streamGroup) assign(id streamID, to *streamConsumer) *pendingEntry {
	p := g.pending(id)
	switch {
	case p == nil:
		left := g.lastBefore(nil, id)
		if p = g.pendings[id]; p == nil {
			p = new(pendingEntry)
		}
		*p = pendingEntry{id: id, deliveries: 1, changed: p.changed}
		g.pendings[id] = p
		g.link(nil, left, p)
	case bytes.Equal(p.consumer, to.name):
		g.touch(p)
		return p
	default:
		g.disown(p)
	}
	g.link(to, g.lastBefore(to, id), p)
	p.consumer = to.name
	return p
}

func (g *streamGroup) disown(p *pendingEntry) {
	if owner := g.consumer(p.consumer); owner != nil {
		g.unlink(owner, p)
	}
}

// acknowledge removes a pending entry.
func (g *streamGroup) acknowledge(p *pendingEntry) {
	g.disown(p)
	g.unlink(nil, p)
	p.gone = true
	g.touch(p)
}

func (g *streamGroup) savePendings() {
	for _, p := range g.changedPendings {
		if p.changed = false; p.gone {
			g.s.k.w.remove(g.pendingKey(p.id))
		} else {
			g.s.put(g.pendingKey(p.id), encodeStreamRecord(p.code))
		}
	}
	g.changedPendings = g.changedPendings[:0]
}

// Next returns the ID of the group's next pending entry, or zero.
func (p *pendingEntry) Next() streamID { return p.next[inGroup] }

// idle returns the milliseconds since the last delivery.
func (p *pendingEntry) idle(now int64) int64 { return max(now-p.delivered, 0) }
