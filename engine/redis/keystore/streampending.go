package keystore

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

// PendingList holds the ends of a list.
type PendingList struct {
	Count       int64
	First, Last StreamID
}

func (l *PendingList) code(c *streamCodec) {
	c.ints(&l.Count)
	c.ids(&l.First, &l.Last)
}

// Pending is an entry that was delivered and not yet acknowledged.
type Pending struct {
	ID         StreamID
	Consumer   []byte
	Delivered  int64 // Unix milliseconds
	Deliveries int64
	prev, next [2]StreamID // by pendingScope

	changed, gone bool
}

func (p *Pending) code(c *streamCodec) {
	c.ints(&p.Delivered, &p.Deliveries)
	c.ids(&p.prev[inGroup], &p.next[inGroup], &p.prev[inConsumer], &p.next[inConsumer])
	c.bytes(&p.Consumer)
}

func (g *Group) pendingKey(id StreamID) []byte {
	return g.memberKey(streamMarkPending, id.sortable())
}

// Pending returns the pending entry with an ID, or nil.
func (g *Group) Pending(id StreamID) *Pending {
	p, known := g.pendings[id]
	if !known && !id.IsZero() && !id.Less(g.PendingList.First) && !g.PendingList.Last.Less(id) {
		if v, exist := g.s.k.w.get(g.pendingKey(id)); exist {
			p = &Pending{ID: id}
			p.code(readingCodec(v.User))
			g.pendings[id] = p
		}
	}
	if p == nil || p.gone {
		return nil
	}
	return p
}

// Touch marks a pending entry to be written by Save.
func (g *Group) Touch(p *Pending) {
	if !p.changed {
		p.changed, g.changedPendings = true, append(g.changedPendings, p)
	}
}

// following and preceding return a neighbor, or nil. They check the order, so that damaged records
// cannot form a cycle.
func (g *Group) following(p *Pending, in pendingScope) *Pending {
	if !p.ID.Less(p.next[in]) {
		return nil
	}
	return g.Pending(p.next[in])
}

func (g *Group) preceding(p *Pending, in pendingScope) *Pending {
	if !p.prev[in].Less(p.ID) {
		return nil
	}
	return g.Pending(p.prev[in])
}

// listOf returns the list of a consumer, or of the group if owner is nil.
func (g *Group) listOf(owner *Consumer) (*PendingList, pendingScope) {
	if owner == nil {
		return &g.PendingList, inGroup
	}
	return &owner.PendingList, inConsumer
}

// lastBefore returns the last entry of a list whose ID is below id, or nil.
func (g *Group) lastBefore(owner *Consumer, id StreamID) *Pending {
	list, _ := g.listOf(owner)
	switch {
	case list.Count == 0 || !list.First.Less(id):
		return nil
	case list.Last.Less(id):
		return g.Pending(list.Last)
	case owner == nil:
		return g.seekBefore(id)
	}
	// XCLAIM with descending IDs would otherwise repeat a long walk for each.
	if p := g.Pending(g.lastAssigned); p != nil && bytes.Equal(p.Consumer, owner.Name) && p.prev[inConsumer].Less(id) && id.Less(p.ID) {
		return g.preceding(p, inConsumer)
	}
	// Either walk finds it, and usually one of them is short.
	back, forward := g.lastBefore(nil, id), g.Pending(list.First)
	for back != nil && forward != nil {
		g.s.k.w.Charge(CostRow)
		if bytes.Equal(back.Consumer, owner.Name) {
			return back
		}
		if !forward.next[inConsumer].Less(id) {
			break
		}
		back, forward = g.preceding(back, inGroup), g.following(forward, inConsumer)
	}
	return forward
}

// seekBefore is lastBefore for an ID inside the group's list. Cursors name a pending entry or the
// ID after one, so a scan is rarely needed.
func (g *Group) seekBefore(id StreamID) (found *Pending) {
	if p := g.Pending(id); p != nil {
		return g.preceding(p, inGroup)
	}
	if p := g.Pending(id.Previous()); p != nil {
		return p
	}
	g.savePendings()
	var at StreamID
	g.s.scan(g.pendingKey(g.PendingList.First), g.pendingKey(id), true, 1, func(raw []byte, _ engine.Value) bool {
		at = streamIDOf(raw)
		return false
	})
	return g.Pending(at)
}

// EachPending visits a list from an ID on. visit may change or remove the entry that it is given,
// but no entry from an earlier call.
func (g *Group) EachPending(owner *Consumer, from StreamID, visit func(*Pending) bool) {
	for c := g.cursor(owner, from); c.at != nil && visit(c.at); {
		c.next()
	}
}

// pendingCursor walks a list of any length with bounded memory.
type pendingCursor struct {
	g      *Group
	owner  *Consumer
	at     *Pending // nil at the end
	passed int
	ahead  StreamID // the last ID that was read ahead
}

const (
	// longWalk is the number of entries from which a walk scans instead of following links.
	longWalk = 1024
	// rowsPerLink is the number of records that a scan passes in the time of following one link.
	rowsPerLink = 16
)

