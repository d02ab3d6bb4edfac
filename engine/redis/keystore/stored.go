package keystore

import (
	"bytes"

	"pegasus/engine"
	"pegasus/engine/rrdb"
)

// Flight gives access to a partition's in-flight writes, which its store does not have yet.
type Flight interface {
	// Look returns the state of a key after all in-flight writes; ok is false if none touches it.
	Look(key []byte) (outcome engine.Outcome, value []byte, ok bool)
	// Keys returns the keys that in-flight writes touch, or nil if there are none.
	Keys() *KeyIndex
}

// Stored is the data that an evaluation reads: the store and the in-flight writes.
type Stored struct {
	liveRecords int // grows with every record that is read and has not expired

	Store  engine.Reader
	Flight Flight // nil: only committed data is read
	// Tier is TierCache on an event loop, and TierAll elsewhere.
	Tier engine.Tier
	// Budget limits Spent on an event loop; 0: no limit.
	Budget int
	// MaxRecords limits the records that are retained with their values; 0: any number, up to
	// ReadLimit in total.
	MaxRecords int
	// Writing says that the request may write.
	Writing bool
	// Looked holds records prefetched for several evaluations. From and To select those of this
	// one.
	Looked   *engine.GetBatch
	From, To int
	// Reply, if set, is the caller's reply so far. Reading fails once it exceeds MaxReply.
	Reply *[]byte
	// Room, if set, is asked for memory as the reply or the retained records grow. If it has none,
	// the evaluation stops with ErrNoRoom.
	Room rrdb.Room
	// ReplyRoom, if set, is asked for the memory of the reply alone.
	ReplyRoom rrdb.Room
	// Metered makes the evaluation measure its reads for SpreadSizes. Begin clears it.
	Metered bool

	// Spent is the work done so far, in units of about a microsecond.
	Spent int
	// Blocked means that the evaluation is invalid and must be repeated off the event loop.
	Blocked bool
	// Long means that it is Blocked by the amount of work, not by a cache miss.
	Long bool
	// Err: a record could not be read, or there were too many.
	Err error

	soonestExpire uint32 // see noteExpiry
	liveUntil     int64
	meteredBytes  int // the size of the records read, without meteredValues
	meteredValues int // the size of the values that were looked up, such as strings

	running  int   // nesting depth of commands
	walked   int   // rows read
	kept     int   // those of them that commands may retain
	bytes    int   // their size
	buffered int   // the memory of the writes
	searched int64 // see maxSearched
	granted  int   // by Room
	replying int   // the size of the reply with the string that is being added
	one      engine.GetBatch
	rows     engine.Rows
	scratch  []byte // holds the first records of an evaluation, so that a short one allocates none
}

// part is the range of a scan.
type part struct {
	lower, upper []byte
	reverse      bool
	keysOnly     bool // values end after their header, and the rows are not retained
	passing      bool // the rows are not retained, so the limits of a request do not apply
	recycled     bool // passing, and a row is valid only while it is visited
	expect       int  // rows that the caller probably needs; 0: unknown
	most         int  // rows that it needs at most, unless some have expired; 0: unknown
}

// reset prepares s for an evaluation.
func (s *Stored) reset() {
	s.Blocked, s.Long, s.Err = false, false, nil
	s.Metered, s.meteredBytes, s.meteredValues = false, 0, 0
	s.Spent, s.running, s.walked, s.kept, s.bytes, s.buffered, s.granted = 0, 0, 0, 0, 0, 0, 0
	s.scratch, s.searched, s.liveUntil, s.replying = s.scratch[:0], 0, 0, 0
}

const scratchBytes = 8 << 10

// buffer returns an empty buffer with a capacity of n bytes, valid until the next evaluation.
func (s *Stored) buffer(n int) []byte {
	used := len(s.scratch)
	if used+n > scratchBytes {
		return make([]byte, 0, n)
	}
	if s.scratch == nil {
		s.scratch = make([]byte, 0, scratchBytes)
	}
	s.scratch = s.scratch[:used+n]
	return s.scratch[used : used : used+n]
}

// Visited returns the number of records that range reads have passed.
func (s *Stored) Visited() int { return s.walked }

// fetch returns a stored value, valid until the next evaluation.
func (s *Stored) fetch(key []byte) (value []byte, exist bool) {
	value, exist = s.lookup(key)
	if s.Metered {
		s.meterRead(key, 1, len(key))
		s.meteredValues += len(value)
	}
	s.Charge(costGet + len(value)/BytesPerUnit)
	return value, exist
}

func (s *Stored) lookup(key []byte) (value []byte, exist bool) {
	if s.Flight != nil {
		if outcome, value, ok := s.Flight.Look(key); ok {
			return value, outcome == engine.Found
		}
	}
	for i := s.From; i < s.To; i++ {
		if bytes.Equal(s.Looked.Key(i), key) {
			return s.judge(s.Looked, i)
		}
	}
	s.one.Reset()
	s.one.Add(key)
	s.Store.MultiGet(&s.one, s.Tier)
	value, exist = s.judge(&s.one, 0)
	if len(value) > engine.MaxKept { // the value keeps the arena, which is too large to reuse
		s.one = engine.GetBatch{}
		return value, exist
	}
	return append(s.buffer(len(value)), value...), exist
}

