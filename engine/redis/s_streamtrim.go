package redis

import "pegasus/engine"

// trimRule says which entries Trim removes.
type trimRule struct {
	byLength, byID bool
	maxLength      int64
	minID          streamID
	approximate    bool
	limit          int64 // of the entries removed; 0: none
}

// removes reports whether the rule removes count entries, up to the ID last, from the start of a
// stream with that length.
func (r *trimRule) removes(length, count int64, last streamID) bool {
	return r.byLength && length-count >= r.maxLength || r.byID && last.less(r.minID)
}

// trim removes entries from the start and returns their number.
func (s *stream) trim(r *trimRule) int64 {
	if s.length == 0 || !r.removes(s.length, 1, s.first) {
		return 0
	}
	before := s.length
	from := s.trimNodes(r)
	if !r.approximate {
		var gone []streamEntry
		expected := int64(0)
		if r.byLength {
			expected = max(s.length-r.maxLength, 0) + 1
		}
		kept := streamEntry{node: s.tailNumber}
		s.eachEntry(from, s.last, false, expected, func(e streamEntry) bool {
			if !r.removes(s.length, int64(len(gone))+1, e.id) {
				kept = e
				return false
			}
			gone = append(gone, e)
			return true
		})
		for _, e := range gone {
			s.remove(e)
		}
		s.first, s.firstNode = kept.id, kept.node
	} else if s.length < before {
		s.findFirst(from)
	}
	return before - s.length
}

// maxNodesDeleted is the number of nodes whose entries a command deletes itself. More are reclaimed
// in the background.
const maxNodesDeleted = 10

// trimNodes removes whole nodes, and returns the ID from which entries remain.
func (s *stream) trimNodes(r *trimRule) streamID {
	var count, nodes, through int64
	var last streamID
	take := func(number int64, n streamNode) bool {
		if !r.removes(s.length, count+n.live, n.last) || r.limit > 0 && count+n.live > r.limit {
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
			more = take(int64(streamIDOf(raw).seq), n) // the number is in the last eight bytes
			return more
		})
		if more && s.tail.live > 0 {
			take(s.tailNumber, s.tail)
		}
	}
	if count == 0 {
		return s.first
	}
	if end := successor(s.entryKey(last)); nodes > maxNodesDeleted {
		s.k.trimmed = s.k.sortKey(end)
		s.k.reclaimLater()
	} else {
		s.k.w.removeRange(keyRange{s.entryKey(s.first), end})
	}
	s.k.w.removeRange(keyRange{s.nodeKey(s.firstNode), s.nodeKey(min(through+1, s.tailNumber))})
	if through == s.tailNumber {
		s.tail = streamNode{}
	}
	s.length -= count
	return last.next()
}
