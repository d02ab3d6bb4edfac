package bulkfiles

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"sync"
)

// sorter takes records in any order and returns them by partition and key, each key once. It spills
// to one unlinked file, which disappears with the process.
//
// Records are collected in a chunk. A full chunk is sorted and written as a run while the next one
// fills.
type sorter struct {
	memory, parallel, partitions int

	scratch *os.File
	end     int64 // of the runs
	runs    []*run
	chunk   *chunk
	free    chan *chunk
	sorting sync.WaitGroup
	mu      sync.Mutex
	err     error // the first error of writing a run
}

const (
	// Chunks and runs store a record as u32 source, u32 length of the key, u32 length of the value,
	// key and value, little endian.
	storedHeader = 12
	// leastRead is the smallest read buffer of a run during the merge.
	leastRead = 4 << 10
	mostRead  = 1 << 20
	entrySize = 16
)

// run is a sorted batch of records: its position in the input, and the offsets of its partitions.
type run struct {
	order  int
	begins []int64 // one more than there are partitions
	// replaced counts, by partition, the records that a later one of the same run has replaced.
	replaced map[uint32]int64
}

// entry is a record of a chunk.
type entry struct {
	prefix uint64 // the key bytes after the common prefix
	part   uint32
	at     uint32
}

type chunk struct {
	limit   int
	arena   []byte
	entries []entry
	common  []byte // the common prefix of all keys
}

func newSorter(temp string, memory, parallel, partitions int) (*sorter, error) {
	f, err := os.CreateTemp(temp, ".pegasus-*")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	s := &sorter{memory: memory, parallel: parallel, partitions: partitions, scratch: f, free: make(chan *chunk, parallel+1)}
	for range parallel + 1 {
		s.free <- &chunk{limit: min(memory/(parallel+1), math.MaxInt32)}
	}
	s.chunk = <-s.free
	return s, nil
}

// add copies a record, whose stored value is header followed by value.
func (s *sorter) add(source, part uint32, key, header, value []byte) error {
	size := storedHeader + len(key) + len(header) + len(value)
	if c := s.chunk; len(c.entries) > 0 && len(c.arena)+size+(len(c.entries)+1)*entrySize > c.limit {
		if err := s.spill(); err != nil {
			return err
		}
	}
	c := s.chunk
	if c.arena == nil { // untouched pages take no memory
		c.arena = make([]byte, 0, max(c.limit, size))
		c.entries = make([]entry, 0, c.limit/(storedHeader+entrySize+len(header)+1))
	}
	if len(c.entries) == 0 {
		c.common = append(c.common[:0], key...)
	}
	n := 0
	for n < len(c.common) && n < len(key) && c.common[n] == key[n] {
		n++
	}
	c.common = c.common[:n]
	c.entries = append(c.entries, entry{part: part, at: uint32(len(c.arena))})
	c.arena = binary.LittleEndian.AppendUint32(c.arena, source)
	c.arena = binary.LittleEndian.AppendUint32(c.arena, uint32(len(key)))
	c.arena = binary.LittleEndian.AppendUint32(c.arena, uint32(len(header)+len(value)))
	c.arena = append(append(append(c.arena, key...), header...), value...)
	return nil
}

// spill writes the chunk in the background, and takes a free one.
func (s *sorter) spill() error {
	if (len(s.runs)+1)*leastRead > s.memory {
		return fmt.Errorf("these are too many records to sort with %d MiB of memory: say --memory %dMiB", s.memory>>20, s.memory>>20*4)
	}
	c, r := s.chunk, &run{order: len(s.runs), begins: make([]int64, s.partitions+1), replaced: map[uint32]int64{}}
	s.runs = append(s.runs, r)
	at := s.end
	s.end += int64(len(c.arena))
	s.sorting.Go(func() {
		err := c.write(s.scratch, at, r)
		s.mu.Lock()
		if s.err == nil {
			s.err = err
		}
		s.mu.Unlock()
		c.arena, c.entries = c.arena[:0], c.entries[:0]
		s.free <- c
	})
	s.chunk = <-s.free
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (c *chunk) key(e *entry) []byte {
	b := c.arena[e.at:]
	return b[storedHeader : storedHeader+binary.LittleEndian.Uint32(b[4:])]
}

// sort orders the records by partition and key. Among equal keys the winning record comes first.
func (c *chunk) sort() {
	for i := range c.entries {
		var b [8]byte
		e := &c.entries[i]
		copy(b[:], c.key(e)[len(c.common):])
		e.prefix = binary.BigEndian.Uint64(b[:])
	}
	slices.SortFunc(c.entries, func(a, b entry) int {
		if a.part != b.part {
			return cmp.Compare(a.part, b.part)
		}
		if a.prefix != b.prefix {
			return cmp.Compare(a.prefix, b.prefix)
		}
		if n := bytes.Compare(c.key(&a), c.key(&b)); n != 0 {
			return n
		}
		if n := cmp.Compare(binary.LittleEndian.Uint32(c.arena[b.at:]), binary.LittleEndian.Uint32(c.arena[a.at:])); n != 0 {
			return n
		}
		return cmp.Compare(b.at, a.at)
	})
}

// write makes a run at an offset of a file.
func (c *chunk) write(f *os.File, at int64, r *run) error {
	c.sort()
	w := bufio.NewWriterSize(io.NewOffsetWriter(f, at), 256<<10)
	part := 0
	r.begins[0] = at
	for i := range c.entries {
		e := &c.entries[i]
		for ; part < int(e.part); part++ {
			r.begins[part+1] = at
		}
		if i > 0 && c.entries[i-1].part == e.part && bytes.Equal(c.key(&c.entries[i-1]), c.key(e)) {
			r.replaced[e.part]++
			continue
		}
		b := c.arena[e.at:]
		n := storedHeader + int(binary.LittleEndian.Uint32(b[4:])) + int(binary.LittleEndian.Uint32(b[8:]))
		if _, err := w.Write(b[:n]); err != nil {
			return err
		}
		at += int64(n)
	}
	for ; part < len(r.begins)-1; part++ {
		r.begins[part+1] = at
	}
	return w.Flush()
}

// sorted ends the input. It returns how many partitions may be merged at a time.
func (s *sorter) sorted() (atATime int, err error) {
	if len(s.chunk.entries) > 0 {
		if err := s.spill(); err != nil {
			return 0, err
		}
	}
	s.sorting.Wait()
	s.chunk, s.free = nil, nil
	atATime = min(s.parallel, max(1, s.memory/(max(1, len(s.runs))*4*leastRead)))
	return atATime, s.err
}

// close waits for runs under way.
func (s *sorter) close() error {
	s.sorting.Wait()
	return s.scratch.Close()
}
