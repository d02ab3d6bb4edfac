package keystore

import (
	"encoding/binary"
	"iter"

	"pegasus/engine"
)

// The records of a stream, below markStream:
//
//	sort key            value
//	e EPOCH ID          an entry: the number of its node, then its fields and values
//	n NUMBER            a full node (streamNode)
//	g NAME              a consumer group (Group)
//	m GROUP c NAME      a consumer of the group with that number (Consumer)
//	m GROUP p ID        a pending entry of that group (Pending)
//
// Scans start at the first live entry, which the head names, so trimmed entries cost nothing even
// while the store still has their tombstones. Entries sort first, so that head.trimmed covers
// nothing else.
const (
	streamMarkEntry    = "e"
	streamMarkNode     = "n"
	streamMarkGroup    = "g"
	streamMarkMembers  = "m"
	streamMarkConsumer = "c"
	streamMarkPending  = "p"
)

// Stream is a key of that type with its decoded head.
type Stream struct {
	k *Key

	Length     int64
	Added      int64 // entries ever added
	GroupCount int64
	// First is the ID of the first entry, and Last the highest ID that was assigned.
	First, Last, MaxDeleted StreamID

	// firstNode is the node of the first entry. New entries go into the node tailNumber, which is
	// kept here until it is full.
	firstNode, tailNumber int64
	tail                  streamNode
	// epoch changes when IDs may be used again, because trimmed entries may still be stored.
	epoch int64
	// nextGroup numbers the groups, so that a new group never sees records of a destroyed one.
	nextGroup int64
}

func (s *Stream) code(c *streamCodec) {
	c.ints(&s.Added, &s.GroupCount, &s.firstNode, &s.tailNumber, &s.epoch, &s.nextGroup)
	c.ids(&s.First, &s.Last, &s.MaxDeleted)
	s.tail.code(c)
}

// streamNode counts a run of consecutive entries, so that trimming need not read them. Approximate
// trimming removes only whole nodes, as in Redis.
type streamNode struct {
	live          int64
	added, filled int64 // entries and bytes, including deleted ones
	last          StreamID
}

// A node is full at either size.
const (
	NodeEntries = 100
	nodeBytes   = 1 << 20
)

func (n *streamNode) code(c *streamCodec) {
	c.ints(&n.live, &n.added, &n.filled)
	c.ids(&n.last)
}

// Entry is an entry of a stream.
type Entry struct {
	ID     StreamID
	node   int64
	fields []byte // encoded; nil if the entry was deleted
}

// Deleted reports whether only the ID of the entry is left.
func (e Entry) Deleted() bool { return e.fields == nil }

// Size returns the stored size of the fields, in bytes.
func (e Entry) Size() int { return len(e.fields) }

// Fields returns the names and values in turn.
func (e Entry) Fields() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var field []byte
		for in := readingCodec(e.fields); len(in.b) > 0; {
			in.bytes(&field)
			if !yield(field) {
				return
			}
		}
	}
}

func decodeStreamEntry(id StreamID, value []byte) Entry {
	e, c := Entry{ID: id}, readingCodec(value)
	c.ints(&e.node)
	e.fields = c.b
	return e
}

// Stream returns k as a stream, which does not exist if k has another type.
func (k *Key) Stream() *Stream {
	s := &Stream{k: k}
	if s.Exists() {
		s.Length = k.count
		s.code(readingCodec(k.meta))
	}
	return s
}

// Nodes returns an upper bound of the number of nodes that have entries.
func (s *Stream) Nodes() int64 { return min(s.tailNumber-s.firstNode+1, s.Length) }

// Exists reports whether the stream exists.
func (s *Stream) Exists() bool { return s.k.kind == KindStream }

// create makes an absent key an empty stream.
func (s *Stream) create() { s.k.Become(KindStream) }

// Save writes the head, which also makes the key count as changed for WATCH, notifications and
// blocked readers. As in Redis, deliveries and acknowledgements do not count.
func (s *Stream) Save() {
	s.k.meta, s.k.count = encodeStreamRecord(s.code), s.Length
	s.k.Save()
}

func (s *Stream) raw(parts ...[]byte) []byte {
	return s.k.raw(append([][]byte{[]byte(markStream)}, parts...)...)
}

func (s *Stream) put(raw, value []byte) { s.k.w.put(raw, value, s.k.expire) }

// scan visits a range of records. It reads no further ahead than expected records, if that is a
// small number, because tombstones may follow them.
func (s *Stream) scan(lower, upper []byte, reverse bool, expected int64, visit func([]byte, engine.Value) bool) {
	if expected > NodeEntries {
		expected = 0
	}
	s.k.w.eachOf(part{lower: lower, upper: upper, reverse: reverse, expect: int(expected)}, visit)
}

func sortableNumber(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }

func (s *Stream) entryKey(id StreamID) []byte {
	return s.raw([]byte(streamMarkEntry), binary.BigEndian.AppendUint32(nil, uint32(s.epoch)), id.sortable())
}

