package keystore

import (
	"math"
	"math/bits"
)

// pieceEnd ends an encoded piece. The codec reads missing fields as zero, so it reveals truncation.
const pieceEnd = 0x6b

// The types of the parts of a stream in an encoded piece.
const (
	wireEntry int64 = iota
	wireCounters
	wireGroup
	wireConsumer
	wirePending
)

// AppendTo appends the encoding of a piece, without its Key, for the command KeyWrite.
func (p *Piece) AppendTo(dst []byte) []byte {
	c := streamCodec{b: dst}
	own := *p // the codec stores into the fields
	own.codeHeader(&c)
	count := uint64(len(p.Items))
	c.uint(&count)
	for _, i := range p.Items {
		i.code(&c, p.Kind)
	}
	return append(c.b, pieceEnd)
}

// DecodePiece is the inverse of AppendTo. The piece refers to its arguments.
func DecodePiece(key, data []byte) (Piece, error) {
	p, c := Piece{Key: key}, readingCodec(data)
	p.codeHeader(c)
	var count uint64
	for c.uint(&count); count > 0 && len(c.b) > 0; count-- {
		var i Item
		i.code(c, p.Kind)
		p.Items = append(p.Items, i)
	}
	if len(c.b) != 1 || c.b[0] != pieceEnd || !p.isValid() {
		return Piece{}, ErrBadPiece
	}
	return p, nil
}

func (p *Piece) codeHeader(c *streamCodec) {
	kind := uint64(p.Kind)
	c.uint(&kind)
	p.Kind = Kind(min(kind, uint64(KindForeign)))
	c.uint(&p.ID)
	c.ints(&p.Number, &p.Expires, &p.Origin)
	for _, flag := range [...]*bool{&p.First, &p.Last, &p.Keep, &p.Extended} {
		var n uint64
		if *flag {
			n = 1
		}
		c.uint(&n)
		*flag = n != 0
	}
}

func (i *Item) code(c *streamCodec, kind Kind) {
	switch kind {
	case KindStream:
		i.Stream = codeStreamPart(c, i.Stream)
		return
	case KindString:
		c.ints(&i.Gap)
	case KindHash:
		c.bytes(&i.Name)
		c.ints(&i.Expires)
	case KindSorted:
		reversed := bits.ReverseBytes64(math.Float64bits(i.Score)) // round numbers become short
		c.uint(&reversed)
		i.Score = math.Float64frombits(bits.ReverseBytes64(reversed))
	}
	c.bytes(&i.Value)
}

// codeStreamPart writes a part, or reads it. It returns nil for an unknown type.
func codeStreamPart(c *streamCodec, part StreamPart) StreamPart {
	var wire int64
	switch part.(type) {
	case CountersPart:
		wire = wireCounters
	case GroupPart:
		wire = wireGroup
	case ConsumerPart:
		wire = wireConsumer
	case PendingPart:
		wire = wirePending
	}
	c.ints(&wire)
	switch wire {
	case wireEntry:
		p, _ := part.(EntryPart)
		count := uint64(len(p.Fields))
		c.ids(&p.ID)
		c.uint(&count)
		if !c.reading {
			for _, field := range p.Fields {
				c.bytes(&field)
			}
			return p
		}
		p.Fields = make([][]byte, min(count, uint64(len(c.b))))
		for i := range p.Fields {
			c.bytes(&p.Fields[i])
		}
		return p
	case wireCounters:
		p, _ := part.(CountersPart)
		c.ids(&p.Last, &p.MaxDeleted)
		c.ints(&p.Added)
		return p
	case wireGroup:
		p, _ := part.(GroupPart)
		c.bytes(&p.Name)
		c.ids(&p.Last)
		c.ints(&p.Read)
		return p
	case wireConsumer:
		p, _ := part.(ConsumerPart)
		c.bytes(&p.Group)
		c.bytes(&p.Name)
		c.ints(&p.Seen, &p.Active)
		return p
	case wirePending:
		p, _ := part.(PendingPart)
		c.bytes(&p.Group)
		c.bytes(&p.Consumer)
		c.ids(&p.ID)
		c.ints(&p.Delivered, &p.Deliveries)
		return p
	}
	return nil
}
