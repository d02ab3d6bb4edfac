package keystore

import "pegasus/engine"

// TrimRule says which entries Trim removes.
type TrimRule struct {
	ByLength, ByID bool
	MaxLength      int64
	MinID          StreamID
	Approximate    bool
	Limit          int64 // of the entries removed; 0: none
	References     References

	// Whatever the rule says, least entries stay, and with bounded so do those after lastRemovable.
	least         int64
	bounded       bool
	lastRemovable StreamID
}

// keepAfter spares the entries after an ID.
func (r *TrimRule) keepAfter(id StreamID) {
	if !r.bounded || id.Less(r.lastRemovable) {
		r.bounded, r.lastRemovable = true, id
	}
}

// removes reports whether the rule removes count entries, up to the ID last, from the start of a
// stream with that length.
func (r *TrimRule) removes(length, count int64, last StreamID) bool {
	if length-count < r.least || r.bounded && r.lastRemovable.Less(last) {
		return false
	}
	return r.ByLength && length-count >= r.MaxLength || r.ByID && last.Less(r.MinID)
}

// Trim removes entries from the start and returns their number.
func (s *Stream) Trim(r *TrimRule) int64 {
	if s.Length == 0 || !r.removes(s.Length, 1, s.First) {
		return 0
	}
	before := s.Length
	if r.References == KeepReferences {
		s.trimStart(r)
	} else {
		s.trimWithReferences(*r)
	}
	return before - s.Length
}

// trimStart is Trim of a stream with entries, regardless of its groups.
func (s *Stream) trimStart(r *TrimRule) {
	before := s.Length
	from := s.trimNodes(r)
	if !r.Approximate {
		var gone []Entry
		expected := int64(0)
		if r.ByLength && !r.bounded && r.least == 0 {
			expected = max(s.Length-r.MaxLength, 0) + 1
		}
		kept := Entry{node: s.tailNumber}
		s.EachEntry(from, s.Last, false, expected, func(e Entry) bool {
			if !r.removes(s.Length, int64(len(gone))+1, e.ID) {
				kept = e
				return false
			}
			gone = append(gone, e)
			return true
		})
		for _, e := range gone {
			s.remove(e)
		}
		s.First, s.firstNode = kept.ID, kept.node
	} else if s.Length < before {
		s.findFirst(from)
	}
}

// maxNodesDeleted is the number of nodes whose entries a command deletes itself. More are reclaimed
// in the background.
const maxNodesDeleted = 10

// trimNodes removes whole nodes, and returns the ID from which entries remain.
func (s *Stream) trimNodes(r *TrimRule) StreamID {
	var count, nodes, through int64
	var last StreamID
	take := func(number int64, n streamNode) bool {
		if !r.removes(s.Length, count+n.live, n.last) || r.Limit > 0 && count+n.live > r.Limit {
			return false
		}
		count, nodes, through, last = count+n.live, nodes+1, number, n.last
		return true
	}
	more := take(s.firstNode, s.node(s.firstNode))
	if more && s.firstNode < s.tailNumber {
		s.scan(s.nodeKey(s.firstNode+1), s.nodeKey(s.tailNumber), false, 1, func(raw []byte, v engine.Value) bool {
			var n streamNode
			n.code(readingCodec(v.User))
			more = take(nodeNumberOf(raw), n)
			return more
		})
		if more && s.tail.live > 0 {
			take(s.tailNumber, s.tail)
		}
	}
	if count == 0 {
		return s.First
	}
	end := successor(s.entryKey(last))
	if nodes > maxNodesDeleted {
		s.k.trimmed = s.k.sortKey(end)
		s.k.reclaimLater()
	} else {
		s.k.w.removeRange(keyRange{s.entryKey(s.First), end})
	}
	s.k.w.removeRange(keyRange{s.nodeKey(s.firstNode), s.nodeKey(min(through+1, s.tailNumber))})
	if through == s.tailNumber {
		s.tail = streamNode{}
	}
	s.Length -= count
	return last.Next()
}