func (s *Stream) nodeKey(number int64) []byte {
	return s.raw([]byte(streamMarkNode), sortableNumber(number))
}

func nodeNumberOf(raw []byte) int64 { return int64(binary.BigEndian.Uint64(raw[len(raw)-8:])) }

// eachWithPrefix visits the records whose raw keys start with prefix, and passes the rest of the
// key.
func (s *Stream) eachWithPrefix(prefix []byte, visit func(name, value []byte)) {
	s.k.w.each(prefix, engine.AppendNext(nil, prefix), false, func(raw []byte, v engine.Value) bool {
		visit(raw[len(prefix):], v.User)
		return true
	})
}

// Entry looks up an entry.
func (s *Stream) Entry(id StreamID) (e Entry, exist bool) {
	if s.Length > 0 && !id.Less(s.First) && !s.Last.Less(id) {
		if v, exist := s.k.w.get(s.entryKey(id)); exist {
			return decodeStreamEntry(id, v.User), true
		}
	}
	return Entry{ID: id}, false
}

// EachEntry visits the entries between two IDs, inclusive. expected is the number of entries that
// the caller is likely to need, or 0.
func (s *Stream) EachEntry(from, to StreamID, reverse bool, expected int64, visit func(Entry) bool) {
	if from.Less(s.First) {
		from = s.First
	}
	if s.Last.Less(to) {
		to = s.Last
	}
	if s.Length == 0 || to.Less(from) {
		return
	}
	s.scan(s.entryKey(from), successor(s.entryKey(to)), reverse, expected, func(raw []byte, v engine.Value) bool {
		return visit(decodeStreamEntry(streamIDOf(raw), v.User))
	})
}

// Entries returns up to count entries between two IDs, or all of them if count is 0.
func (s *Stream) Entries(from, to StreamID, reverse bool, count int64) (all []Entry) {
	s.EachEntry(from, to, reverse, count, func(e Entry) bool {
		all = append(all, e)
		return int64(len(all)) != count
	})
	return all
}

// Top returns the ID of the last entry, or zero if the stream is empty.
func (s *Stream) Top() StreamID {
	for _, e := range s.Entries(s.First, s.Last, true, 1) {
		return e.ID
	}
	return StreamID{}
}

// Add appends an entry whose ID is above s.Last.
func (s *Stream) Add(id StreamID, fields [][]byte) {
	s.create()
	if s.tail.added >= NodeEntries || s.tail.filled >= nodeBytes {
		s.put(s.nodeKey(s.tailNumber), encodeStreamRecord(s.tail.code))
		s.tailNumber, s.tail = s.tailNumber+1, streamNode{}
	}
	size := binary.MaxVarintLen64
	for _, f := range fields {
		size += binary.MaxVarintLen32 + len(f)
	}
	value := streamCodec{b: make([]byte, 0, size)}
	value.ints(&s.tailNumber)
	for i := range fields {
		value.bytes(&fields[i])
	}
	s.put(s.entryKey(id), value.b)
	s.tail = streamNode{live: s.tail.live + 1, added: s.tail.added + 1, filled: s.tail.filled + int64(len(value.b)), last: id}
	if s.Length == 0 {
		s.First, s.firstNode = id, s.tailNumber
	}
	s.Length, s.Added, s.Last = s.Length+1, s.Added+1, id
}

func (s *Stream) node(number int64) (n streamNode) {
	if number == s.tailNumber {
		return s.tail
	}
	v, _ := s.k.w.get(s.nodeKey(number))
	n.code(readingCodec(v.User))
	return n
}

// remove deletes an entry. The caller calls findFirst if that was the first one.
func (s *Stream) remove(e Entry) {
	s.k.w.remove(s.entryKey(e.ID))
	s.Length--
	n := s.node(e.node)
	n.live--
	s.setNode(e.node, n)
}

func (s *Stream) setNode(number int64, n streamNode) {
	switch {
	case number == s.tailNumber && n.live > 0:
		s.tail = n
	case number == s.tailNumber:
		s.tail = streamNode{}
	case n.live > 0:
		s.put(s.nodeKey(number), encodeStreamRecord(n.code))
	default:
		s.k.w.remove(s.nodeKey(number))
	}
}

// SetLast sets the highest ID that was assigned, which must not be below that of an entry.
func (s *Stream) SetLast(id StreamID) {
	if id.Less(s.Last) {
		s.lowerLast()
	}
	s.Last = id
}

// lowerLast prepares for new entries with IDs that removed entries had.
func (s *Stream) lowerLast() {
	if s.Length == 0 {
		s.epoch++
	}
	for _, e := range s.Entries(s.First, s.Last, true, 1) {
		n := s.node(e.node)
		n.last = e.ID
		s.setNode(e.node, n)
	}
}

// findFirst sets the first entry, which is known not to be before from.
func (s *Stream) findFirst(from StreamID) {
	found := s.Entries(from, s.Last, false, 1)
	s.First, s.firstNode = StreamID{}, s.tailNumber
	for _, e := range found {
		s.First, s.firstNode = e.ID, e.node
	}
}
