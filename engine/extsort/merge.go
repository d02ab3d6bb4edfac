package extsort

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"io"
)

// Iterator iterates over the records of one partition in key order.
type Iterator struct {
	heads heads

	Key, Value []byte // valid until the next call of Next
	Replaced   int64  // records that a later one with the same key has replaced
}

// head is the next record of a run. Its value is read only when it is consumed.
type head struct {
	in     *bufio.Reader
	order  int
	source uint32
	key    []byte
	value  int // bytes
}

// Merge starts merging a partition, with its share of the memory of as many merges as
// Finish allows.
func (s *Sorter) Merge(part, concurrency int) (*Iterator, error) {
	m := &Iterator{}
	size := min(max(s.opts.Memory/(len(s.runs)*concurrency), minReadBuffer), maxReadBuffer)
	for _, r := range s.runs {
		m.Replaced += r.replaced[uint32(part)]
		begin, end := r.begins[part], r.begins[part+1]
		if begin == end {
			continue
		}
		h := &head{order: r.order, in: bufio.NewReaderSize(io.NewSectionReader(s.sorted, begin, end-begin), min(size, int(end-begin)))}
		if _, err := h.next(); err != nil {
			return nil, err
		}
		m.heads = append(m.heads, h)
	}
	heap.Init(&m.heads)
	return m, nil
}

// Next moves to the next record; false at the end.
func (m *Iterator) Next() (bool, error) {
	if len(m.heads) == 0 {
		return false, nil
	}
	h := m.heads[0]
	m.Key = append(m.Key[:0], h.key...)
	if cap(m.Value) < h.value {
		m.Value = make([]byte, h.value)
	}
	m.Value = m.Value[:h.value]
	if _, err := io.ReadFull(h.in, m.Value); err != nil {
		return false, err
	}
	if err := m.advance(); err != nil {
		return false, err
	}
	for len(m.heads) > 0 && bytes.Equal(m.heads[0].key, m.Key) {
		m.Replaced++
		if _, err := m.heads[0].in.Discard(m.heads[0].value); err != nil {
			return false, err
		}
		if err := m.advance(); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (m *Iterator) advance() error {
	more, err := m.heads[0].next()
	if more {
		heap.Fix(&m.heads, 0)
	} else {
		heap.Pop(&m.heads)
	}
	return err
}

func (h *head) next() (bool, error) {
	var b [storedHeader]byte
	if _, err := io.ReadFull(h.in, b[:]); errors.Is(err, io.EOF) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	h.source, h.value = binary.LittleEndian.Uint32(b[:]), int(binary.LittleEndian.Uint32(b[8:]))
	n := int(binary.LittleEndian.Uint32(b[4:]))
	if cap(h.key) < n {
		h.key = make([]byte, n)
	}
	h.key = h.key[:n]
	_, err := io.ReadFull(h.in, h.key)
	return err == nil, err
}

// heads is a heap ordered by key. Among equal keys the winning record comes first.
type heads []*head

func (h heads) Len() int { return len(h) }
func (h heads) Less(i, j int) bool {
	a, b := h[i], h[j]
	return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(b.source, a.source), b.order-a.order) < 0
}
func (h heads) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *heads) Push(x any)   { *h = append(*h, x.(*head)) }
func (h *heads) Pop() any {
	last := (*h)[len(*h)-1]
	(*h)[len(*h)-1] = nil
	*h = (*h)[:len(*h)-1]
	return last
}
