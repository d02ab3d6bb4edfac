package duplicate

import (
	"maps"
	"slices"

	"pegasus/netcore/proto"
)

// A primary sends the other replicas of its partition a ReplDuplicated every second, so that any of
// them can take over: it has the decree that all consumers of the log have, the feed readers, and
// the receipts of the duplications.

// Publish advances the position of a primary and returns the message for the other replicas,
// without partition and ballot. ok is false if there is nothing to send.
func (p *Position) Publish(now int64) (m proto.ReplMessage, ok bool) {
	p.expireReaders(now)
	m = proto.ReplMessage{Type: proto.ReplDuplicated, Decree: p.Announced()}
	p.told = max(p.told, m.Decree)
	var h proto.DuplicationHandover
	for _, name := range slices.Sorted(maps.Keys(p.readers)) {
		r := p.readers[name]
		h.Readers = append(h.Readers, proto.FeedReader{Name: name, Has: r.has, Idle: now - r.seen})
	}
	for id, c := range p.streams {
		if r := c.publicReceipt(); r.Mark != 0 {
			p.keepReceipt(id, r)
		}
	}
	if h.Receipts = p.receipts; len(h.Readers)+len(h.Receipts) > 0 {
		m.Batch = proto.Marshal(nil, &h)
	}
	return m, m.Decree > 0 || len(m.Batch) > 0
}

// Hear takes the decree of a ReplDuplicated.
func (p *Position) Hear(d proto.Decree, now int64) { p.told, p.heard = max(p.told, d), now }

// Inherit takes the batch of a ReplDuplicated, which is empty if an earlier release sent it.
func (p *Position) Inherit(batch []byte, now int64) error {
	if len(batch) == 0 {
		return nil
	}
	var h proto.DuplicationHandover
	if err := proto.Unmarshal(batch, &h); err != nil {
		return err
	}
	for _, r := range h.Readers {
		p.Reads(r.Name, r.Has, now-r.Idle)
	}
	for id, r := range h.Receipts {
		if r.Mark > p.receipts[id].Mark {
			p.keepReceipt(id, r)
		}
	}
	return nil
}

func (p *Position) keepReceipt(dup int32, r proto.DuplicationReceipt) {
	if p.receipts == nil {
		p.receipts = map[int32]proto.DuplicationReceipt{}
	}
	p.receipts[dup] = r
}

// Resign says that the replica is no longer the primary. It keeps the readers, as it may lead
// again.
func (p *Position) Resign() {
	p.streams = nil
	p.ForgetWatermarks()
}
