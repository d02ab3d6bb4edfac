package crosstag

import (
	"bytes"
	"slices"
	"sync"

	"pegasus/engine"
	"pegasus/engine/keycache"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/resp"
	"pegasus/netcore/varint"
)

// A preview returns all records of most small keys.
const (
	previewRows  = 256
	previewBytes = 32 << 10
	// previewCost is the work of its seek, in the units of keystore.Stored.
	previewCost = 8
)

// errEnough ends a rehearsal within a command, whose further records are fetched when needed.
const errEnough keystore.LimitError = "the result is full"

// source reads the records of a participant as they will be after its writes in flight.
type source struct {
	store   engine.Reader
	flight  keystore.Flight
	tier    engine.Tier
	now     uint32 // records that have expired by then may be omitted
	outline bool
	result  []byte

	cache  records // of a rehearsal
	env    rrdb.Env
	parser resp.Parser
	gets   engine.GetBatch
	rows   engine.Rows
	list   []row
}

var sources = sync.Pool{New: func() any {
	s := new(source)
	s.cache.fetch = s.fetchForRehearsal
	return s
}}

// maxReused is the size of the result up to which the buffers of a source are kept.
const maxReused = 64 << 10

func (s *source) release() {
	if len(s.result) > maxReused {
		return
	}
	clear(s.cache.points)
	clear(s.parser.Words[:cap(s.parser.Words)]) // views of a payload
	s.store, s.flight, s.env, s.cache.spans, s.cache.keySpans = nil, nil, rrdb.Env{}, nil, nil
	sources.Put(s)
}

// Read executes the payload of a Read step in a Work that is prepared for the partition, and leaves
// no write in it. The result is invalid if that is Blocked or has failed with Err. access, unless
// nil, has reads that the partition must track.
func Read(work *redis.Work, payload []byte) (result []byte, access *redis.Access) {
	s, env := sources.Get().(*source), work.Env
	defer s.release()
	s.store, s.flight, s.tier, s.now = work.Store, work.Flight, work.Tier, env.ConfirmedNow()
	s.result = append(s.result[:0], make([]byte, headerLen)...)
	h := header{tracksExpiry: env.TracksExpiry}
	if !env.Unconfirmed {
		h.now = work.Now()
	}
	d := varint.Decoder{Rest: payload[1:]}
	kind := d.Uint()
	s.outline = kind == kindOutline
	switch kind {
	case kindRehearse, kindOutline:
		s.rehearse(work, d.Rest, &h)
	case kindFetch:
		work.Native(0, func() bool { return s.fetchAll(work, &d) })
	case kindTrack:
		work.Native(0, func() bool { return false })
		access = decodeAccess(&d)
	default:
		work.Native(0, func() bool { return false })
	}
	h.put(s.result)
	if len(s.result) > maxReused {
		return s.result, access
	}
	return bytes.Clone(s.result), access
}

// rehearse runs commands until the result is full. The home sends the others again.
func (s *source) rehearse(work *redis.Work, commands []byte, h *header) {
	env := work.Env
	s.env = *env
	s.env.KeyCache = keycache.Cache{} // the home has none, and would read other records
	work.Env, work.Store, work.Flight, work.Locked = &s.env, &s.cache, nil, func([]byte) bool { return true }
	defer func() {
		work.Env, work.Store, work.Flight, work.Locked, work.CrossTag = env, s.store, s.flight, nil, false
	}()
	s.parser.Reset()
	s.parser.MaxBytes = len(commands)
	work.Native(0, func() (keep bool) {
		for h.rehearsed < len(commands) && len(s.result) < roundBytes && !work.Stopped() {
			n, _, err := s.parser.Next(commands[h.rehearsed:])
			if err != nil || n == 0 {
				break
			}
			h.rehearsed += n
			switch words := s.parser.Words; {
			case len(words) == 1:
				s.preview(work, words[0])
			case isWatch(words):
				h.modified = h.modified || !work.WatchIntact(words[1], words[2])
				work.Open(words[1]).Exists()
			default:
				work.Rehearse(words)
			}
		}
		return false
	})
}

func isWatch(words [][]byte) bool { return len(words) == 3 && string(words[0]) == redis.Watched }

func (s *source) preview(work *redis.Work, name []byte) {
	q := query{rows: previewRows, bytes: previewBytes}
	if q.lower, q.upper = work.Preview(name); q.lower != nil && s.cache.covering(hashKeyOf(q.lower), &q) == nil {
		outcome, err := s.fetchForRehearsal(q)
		stopUnlessFound(work, outcome, err)
		work.Spend(previewCost + len(s.list))
	}
}

