package rdb

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"

	"pegasus/engine/redis/keystore"
)

// nodeBytes is the default of stream-node-max-bytes.
const nodeBytes = 4096

// streamEncoder is the part of an Encoder for streams.
type streamEncoder struct {
	nodes, length uint64
	first         keystore.StreamID
	counters      keystore.CountersPart

	// The open node.
	base    keystore.StreamID
	names   [][]byte
	entries int64
	pack    listpackBuilder

	groups     []*groupEncoder
	byName     map[string]*groupEncoder
	groupBytes int64
	// inactive is set if a consumer was seen at another time than that of its last delivery.
	inactive bool
}

type groupEncoder struct {
	keystore.GroupPart
	pendingCount uint64
	pending      []byte // encoded
	consumers    []*consumerEncoder
	byName       map[string]*consumerEncoder
}

type consumerEncoder struct {
	name         []byte
	seen, active int64
	pending      []byte // raw IDs
}

// add appends the node that a part completes, if any, to b.
func (s *streamEncoder) add(b []byte, part keystore.StreamPart) []byte {
	const overhead = 2*rawIDSize + 16 // about the size of a part's numbers
	switch p := part.(type) {
	case keystore.EntryPart:
		if s.entries == keystore.NodeEntries || len(s.pack.b)+p.Size() > nodeBytes {
			b = s.appendNode(b)
		}
		s.addEntry(p)
		return b
	case keystore.CountersPart:
		s.counters = p
	case keystore.GroupPart:
		g := s.group(p.Name)
		g.Last, g.Read = p.Last, p.Read
	case keystore.ConsumerPart:
		c := s.group(p.Group).consumer(p.Name)
		c.seen, c.active, s.inactive = p.Seen, p.Active, s.inactive || p.Active != p.Seen
	case keystore.PendingPart:
		g := s.group(p.Group)
		g.pending = appendLength(appendInt64(appendRawID(g.pending, p.ID), p.Delivered), uint64(p.Deliveries))
		g.pendingCount++
		c := g.consumer(p.Consumer)
		c.pending = appendRawID(c.pending, p.ID)
	}
	s.groupBytes += overhead
	return b
}

func (s *streamEncoder) group(name []byte) *groupEncoder {
	g := s.byName[string(name)]
	if g == nil {
		if s.byName == nil {
			s.byName = map[string]*groupEncoder{}
		}
		g = &groupEncoder{GroupPart: keystore.GroupPart{Name: bytes.Clone(name)}, byName: map[string]*consumerEncoder{}}
		s.byName[string(name)], s.groups = g, append(s.groups, g)
	}
	return g
}

func (g *groupEncoder) consumer(name []byte) *consumerEncoder {
	c := g.byName[string(name)]
	if c == nil {
		c = &consumerEncoder{name: bytes.Clone(name)}
		g.byName[string(name)], g.consumers = c, append(g.consumers, c)
	}
	return c
}

// addEntry adds an entry to the open node, whose format reader.streamNode describes.
func (s *streamEncoder) addEntry(e keystore.EntryPart) {
	if s.length++; s.length == 1 {
		s.first = e.ID
	}
	if s.entries++; s.entries == 1 {
		s.base, s.names = e.ID, s.names[:0]
		for i := 0; i < len(e.Fields); i += 2 {
			s.names = append(s.names, bytes.Clone(e.Fields[i]))
		}
	}
	shares := len(e.Fields) == 2*len(s.names)
	for i, name := range s.names {
		shares = shares && bytes.Equal(name, e.Fields[2*i])
	}
	p, before := &s.pack, s.pack.count
	ms, seq := int64(e.ID.MS-s.base.MS), int64(e.ID.Seq-s.base.Seq)
	if shares {
		p.integers(entrySharesNames, ms, seq)
	} else {
		p.integers(0, ms, seq, int64(len(e.Fields)/2))
	}
	for i, field := range e.Fields {
		if !shares || i%2 == 1 {
			p.text(field)
		}
	}
	p.integers(int64(p.count - before))
}

