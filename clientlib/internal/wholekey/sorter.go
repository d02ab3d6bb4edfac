package wholekey

import (
	"encoding/binary"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/engine/extsort"
)

// Sorter puts any number of records in the order that an Assembler needs. Beyond runBytes it needs
// as much space in $TMPDIR as the records have. The zero value is ready for use.
type Sorter struct {
	// Duplicates counts the records that Each has left out, because a later one had the same keys.
	Duplicates int64

	sorter *extsort.Sorter // nil until the first Add
	key    []byte
}

const runBytes = 16 << 20

// Add copies a record.
func (s *Sorter) Add(r *clientlib.Record) error {
	if len(r.HashKey) > engine.MaxHashKeyLen {
		return TooLong
	}
	if s.sorter == nil {
		s.sorter = extsort.New(extsort.Options{Memory: runBytes, Partitions: 1})
	}
	var header [4]byte // of the layout engine.DataV0
	binary.BigEndian.PutUint32(header[:], storedExpiry(r.Expires))
	s.key = engine.AppendKey(s.key[:0], r.HashKey, r.SortKey)
	return tempFileError(s.sorter.Add(0, 0, s.key, header[:], r.Value))
}

// Each calls f with the records in the order of a partition. They belong to f. It may be called
// once, after the last Add.
func (s *Sorter) Each(f func(*clientlib.Record) error) error {
	if s.sorter == nil {
		return nil
	}
	concurrency, err := s.sorter.Finish()
	if err != nil {
		return tempFileError(err)
	}
	it, err := s.sorter.Merge(0, concurrency)
	if err != nil {
		return err
	}
	for {
		more, err := it.Next()
		s.Duplicates = it.Replaced
		if !more {
			return err
		}
		if err := f(copyRecord(it.Key, it.Value)); err != nil {
			return err
		}
	}
}

// Close removes the temporary file.
func (s *Sorter) Close() {
	if s.sorter != nil {
		_ = s.sorter.Close() // its content is no longer needed
		s.sorter = nil
	}
}