func stopUnlessFound(work *redis.Work, outcome engine.Outcome, err error) {
	if outcome == engine.WouldBlock {
		work.Blocked = true
	} else if outcome != engine.Found {
		work.Stop(err)
	}
}

// fetchForRehearsal is records.fetch.
func (s *source) fetchForRehearsal(q query) (engine.Outcome, error) {
	at := len(s.result)
	if at >= 2*roundBytes {
		return engine.Failed, errEnough
	}
	outcome, err := s.answer(&q)
	s.cache.load(s.result[at:])
	return outcome, err
}

// fetchAll answers the queries of the home. It returns false, for redis.Work.Native.
func (s *source) fetchAll(work *redis.Work, d *varint.Decoder) (keep bool) {
	s.now = min(s.now, uint32(d.Uint()))
	for d.More() && !work.Stopped() {
		q := decodeQuery(d)
		if !d.Failed {
			outcome, err := s.answer(&q)
			stopUnlessFound(work, outcome, err)
			work.Spent += len(s.list) // the limits of a query keep it short enough for the loop
		}
	}
	return false
}

// answer appends the entry for a query to the result. Found means success.
func (s *source) answer(q *query) (engine.Outcome, error) {
	s.list = s.list[:0]
	if q.rows > 0 {
		return s.answerRange(*q)
	}
	outcome, value, inFlight := engine.NotFound, []byte(nil), false
	if s.flight != nil {
		outcome, value, inFlight = s.flight.Look(q.lower)
	}
	if !inFlight {
		s.gets.Trim()
		s.gets.Add(q.lower)
		s.store.MultiGet(&s.gets, s.tier)
		outcome, value = s.gets.Outcome(0), s.gets.Value(0)
	}
	switch outcome {
	case engine.Found:
		q.keysOnly = s.outline && len(keystore.KeyPrefix(q.lower)) == len(q.lower)
		s.result = varint.AppendBytes(varint.AppendBytes(append(s.result, entryPresent), q.lower), q.valueOf(value))
	case engine.NotFound:
		s.result = varint.AppendBytes(append(s.result, entryAbsent), q.lower)
	default:
		return outcome, s.gets.Err(0)
	}
	return engine.Found, nil
}

func (s *source) answerRange(q query) (engine.Outcome, error) {
	it, err := s.store.NewIterator(engine.IterOptions{
		Lower: q.lower, Upper: q.upper, Reverse: q.reverse, Tier: s.tier, SkipTombstones: true, Now: s.now,
	})
	if err != nil {
		return engine.Failed, err
	}
	defer it.Close()
	more := true
	for more && len(s.list) == 0 {
		var outcome engine.Outcome
		more, outcome, err = it.Next(&s.rows, engine.SliceLimit{MaxRows: q.rows, MaxBytes: q.bytes, KeysOnly: q.keysOnly})
		if outcome != engine.Found {
			return outcome, err
		}
		for c := s.rows.Cursor(); c.Next(); {
			s.list = append(s.list, row{c.Key, c.Value})
		}
	}
	if q.reverse {
		slices.Reverse(s.list)
	}
	if more && q.reverse {
		q.lower = s.list[0].key
	} else if more {
		q.upper = successor(s.list[len(s.list)-1].key)
	}
	s.addFlight(&q)
	s.result = varint.AppendBytes(varint.AppendBytes(append(s.result, entrySpan, bit(q.keysOnly)), q.lower), q.upper)
	s.result = varint.Append(s.result, uint64(len(s.list)))
	for _, r := range s.list {
		s.result = varint.AppendBytes(varint.AppendBytes(s.result, r.key), r.value)
	}
	return engine.Found, nil
}

// addFlight applies the writes in flight to the stored rows of a range.
func (s *source) addFlight(q *query) {
	if s.flight == nil {
		return
	}
	index, stored := s.flight.Keys(), s.list
	var merged []row
	for key := index.Above(q.lower, true); key != nil && bytes.Compare(key, q.upper) < 0; key = index.Above(key, false) {
		outcome, value, inFlight := s.flight.Look(key)
		if !inFlight {
			continue
		}
		i, replaced := slices.BinarySearchFunc(stored, key, func(r row, key []byte) int { return bytes.Compare(r.key, key) })
		merged, stored = append(merged, stored[:i]...), stored[i+int(bit(replaced)):]
		if outcome == engine.Found {
			merged = append(merged, row{key, q.valueOf(value)})
		}
	}
	if len(merged) > 0 || len(stored) < len(s.list) {
		s.list = append(merged, stored...)
	}
}
