package wholekey

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sort"
	"time"

	"pegasus/clientlib"
	"pegasus/engine"
)

// An entry is a record in a buffer or a temporary file: the lengths of its raw key and its stored
// value, 4 bytes each, and then both. The value has the layout engine.DataV0.
type entry []byte

const entryHeader = 8

func appendEntry(dst []byte, r *clientlib.Record) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(2+len(r.HashKey)+len(r.SortKey)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(engine.DataV0.HeaderLen()+len(r.Value)))
	dst = engine.AppendKey(dst, r.HashKey, r.SortKey)
	return append(binary.BigEndian.AppendUint32(dst, storedExpiry(r.Expires)), r.Value...)
}

// storedExpiry returns the expiry in a record's header, rounded up.
func storedExpiry(t time.Time) uint32 {
	if t.IsZero() {
		return 0
	}
	return uint32(min(max(t.Add(time.Second-1).Unix()-engine.EpochOffset, 1), math.MaxUint32))
}

// The methods of entry ignore any bytes after it.
func (e entry) keyEnd() int   { return entryHeader + int(binary.LittleEndian.Uint32(e)) }
func (e entry) size() int     { return e.keyEnd() + int(binary.LittleEndian.Uint32(e[4:])) }
func (e entry) key() []byte   { return e[entryHeader:e.keyEnd()] }
func (e entry) value() []byte { return e[e.keyEnd():e.size()] }

// record returns a copy of the entry.
func (e entry) record() *clientlib.Record { return copyRecord(e.key(), e.value()) }

// copyRecord returns a record with a copy of a raw key and of a value in the layout engine.DataV0.
func copyRecord(key, value []byte) *clientlib.Record {
	both := slices.Concat(key, value)
	hash, sort, _ := engine.SplitKey(both[:len(key)])
	v, _ := engine.ParseValue(engine.DataV0, both[len(key):])
	r := &clientlib.Record{HashKey: hash, SortKey: sort, Value: v.User, TTL: clientlib.NoTTL}
	if v.Expire != 0 {
		r.Expires = time.Unix(int64(v.Expire)+engine.EpochOffset, 0)
		r.TTL = int(max(r.Expires.Unix()-time.Now().Unix(), 0))
	}
	return r
}

const (
	// blockBytes is small because the deadlines of hash fields are read in random order.
	blockBytes = 32 << 10
	// cachedBlocks blocks stay in memory; only a larger key needs a file.
	cachedBlocks = 32
)

// block is consecutive entries of a store.
type block struct {
	data    []byte
	offsets []int // of the entries
}

func (b *block) at(i int) entry { return b.data[b.offsets[i]:] }

// fullBlock locates a block that takes no more entries.
type fullBlock struct {
	lastKey []byte
	offset  int64 // in the file, once the block has left the cache
	size    int
}

// store holds the records of one key, which are added in order. It is an engine.Reader.
type store struct {
	count int
	full  []fullBlock
	tail  block
	// cache holds block n at n % cachedBlocks.
	cache [cachedBlocks]struct {
		number int
		*block
	}
	written int // the number of blocks in the file
	file    tempFile
}

// add appends a record. It must not follow a read.
func (s *store) add(r *clientlib.Record) error {
	s.count++
	s.tail.offsets = append(s.tail.offsets, len(s.tail.data))
	if s.tail.data = appendEntry(s.tail.data, r); len(s.tail.data) < blockBytes {
		return nil
	}
	b, n := s.tail, len(s.full)
	s.tail = block{}
	s.full = append(s.full, fullBlock{lastKey: bytes.Clone(b.at(len(b.offsets) - 1).key()), size: len(b.data)})
	if n < cachedBlocks && len(b.data) < 2*blockBytes && s.written == 0 {
		s.cache[n].number, s.cache[n].block = n, &b
		return nil
	}
	for ; s.written <= n; s.written++ {
		data := b.data
		if s.written < n {
			data = s.cache[s.written].data
		}
		s.full[s.written].offset = s.file.size
		if _, err := s.file.Write(data); err != nil {
			return err
		}
	}
	return nil
}