// appendNode appends the open node, if there is one, and closes it.
func (s *streamEncoder) appendNode(b []byte) []byte {
	if s.entries == 0 {
		return b
	}
	head := listpackBuilder{padded: s.pack.padded}
	head.integers(s.entries, 0, int64(len(s.names)))
	for _, name := range s.names {
		head.text(name)
	}
	head.integers(0)
	size := listpackHeader + len(head.b) + len(s.pack.b) + 1
	b = appendLength(appendRawID(appendLength(b, rawIDSize), s.base), uint64(size))
	b = binary.LittleEndian.AppendUint32(b, uint32(size))
	b = binary.LittleEndian.AppendUint16(b, uint16(min(head.count+s.pack.count, math.MaxUint16)))
	b = append(append(append(b, head.b...), s.pack.b...), packedEnd)
	s.nodes, s.entries = s.nodes+1, 0
	s.pack.b, s.pack.count, s.pack.disputed = s.pack.b[:0], 0, s.pack.disputed || head.disputed
	return b
}

// finish chooses the format, and encodes the data that follows the nodes.
func (s *streamEncoder) finish(v *Value, newest Version) {
	n, exact := s.counters, Redis70
	if s.inactive {
		exact = Redis72
	} else if s.length > 0 && n.Added == int64(s.length) && n.MaxDeleted.IsZero() && len(s.groups) == 0 {
		exact = Redis50 // later releases derive the counters
	}
	v.Version = max(min(exact, newest), Redis50)
	v.of = map[Version]byte{Redis50: typeStream1, Redis70: typeStream2, Redis72: typeStream3}[v.Version]
	v.Reduced = v.Version < exact
	if s.pack.disputed && newest >= Newest {
		v.Version = Newest // an older server would crash on reading the entry, so it must refuse
	}

	b := appendID(appendLength(nil, s.length), n.Last)
	if v.of >= typeStream2 {
		b = appendLength(appendID(appendID(b, s.first), n.MaxDeleted), uint64(n.Added))
	}
	b = appendLength(b, uint64(len(s.groups)))
	for _, g := range s.groups {
		b = g.appendTo(b, v.of)
	}
	v.tail = b
}

func (g *groupEncoder) appendTo(b []byte, of byte) []byte {
	b = appendID(appendText(b, g.Name), g.Last)
	if of >= typeStream2 {
		b = appendLength(b, uint64(g.Read))
	}
	b = append(appendLength(b, g.pendingCount), g.pending...)
	b = appendLength(b, uint64(len(g.consumers)))
	for _, c := range g.consumers {
		b = appendInt64(appendText(b, c.name), c.seen)
		if of >= typeStream3 {
			b = appendInt64(b, c.active)
		}
		b = append(appendLength(b, uint64(len(c.pending)/rawIDSize)), c.pending...)
	}
	return b
}

func appendID(b []byte, id keystore.StreamID) []byte {
	return appendLength(appendLength(b, id.MS), id.Seq)
}

func appendRawID(b []byte, id keystore.StreamID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.MS), id.Seq)
}

// listpackBuilder collects the elements of a listpack.
type listpackBuilder struct {
	b     []byte
	count int
	// Releases disagree on the back-lengths of a few sizes, see backLength. padded selects the
	// older form, and disputed is set once an element has such a size.
	padded, disputed bool
}

func (p *listpackBuilder) integers(all ...int64) {
	for _, n := range all {
		start := len(p.b)
		switch {
		case n >= 0 && n < 1<<7:
			p.b = append(p.b, byte(n))
		case n >= -1<<12 && n < 1<<12:
			p.b = append(p.b, 0xc0|byte(n>>8)&0x1f, byte(n))
		case n == int64(int32(n)):
			p.b = binary.LittleEndian.AppendUint32(append(p.b, 0xf3), uint32(n))
		default:
			p.b = appendInt64(append(p.b, 0xf4), n)
		}
		p.endElement(start)
	}
}

func (p *listpackBuilder) text(text []byte) {
	start := len(p.b)
	switch n := len(text); {
	case n < 1<<6:
		p.b = append(p.b, 0x80|byte(n))
	case n < 1<<12:
		p.b = append(p.b, 0xe0|byte(n>>8), byte(n))
	default:
		p.b = binary.LittleEndian.AppendUint32(append(p.b, 0xf0), uint32(n))
	}
	p.b = append(p.b, text...)
	p.endElement(start)
}

// endElement appends the size of the element that begins at start; see backLength.
func (p *listpackBuilder) endElement(start int) {
	size := len(p.b) - start
	n := (bits.Len(uint(size)) + 6) / 7
	if n > 1 && size == 1<<(7*n)-1 {
		p.disputed = true
		if p.padded {
			n++
		}
	}
	for i := range n {
		p.b = append(p.b, byte(size>>(7*(n-1-i))&0x7f|min(i, 1)<<7))
	}
	p.count++
}
