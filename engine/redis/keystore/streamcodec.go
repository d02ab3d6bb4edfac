package keystore

import "encoding/binary"

// streamCodec writes or reads the values of a stream's records, which are sequences of varints.
// One method of each record type lists its fields for both directions. Fields that a value lacks
// are read as zero, so that later versions can append fields.
type streamCodec struct {
	b       []byte
	reading bool
}

func readingCodec(value []byte) *streamCodec { return &streamCodec{b: value, reading: true} }

func (c *streamCodec) uint(v *uint64) {
	if !c.reading {
		c.b = binary.AppendUvarint(c.b, *v)
		return
	}
	n := 0
	if *v, n = binary.Uvarint(c.b); n <= 0 {
		n = len(c.b)
	}
	c.b = c.b[n:]
}

// ints stores each number plus one, since -1 is the only negative number in use.
func (c *streamCodec) ints(all ...*int64) {
	for _, v := range all {
		u := uint64(*v + 1)
		if c.reading && len(c.b) == 0 {
			*v = 0
			continue
		}
		c.uint(&u)
		*v = int64(u) - 1
	}
}

func (c *streamCodec) ids(all ...*StreamID) {
	for _, id := range all {
		c.uint(&id.MS)
		c.uint(&id.Seq)
	}
}

func (c *streamCodec) bytes(v *[]byte) {
	n := uint64(len(*v))
	c.uint(&n)
	if !c.reading {
		c.b = append(c.b, *v...)
		return
	}
	n = min(n, uint64(len(c.b)))
	*v, c.b = c.b[:n], c.b[n:]
}

// encodeStreamRecord returns the value that a record's code method writes.
func encodeStreamRecord(code func(*streamCodec)) []byte {
	c := streamCodec{b: make([]byte, 0, 64)}
	code(&c)
	return c.b
}
