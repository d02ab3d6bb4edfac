package mutlog

import "pegasus/netcore/proto"

// Wanted is a range of decrees of one partition.
type Wanted struct {
	GPID proto.GPID
	Range
}

// MultiReader reads decree ranges of several partitions in one pass over the files. Records come in log
// order, and therefore in decree order within each partition. With one Reader per partition, the
// data between the records would be read once for each. Next blocks and may run on any goroutine,
// one at a time. Only the owner of the log may call Close.
type MultiReader struct {
	Reader  // the current file, and the offset of the next record
	courses map[proto.GPID]*partitionCursor
	left    int // partitions with records left to read
	missed  []proto.GPID
}

// partitionCursor is the read position in one partition.
type partitionCursor struct {
	marks    []mark // index marks, starting with the last one before next
	next, to proto.Decree
	end      position // just after the last record that was read
}

// at returns the position of the index mark from which a scan reaches the next record.
func (c *partitionCursor) at() position {
	for len(c.marks) > 1 && c.marks[1].decree <= c.next {
		c.marks = c.marks[1:]
	}
	return c.marks[0].at
}

// ReadSeveral returns a reader of the wanted ranges, each cut off at its last durable decree. The
// segments that it needs are kept until it is closed.
func (l *Log) ReadSeveral(wanted []Wanted) *MultiReader {
	l.Owner.Assert("shard log")
	s := &MultiReader{courses: make(map[proto.GPID]*partitionCursor, len(wanted))}
	s.fs, s.dir, s.log = l.fs, l.dir, l
	var first, last uint64
	for _, w := range wanted {
		p := l.parts[w.GPID]
		if p == nil || p.index.find(w.First) < 0 {
			s.missed = append(s.missed, w.GPID)
			continue
		}
		to := min(w.Last, p.durable, p.index.last)
		if to < w.First {
			continue
		}
		marks := newReader(l.fs, l.dir, &p.index, w.GPID, w.First, to).marks
		// A mark after reached belongs to another segment, or to decrees that were replaced since.
		if r := p.index.reached; r.decree == w.First && marks[0].at.less(r.at) {
			marks[0] = r
		}
		if from := marks[0].at.seq; first == 0 || from < first {
			first = from
		}
		last = max(last, marks[len(marks)-1].at.seq)
		s.courses[w.GPID] = &partitionCursor{marks: marks, next: w.First, to: to}
	}
	s.left = len(s.courses)
	for _, seg := range l.segments {
		if seg.seq >= first && seg.seq <= last {
			seg.readers++
			s.holds = append(s.holds, seg)
		}
	}
	return s
}

// Next moves to the next record; false when there is none.
func (s *MultiReader) Next() bool {
	for s.left > 0 {
		if s.off == 0 {
			s.jump(position{})
			continue
		}
		here := position{s.seq, s.off}
		head, err := s.view(recordHeaderLen)
		if err != nil {
			s.jump(here)
			continue
		}
		h, ok := parseHeader(head, s.seq)
		if !ok {
			s.jump(here)
			continue
		}
		c := s.courses[h.rec.GPID]
		if h.typ != typeMutation || c == nil || h.rec.Decree != c.next || c.next > c.to || here.less(c.at()) {
			s.off += int64(h.size()) // of another partition, or replaced later
			continue
		}
		all, err := s.view(recordHeaderLen + h.length)
		if err != nil || !h.payloadOK(all[recordHeaderLen:]) {
			s.miss(h.rec.GPID)
			s.off += int64(h.size())
			continue
		}
		s.rec = h.record(all[recordHeaderLen:])
		s.off += int64(h.size())
		c.end = position{s.seq, s.off}
		if c.next++; c.next > c.to {
			s.left--
		}
		return true
	}
	return false
}

// jump continues at the next index mark after the end of a segment or after corruption. A partition
// has no corruption between two of its marks, so a partition whose next record was due before this
// point has lost it.
func (s *MultiReader) jump(here position) {
	for s.left > 0 {
		to := s.nearest(here)
		if s.left == 0 || s.open(to) == nil {
			return
		}
		here = to // the segment is unreadable
	}
}

// nearest returns the first mark after here that leads to a wanted record. Partitions whose mark is
// not after here count as missed.
func (s *MultiReader) nearest(here position) (to position) {
	for g, c := range s.courses {
		if c.next > c.to {
			continue
		}
		at := c.at()
		if !here.less(at) {
			s.miss(g)
		} else if to == (position{}) || at.less(to) {
			to = at
		}
	}
	return to
}

func (s *MultiReader) miss(g proto.GPID) {
	s.missed = append(s.missed, g)
	c := s.courses[g]
	c.next, c.end = c.to+1, position{}
	s.left--
}

// Close releases the segments, and saves the positions so that the next read can resume there.
func (s *MultiReader) Close() error {
	for g, c := range s.courses {
		if p := s.log.parts[g]; p != nil && c.end != (position{}) {
			p.index.reached = mark{c.next, c.end}
		}
	}
	return s.Reader.Close()
}

// Missed lists the partitions with a wanted record that is absent from the log or unreadable. The
// records that Next returned for them before that have no gaps.
func (s *MultiReader) Missed() []proto.GPID { return s.missed }

// First is the lowest decree that the log has of a partition, 0 for none.
func (l *Log) First(g proto.GPID) proto.Decree {
	if p := l.parts[g]; p != nil {
		return p.index.first()
	}
	return 0
}

// pinKept takes the pins of Options.Kept, before the first segment is freed.
func (l *Log) pinKept() {
	if l.o.Kept == nil {
		return
	}
	l.kept = map[proto.GPID]*Pin{}
	for g := range l.parts {
		if from := l.o.Kept(g); from > 0 {
			from = max(from, l.First(g))
			if pin, err := l.Pin("kept", g, from, l.o.TotalSize); err == nil {
				l.kept[g] = pin
			}
		}
	}
}

// TakeKept hands over the pin that Options.Kept requested for a partition, or nil, and limits it to
// maxBytes.
func (l *Log) TakeKept(g proto.GPID, maxBytes int64) *Pin {
	pin := l.kept[g]
	if pin != nil {
		delete(l.kept, g)
		pin.max = maxBytes
	}
	return pin
}
