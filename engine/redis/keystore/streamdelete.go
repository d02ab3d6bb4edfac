package keystore

import "pegasus/engine"

// References says how the deletion of an entry treats the groups that still need it.
type References uint8

// The options KEEPREF, DELREF and ACKED.
const (
	KeepReferences   References = iota // the entry stays pending
	DeleteReferences                   // it is no longer pending in any group
	OnlyAcknowledged                   // it is deleted only if all groups are done with it
)

// Deletion deletes entries of a stream by their IDs.
type Deletion struct {
	s          *Stream
	references References
	groups     []*Group
	length     int64 // of the stream before
	firstGone  bool
}

// NewDeletion begins a deletion. changed is a group that the caller changes meanwhile, or nil. Save
// saves it too.
func (s *Stream) NewDeletion(references References, changed *Group) *Deletion {
	d := &Deletion{s: s, references: references, length: s.Length}
	if changed != nil {
		d.groups = append(d.groups, changed)
	}
	if references != KeepReferences && s.GroupCount > int64(len(d.groups)) {
		for _, g := range s.AllGroups() {
			if changed == nil || g.number != changed.number {
				d.groups = append(d.groups, g)
			}
		}
	}
	return d
}

// Delete deletes an entry if it exists. needed means that OnlyAcknowledged has prevented that.
func (d *Deletion) Delete(id StreamID) (deleted, needed bool) {
	s := d.s
	s.k.w.Charge(len(d.groups) / 16)
	for _, g := range d.groups {
		switch d.references {
		case OnlyAcknowledged:
			if g.Last.Less(id) || g.Pending(id) != nil {
				return false, true
			}
		case DeleteReferences:
			if p := g.Pending(id); p != nil {
				g.Acknowledge(p)
			}
		}
	}
	e, exist := s.Entry(id)
	if exist {
		s.remove(e)
		d.firstGone = d.firstGone || id == s.First
		if s.MaxDeleted.Less(id) {
			s.MaxDeleted = id
		}
	}
	return exist, false
}

// Save ends the deletion, and returns the number of entries that it has deleted.
func (d *Deletion) Save() int64 {
	s := d.s
	for _, g := range d.groups {
		g.Save()
	}
	if d.firstGone {
		s.findFirst(s.First)
	}
	if s.Length < d.length {
		s.Save()
	}
	return d.length - s.Length
}

// trimWithReferences is Trim for DeleteReferences and OnlyAcknowledged. As in Redis it is exact,
// apart from the limit.
func (s *Stream) trimWithReferences(r TrimRule) {
	r.Approximate = false
	if r.Limit > 0 {
		r.least, r.Limit = s.Length-r.Limit, 0
	}
	groups := s.AllGroups()
	if r.References == DeleteReferences {
		s.acknowledgeTrimmed(&r, groups)
		s.trimStart(&r)
		return
	}
	start := r
	for _, g := range groups {
		r.keepAfter(g.Last)
		start.keepAfter(g.Last)
		if g.PendingList.Count > 0 {
			start.keepAfter(g.PendingList.First.Previous())
		}
	}
	s.trimStart(&start)
	s.passEntries(groups, func(e Entry, cursors []pendingCursor) bool {
		if !r.removes(s.Length, 1, e.ID) {
			return false
		}
		for i := range cursors {
			if cursors[i].seek(e.ID) != nil {
				return true
			}
		}
		s.remove(e)
		return true
	})
	s.findFirst(s.First)
}

// acknowledgeTrimmed acknowledges in all groups the entries that a rule is about to remove.
func (s *Stream) acknowledgeTrimmed(r *TrimRule, groups []*Group) {
	count := int64(0)
	s.passEntries(groups, func(e Entry, cursors []pendingCursor) (more bool) {
		if count++; !r.removes(s.Length, count, e.ID) {
			return false
		}
		for i := range cursors {
			if p := cursors[i].seek(e.ID); p != nil {
				groups[i].Acknowledge(p)
			}
			more = more || cursors[i].at != nil
		}
		return more
	})
	for _, g := range groups {
		g.Save()
	}
}

// passEntries visits the entries without their fields, along with a cursor for each group.
func (s *Stream) passEntries(groups []*Group, visit func(Entry, []pendingCursor) bool) {
	if s.Length == 0 {
		return
	}
	cursors := make([]pendingCursor, len(groups))
	for i, g := range groups {
		cursors[i] = g.cursor(nil, s.First)
	}
	w := s.k.w
	w.eachOf(part{lower: s.entryKey(s.First), upper: successor(s.entryKey(s.Last)), recycled: true}, func(raw []byte, v engine.Value) bool {
		e := decodeStreamEntry(streamIDOf(raw), v.User)
		return w.search(len(v.User)+16*len(groups)) && visit(Entry{ID: e.ID, node: e.node}, cursors)
	})
}
