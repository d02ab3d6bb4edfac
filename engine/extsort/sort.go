// Package extsort is an external merge sort. It takes any number of records in any order, and
// returns them by partition and key, each key once, within a given amount of memory.
package extsort

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"sync"
)

// Options are the resources of a Sorter.
type Options struct {
	// Dir holds the temporary file, which needs as much space as the records; "" is os.TempDir.
	Dir string
	// Memory is the size in bytes of all chunks together, and later that of all read buffers.
	Memory int
	// Parallel is the number of full chunks that are sorted while Add fills another. With 0, Add
	// waits for each.
	Parallel int
	// Partitions is the number of separately sorted outputs.
	Partitions int
	// StrictMemory makes the Sorter fail with ErrMemory once the smallest read buffers of its runs
	// would exceed Memory.
	StrictMemory bool
}

// ErrMemory means that the records cannot be merged within Options.Memory.
var ErrMemory = errors.New("too many records to sort")

// Sorter collects records in a chunk. A full chunk is sorted and written to a temporary file as a
// run; records that fit into one chunk need no file. One goroutine calls Add and then Finish. After
// that, several may call Merge.
type Sorter struct {
	opts Options

	file    *os.File    // nil until the first chunk is full
	sorted  io.ReaderAt // has the runs: the file, or the memory with the only run
	end     int64       // the offset of the next run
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
	// These bound the read buffer of a run during the merge.
	minReadBuffer = 4 << 10
	maxReadBuffer = 1 << 20

	entrySize  = 16
	smallInput = 64 << 10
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

// New returns an empty Sorter. The caller closes it.
func New(o Options) *Sorter {
	chunks := o.Parallel + 1
	s := &Sorter{opts: o, free: make(chan *chunk, chunks)}
	for range chunks {
		s.free <- &chunk{limit: min(o.Memory/chunks, math.MaxInt32)}
	}
	s.chunk = <-s.free
	return s
}

// Add copies a record, whose value is header followed by value. Among records with equal keys, the
// last one of the highest source wins.
func (s *Sorter) Add(source, part uint32, key, header, value []byte) error {
	size := storedHeader + len(key) + len(header) + len(value)
	if c := s.chunk; len(c.entries) > 0 && len(c.arena)+size+(len(c.entries)+1)*entrySize > c.limit {
		if err := s.spill(); err != nil {
			return err
		}
	}
	c := s.chunk
	// A small input grows by appending. A larger one gets the whole chunk at once, because further
	// copies would exceed the memory; untouched pages take none.
	if need := len(c.arena) + size; need > smallInput && cap(c.arena) < c.limit {
		c.arena = append(make([]byte, 0, max(c.limit, need)), c.arena...)
		c.entries = append(make([]entry, 0, c.limit/(storedHeader+entrySize+len(header)+1)), c.entries...)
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
func (s *Sorter) spill() (err error) {
	if s.opts.StrictMemory && (len(s.runs)+1)*minReadBuffer > s.opts.Memory {
		return ErrMemory
	}
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.opts.Dir, ".pegasus-sort-*"); err != nil {
			return err
		}
		// Nothing remains if the process is killed. Windows refuses, and Close removes the file.
		_ = os.Remove(s.file.Name())
		s.sorted = s.file
	}
	c, r := s.chunk, s.newRun()
	at := s.end
	s.end += int64(len(c.arena))
	s.sorting.Go(func() {
		err := c.write(io.NewOffsetWriter(s.file, at), at, r)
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

func (s *Sorter) newRun() *run {
	r := &run{order: len(s.runs), begins: make([]int64, s.opts.Partitions+1), replaced: map[uint32]int64{}}
	s.runs = append(s.runs, r)
	return r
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

// write sorts the chunk and writes it as run r to out, which is at the offset at.
func (c *chunk) write(out io.Writer, at int64, r *run) error {
	c.sort()
	w := bufio.NewWriterSize(out, min(len(c.arena), 256<<10))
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

// Finish ends the input. It returns how many partitions may be merged at a time.
func (s *Sorter) Finish() (concurrency int, err error) {
	if s.file == nil {
		only := bytes.NewBuffer(make([]byte, 0, len(s.chunk.arena)))
		err = s.chunk.write(only, 0, s.newRun())
		s.sorted = bytes.NewReader(only.Bytes())
	} else if len(s.chunk.entries) > 0 {
		err = s.spill()
	}
	s.sorting.Wait()
	s.chunk, s.free = nil, nil
	concurrency = min(s.opts.Parallel, s.opts.Memory/(len(s.runs)*4*minReadBuffer))
	return max(1, concurrency), cmp.Or(err, s.err)
}

// Close waits for the runs that are being written, and removes the temporary file.
func (s *Sorter) Close() error {
	s.sorting.Wait()
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	_ = os.Remove(s.file.Name()) // only Windows still has it
	return err
}