func (g *Group) cursor(owner *Consumer, from StreamID) pendingCursor {
	list, in := g.listOf(owner)
	if before := g.lastBefore(owner, from); before != nil {
		return pendingCursor{g: g, owner: owner, at: g.following(before, in)}
	}
	return pendingCursor{g: g, owner: owner, at: g.Pending(list.First)}
}

func (c *pendingCursor) next() {
	g := c.g
	list, in := g.listOf(c.owner)
	if c.passed++; c.passed >= longWalk && c.ahead.Less(c.at.next[in]) {
		if len(g.pendings) >= maxRows {
			g.savePendings()
			clear(g.pendings)
		}
		if rowsPerLink*list.Count >= g.PendingList.Count {
			c.ahead = g.readAhead(c.at.next[in], list.Last)
		}
	}
	c.at = g.following(c.at, in)
	if !g.s.k.w.search(0) {
		c.at = nil
	}
}

// seek advances to an ID, and returns its entry if it is pending.
func (c *pendingCursor) seek(id StreamID) *Pending {
	for c.at != nil && c.at.ID.Less(id) {
		c.next()
	}
	if c.at == nil || c.at.ID != id {
		return nil
	}
	return c.at
}

// readAhead loads the first pending entries between two IDs, and returns the ID of the last.
func (g *Group) readAhead(from, to StreamID) (last StreamID) {
	loaded := make([]Pending, 0, maxRows)
	var consumer []byte
	r := part{lower: g.pendingKey(from), upper: successor(g.pendingKey(to)), recycled: true, expect: maxRows}
	g.s.k.w.eachOf(r, func(raw []byte, v engine.Value) bool {
		last = streamIDOf(raw)
		loaded = append(loaded, Pending{ID: last})
		p := &loaded[len(loaded)-1]
		if g.pendings[last] == nil {
			p.code(readingCodec(v.User))
			if !bytes.Equal(p.Consumer, consumer) {
				consumer = bytes.Clone(p.Consumer)
			}
			p.Consumer, g.pendings[last] = consumer, p
		}
		return len(loaded) < maxRows
	})
	return last
}

// join makes two entries of a list neighbors. nil stands for an end of the list.
func (g *Group) join(owner *Consumer, left, right *Pending) {
	list, in := g.listOf(owner)
	next, prev := &list.First, &list.Last
	var leftID, rightID StreamID
	if left != nil {
		next, leftID = &left.next[in], left.ID
		g.Touch(left)
	}
	if right != nil {
		prev, rightID = &right.prev[in], right.ID
		g.Touch(right)
	}
	*next, *prev = rightID, leftID
}

// link inserts an entry into a list, after left.
func (g *Group) link(owner *Consumer, left, p *Pending) {
	list, in := g.listOf(owner)
	var right *Pending
	if left != nil {
		right = g.following(left, in)
	} else {
		right = g.Pending(list.First)
	}
	g.join(owner, left, p)
	g.join(owner, p, right)
	list.Count++
	g.changed(owner)
}

// unlink removes an entry from a list. The entry keeps its links, so a walk can continue from it.
func (g *Group) unlink(owner *Consumer, p *Pending) {
	list, in := g.listOf(owner)
	g.join(owner, g.preceding(p, in), g.following(p, in))
	list.Count--
	g.changed(owner)
}

// assign makes an entry pending for a consumer. A new pending entry counts as delivered once.
func (g *Group) assign(id StreamID, to *Consumer) *Pending {
	p := g.Pending(id)
	switch {
	case p == nil:
		left := g.lastBefore(nil, id)
		if p = g.pendings[id]; p == nil {
			p = new(Pending)
		}
		*p = Pending{ID: id, Deliveries: 1, changed: p.changed}
		g.pendings[id] = p
		g.link(nil, left, p)
	case bytes.Equal(p.Consumer, to.Name):
		g.Touch(p)
		return p
	default:
		g.disown(p)
	}
	g.link(to, g.lastBefore(to, id), p)
	p.Consumer, g.lastAssigned = to.Name, id
	return p
}

func (g *Group) disown(p *Pending) {
	if owner := g.Consumer(p.Consumer); owner != nil {
		g.unlink(owner, p)
	}
}

// Acknowledge removes a pending entry.
func (g *Group) Acknowledge(p *Pending) {
	g.disown(p)
	g.unlink(nil, p)
	p.gone = true
	g.Touch(p)
}

func (g *Group) savePendings() {
	for _, p := range g.changedPendings {
		p.changed = false
		if p.gone {
			g.s.k.w.remove(g.pendingKey(p.ID))
		} else {
			g.s.put(g.pendingKey(p.ID), encodeStreamRecord(p.code))
		}
	}
	g.changedPendings = g.changedPendings[:0]
}

// Next returns the ID of the group's next pending entry, or zero.
func (p *Pending) Next() StreamID { return p.next[inGroup] }

// Idle returns the milliseconds since the last delivery.
func (p *Pending) Idle(now int64) int64 { return max(now-p.Delivered, 0) }