// block returns a block by its number; the tail is the last.
func (s *store) block(n int) (*block, error) {
	if n == len(s.full) {
		return &s.tail, nil
	}
	slot := &s.cache[n%cachedBlocks]
	if slot.block != nil && slot.number == n {
		return slot.block, nil
	}
	b := &block{data: make([]byte, s.full[n].size)}
	if _, err := s.file.file.ReadAt(b.data, s.full[n].offset); err != nil {
		return nil, err
	}
	for at := 0; at < len(b.data); at += entry(b.data[at:]).size() {
		b.offsets = append(b.offsets, at)
	}
	if len(b.data) < 2*blockBytes { // large values would make the cache large
		slot.number, slot.block = n, b
	}
	return b, nil
}

func (s *store) reset() {
	if len(s.full) > 0 {
		s.file.close()
		*s = store{}
	}
	s.count, s.tail = 0, block{s.tail.data[:0], s.tail.offsets[:0]}
}

// cursor is a position in a store. It is an engine.Iterator.
type cursor struct {
	store         *store
	block         *block
	number, index int
	upper         []byte
	err           error
}

// seek returns a cursor at the first entry from a raw key on.
func (s *store) seek(key []byte) cursor {
	c := cursor{store: s}
	c.number = sort.Search(len(s.full), func(n int) bool { return bytes.Compare(s.full[n].lastKey, key) >= 0 })
	if c.block, c.err = s.block(c.number); c.err == nil {
		c.index = sort.Search(len(c.block.offsets), func(i int) bool { return bytes.Compare(c.block.at(i).key(), key) >= 0 })
	}
	return c
}

// current returns the entry at the cursor, or nil at the end or after an error.
func (c *cursor) current() entry {
	if c.err == nil && c.index == len(c.block.offsets) && c.number < len(c.store.full) {
		c.number, c.index = c.number+1, 0
		c.block, c.err = c.store.block(c.number)
	}
	if c.err != nil || c.index == len(c.block.offsets) {
		return nil
	}
	e := c.block.at(c.index)
	if c.upper != nil && bytes.Compare(e.key(), c.upper) >= 0 {
		return nil
	}
	return e
}

// each calls f with a copy of every record.
func (s *store) each(f func(*clientlib.Record) error) error {
	c := s.seek(nil)
	for ; c.current() != nil; c.index++ {
		if err := f(c.current().record()); err != nil {
			return err
		}
	}
	return c.err
}

// MultiGet implements engine.Reader.
func (s *store) MultiGet(b *engine.GetBatch, _ engine.Tier) {
	for i := range b.Len() {
		c := s.seek(b.Key(i))
		switch e := c.current(); {
		case c.err != nil:
			b.SetOutcome(i, engine.Failed, c.err)
		case e != nil && bytes.Equal(e.key(), b.Key(i)):
			b.SetFound(i, e.value())
		default:
			b.SetOutcome(i, engine.NotFound, nil)
		}
	}
}

// NewIterator implements engine.Reader.
func (s *store) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	if o.Reverse {
		return nil, errors.New("the records of a key cannot be read in reverse")
	}
	c := s.seek(o.Lower)
	c.upper = o.Upper
	return &c, nil
}

// Next implements engine.Iterator.
func (c *cursor) Next(rows *engine.Rows, l engine.SliceLimit) (more bool, o engine.Outcome, err error) {
	rows.Reset()
	for e := c.current(); e != nil; e = c.current() {
		if l.MaxRows > 0 && rows.Len() >= l.MaxRows || l.MaxBytes > 0 && rows.Bytes() >= l.MaxBytes {
			return true, engine.Found, nil
		}
		value := e.value()
		if l.KeysOnly {
			value = value[:engine.DataV0.HeaderLen()]
		}
		rows.Append(e.key(), value)
		c.index++
	}
	if c.err != nil {
		return false, engine.Failed, c.err
	}
	return false, engine.Found, nil
}

// Close implements engine.Iterator.
func (c *cursor) Close() {}
