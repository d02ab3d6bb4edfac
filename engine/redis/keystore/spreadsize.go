package keystore

// exactAbove is the size up to which records count as in the single layout, which saves time.
const exactAbove = 256 << 10

// spreadGrowth returns by how many bytes a raw key of the single layout is longer in the spread
// layout. That is negative without a hash tag, because the key's name then needs no prefix.
func spreadGrowth(raw []byte) int {
	name := KeyOf(raw)
	if tag := HashKey(name); len(tag) < len(name) {
		return len(tag) - len(singleKey)
	}
	return -len(singleKey) - len(markTagged) - 2
}

// meterRead counts records of one key, each with two lengths as when it is sent to another server.
func (s *Stored) meterRead(raw []byte, records, bytes int) {
	s.meteredBytes += bytes + 2*records
	if s.meteredBytes > exactAbove {
		s.meteredBytes += records * spreadGrowth(raw)
	}
}

// SpreadSizes returns the bytes that a Metered evaluation in the single layout would read and write
// in the spread layout. A record that is read again counts again.
func (w *Tx) SpreadSizes(withStrings bool) (read, written int) {
	read, written = w.meteredBytes, w.Size()
	if withStrings {
		read += w.meteredValues
	}
	for i := 0; w.Size() > exactAbove && i < len(w.writes); i++ {
		written += spreadGrowth(w.writes[i].key)
	}
	return read, written
}