func (s *Stored) judge(b *engine.GetBatch, i int) ([]byte, bool) {
	switch b.Outcome(i) {
	case engine.WouldBlock:
		s.Blocked = true
	case engine.Failed:
		s.Stop(b.Err(i))
	case engine.Found:
		return b.Value(i), true
	}
	return nil, false
}

const (
	// A scan reads firstRows records first, then growing batches.
	firstRows = 8
	maxRows   = 2048
	partBytes = 1 << 20
	// MaxReadBytes limits the records in memory for a request that only reads.
	MaxReadBytes = MaxReply + 1<<20
)

// ReadLimit returns the limit of the records in memory, in bytes. A write may read as much as it
// may write.
func (s *Stored) ReadLimit() int {
	if s.Writing {
		return MaxWriteBytes
	}
	return MaxReadBytes
}

// walk visits the records of a range that the store has, until visit returns false. It may omit
// expired ones. Keys and values stay valid until the next evaluation.
func (w *Tx) walk(p part, visit func(key, value []byte) bool) {
	s := &w.Stored
	if bytes.Compare(p.lower, p.upper) >= 0 {
		return
	}
	s.Charge(costSeek)
	it, err := s.Store.NewIterator(engine.IterOptions{Lower: p.lower, Upper: p.upper, Reverse: p.reverse, Tier: s.Tier,
		SkipTombstones: true, Now: w.Env.ConfirmedNow()})
	if err != nil {
		s.Stop(err)
		s.Charge(0)
		return
	}
	defer it.Close()
	n := firstRows
	if p.expect > 0 {
		n = min(p.expect, maxRows)
	}
	var arena []byte
	for more := true; more; n = min(4*n, maxRows) {
		if p.most > 0 {
			n = min(n, p.most)
			p.most -= n
		}
		if size := max(n*min(len(p.lower)+rowGuess, partBytes/n), min(n, firstRows)*firstRowGuess); !p.recycled || cap(arena) < size {
			arena = s.buffer(size)
		}
		s.rows.SetArena(arena[:0], 0)
		var outcome engine.Outcome
		more, outcome, err = it.Next(&s.rows, engine.SliceLimit{MaxRows: n, MaxBytes: partBytes, KeysOnly: p.keysOnly})
		rows := s.rows // a local variable would escape to the heap in Next
		s.rows, arena = engine.Rows{}, rows.Arena()
		if !p.keysOnly && !p.passing && !p.recycled {
			s.bytes += rows.Bytes()
			s.kept += rows.Len()
		}
		s.walked += rows.Len()
		switch {
		case outcome == engine.WouldBlock:
			s.Blocked = true
		case outcome == engine.Failed:
			s.Stop(err)
		case s.MaxRecords > 0 && s.kept > s.MaxRecords || s.bytes > s.ReadLimit():
			s.Stop(ErrTooManyElements)
		case more && s.bytes > maxLoopBytes:
			s.LeaveLoop()
		}
		s.Charge(CostRow*rows.Len() + rows.Bytes()/BytesPerUnit)
		if s.Stopped() {
			return
		}
		if c := rows.Cursor(); s.Metered && c.Next() {
			s.meterRead(c.Key, rows.Len(), rows.Bytes())
		}
		for c := rows.Cursor(); c.Next(); {
			if !visit(c.Key, c.Value) {
				return
			}
		}
	}
}

// maxSearched limits the bytes that a request passes in search of elements, with BytesPerUnit more
// for each record. That takes some seconds, during which later writes wait.
const maxSearched = 8 << 30

// search accounts for a record that is not retained, and reports whether the search may go on.
func (s *Stored) search(size int) bool {
	if s.searched += int64(CostRow*BytesPerUnit + size); s.searched > maxSearched {
		s.Stop(ErrTooManyElements)
	}
	s.checkReply()
	return !s.Stopped()
}

func (s *Stored) checkReply() {
	if s.Reply != nil && len(*s.Reply) > MaxReply {
		s.Stop(ErrReplyTooLarge)
	}
}

// rowGuess is the expected size of a row without the key's prefix, in bytes. The first rows get more
// room, because the store allocates a large arena when they do not fit.
const (
	rowGuess      = 64
	firstRowGuess = 256
)

// live parses a stored value; exist is false when it has expired.
func live(env *rrdb.Env, raw []byte, s *Stored) (v engine.Value, exist bool) {
	if !v.ParseV1(env.DataVersion, raw) {
		var err error
		if v, err = engine.ParseValue(env.DataVersion, raw); err != nil {
			s.Stop(err)
			return v, false
		}
	}
	if exist = !engine.Expired(v.Expire, env.NowEpoch); exist {
		s.liveRecords++
	}
	if v.Expire != 0 && exist {
		s.noteExpiry(v.Expire)
		s.relyOnHeader(env, v.Expire)
	}
	return v, exist
}
