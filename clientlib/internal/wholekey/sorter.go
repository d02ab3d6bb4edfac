package wholekey

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"io"
	"slices"

	"pegasus/clientlib"
	"pegasus/engine"
)

// Sorter puts any number of records in the order that an Assembler needs. Beyond runBytes it needs
// as much space in $TMPDIR as the records have. The zero value is ready for use.
type Sorter struct {
	// Duplicates counts the records that Each has left out, because a later one had the same keys.
	Duplicates int64

	buffer block
	file   tempFile
	ends   []int64 // of the sorted runs in the file
}

const (
	runBytes = 16 << 20
	// mergeBytes is shared by the read buffers of all runs.
	mergeBytes = 4 << 20
)

// Add copies a record.
func (s *Sorter) Add(r *clientlib.Record) error {
	if len(r.HashKey) > engine.MaxHashKeyLen {
		return TooLong
	}
	b := &s.buffer
	b.offsets = append(b.offsets, len(b.data))
	if b.data = appendEntry(b.data, r); len(b.data) < runBytes {
		return nil
	}
	return s.writeRun()
}

// sorted calls f with the buffered entries in order, and with only the last of equal ones.
func (s *Sorter) sorted(f func(entry) error) error {
	b := &s.buffer
	slices.SortFunc(b.offsets, func(x, y int) int {
		return cmp.Or(bytes.Compare(entry(b.data[x:]).key(), entry(b.data[y:]).key()), y-x)
	})
	for i := range b.offsets {
		if e := b.at(i); i > 0 && bytes.Equal(e.key(), b.at(i-1).key()) {
			s.Duplicates++
		} else if err := f(e[:e.size()]); err != nil {
			return err
		}
	}
	b.data, b.offsets = b.data[:0], b.offsets[:0]
	return nil
}

func (s *Sorter) writeRun() error {
	out := bufio.NewWriterSize(&s.file, 256<<10)
	err := s.sorted(func(e entry) error {
		_, err := out.Write(e)
		return err
	})
	err = cmp.Or(err, out.Flush())
	s.ends = append(s.ends, s.file.size)
	return err
}

// Each calls f with the records in the order of a partition. They belong to f. It may be called
// once, after the last Add.
func (s *Sorter) Each(f func(*clientlib.Record) error) error {
	if len(s.ends) == 0 {
		return s.sorted(func(e entry) error { return f(e.record()) })
	}
	if err := s.writeRun(); err != nil {
		return err
	}
	s.buffer = block{}
	var all runs
	start := int64(0)
	for i, end := range s.ends {
		in := io.NewSectionReader(s.file.file, start, end-start)
		r := &run{number: i, in: bufio.NewReaderSize(in, max(mergeBytes/len(s.ends), 4<<10))}
		if err := r.advance(); err == nil {
			heap.Push(&all, r)
		} else if err != io.EOF {
			return err
		}
		start = end
	}
	for previous := []byte(nil); len(all) > 0; {
		r := all[0]
		if bytes.Equal(r.entry.key(), previous) {
			s.Duplicates++
		} else if err := f(r.entry.record()); err != nil {
			return err
		}
		previous = append(previous[:0], r.entry.key()...)
		switch err := r.advance(); err {
		case nil:
			heap.Fix(&all, 0)
		case io.EOF:
			heap.Pop(&all)
		default:
			return err
		}
	}
	return nil
}

// Close removes the temporary file.
func (s *Sorter) Close() { s.file.close() }

// run reads a sorted part of the file.
type run struct {
	number int
	in     *bufio.Reader
	entry  entry
}

func (r *run) advance() error {
	header, err := r.in.Peek(entryHeader)
	if err != nil {
		return err
	}
	size := entry(header).size()
	r.entry = slices.Grow(r.entry[:0], size)[:size]
	_, err = io.ReadFull(r.in, r.entry)
	return err
}

// runs is a heap by the current keys. Of equal keys, that of the latest run comes first.
type runs []*run

func (h runs) Len() int      { return len(h) }
func (h runs) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *runs) Push(r any)   { *h = append(*h, r.(*run)) }

func (h runs) Less(i, j int) bool {
	return cmp.Or(bytes.Compare(h[i].entry.key(), h[j].entry.key()), h[j].number-h[i].number) < 0
}

func (h *runs) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
