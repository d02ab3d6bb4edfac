package engine

import "encoding/binary"

// Copy appends, unchanged, the records of a batch whose keys keep accepts. After an error, which
// comes from the BatchReader, the builder holds some of them.
func (b *BatchBuilder) Copy(batch []byte, keep func(key []byte) bool) error {
	r := ReadBatch(batch)
	for r.Next() {
		rec := r.Record()
		switch {
		case !keep(rec.Key):
		case rec.Delete:
			b.Delete(rec.Key)
		default:
			b.begin(tagPut, rec.Key)
			b.buf = binary.AppendUvarint(b.buf, uint64(len(rec.Value)))
			b.buf = append(b.buf, rec.Value...)
		}
	}
	return r.Err()
}

// Span is the place of a record in a batch.
type Span struct{ Off, End int32 }

// CopyWithout replaces the content of b with the records of a batch without receipts, except for
// those at some places, which must ascend.
func (b *BatchBuilder) CopyWithout(batch *BatchBuilder, omitted []Span) {
	b.buf, b.redis = b.buf[:0], batch.redis
	from := int32(0)
	for _, s := range omitted {
		b.buf, from = append(b.buf, batch.buf[from:s.Off]...), s.End
	}
	b.buf = append(b.buf, batch.buf[from:]...)
	binary.LittleEndian.PutUint32(b.buf, batch.Count()-uint32(len(omitted)))
}

// Rest returns the number of bytes after the current record.
func (r *BatchReader) Rest() int { return len(r.rest) }
