package crosstag

import (
	"bytes"
	"math"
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
	// previewCost is the work of its seek, and queryCost that of a lookup, in
	// the units of keystore.Stored.
	previewCost = 8
	queryCost   = 2
)

// errResultFull ends a rehearsal within a command, whose further records are fetched when needed.
const errResultFull keystore.LimitError = "the result is full"

// recordSource reads the records of a participant as they will be after its writes in flight. It
// serves one call of Read, and then returns to sourcePool.
type recordSource struct {
	store        engine.Reader
	flight       keystore.Flight
	tier         engine.Tier
	now          uint32 // Records that have expired by this epoch second may be omitted.
	omitsStrings bool   // Strings are returned as if they were empty, for kindOutline.
	result       []byte

	cache     recordCache // cache has the records that the rehearsal has put into result.
	env       rrdb.Env
	parser    resp.Parser
	gets      engine.GetBatch
	rows      engine.Rows
	queryRows []row // queryRows has the rows of the latest query.
}

var sourcePool = sync.Pool{New: func() any {
	s := new(recordSource)
	s.cache.fetch = s.fetchForRehearsal
	return s
}}

// maxReusedBytes is the size of the result up to which the buffers of a recordSource are kept.
const maxReusedBytes = 64 << 10

func (s *recordSource) release() {
	if len(s.result) > maxReusedBytes {
		return
	}
	clear(s.cache.points)
	clear(s.parser.Words[:cap(s.parser.Words)]) // views of a payload
	s.store, s.flight, s.env, s.cache.spans, s.cache.keyOnlySpans = nil, nil, rrdb.Env{}, nil, nil
	sourcePool.Put(s)
}

// Read executes the payload of a Read step in a Work that is prepared for the partition, and leaves
// no write in it. The result is invalid if that is Blocked or has failed with Err. access, unless
// nil, has reads that the partition must track.
func Read(work *redis.Work, payload []byte) (result []byte, access *redis.Access) {
	s, env := sourcePool.Get().(*recordSource), work.Env
	defer s.release()
	s.store, s.flight, s.tier, s.now = work.Store, work.Flight, work.Tier, env.ConfirmedNow()
	s.result = append(s.result[:0], make([]byte, headerLen)...)
	h := resultHeader{tracksExpiry: env.TracksExpiry}
	if !env.Unconfirmed {
		h.nowMillis = work.Now()
	}
	d := varint.Decoder{Rest: payload[1:]}
	kind := d.Uint()
	s.omitsStrings = kind == kindOutline
	switch kind {
	case kindRehearse, kindOutline:
		s.rehearse(work, d.Rest, &h)
	case kindFetch, kindPrefetch:
		s.now = min(s.now, uint32(d.Uint()))
		limit := math.MaxInt
		if kind == kindPrefetch {
			limit = d.UpTo(maxRoundBytes)
		}
		work.Native(0, func() bool {
			h.answeredBytes = s.answerQueries(work, d.Rest, limit)
			return false
		})
	case kindTrack:
		work.Native(0, func() bool { return false })
		access = decodeAccess(&d)
	default:
		work.Native(0, func() bool { return false })
	}
	h.encode(s.result)
	if len(s.result) > maxReusedBytes {
		return s.result, access
	}
	return bytes.Clone(s.result), access
}

// rehearse runs commands until the result is full. The home sends the others again.
func (s *recordSource) rehearse(work *redis.Work, commands []byte, h *resultHeader) {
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
		for h.answeredBytes < len(commands) && len(s.result) < maxRoundBytes && !work.Stopped() {
			n, _, err := s.parser.Next(commands[h.answeredBytes:])
			if err != nil || n == 0 {
				break
			}
			h.answeredBytes += n
			switch words := s.parser.Words; {
			case len(words) == 1:
				s.preview(work, words[0])
			case isWatch(words):
				h.watchBroken = h.watchBroken || !work.WatchIntact(words[1], words[2])
				work.Open(words[1]).Exists()
			default:
				work.Rehearse(words)
			}
		}
		return false
	})
}

func isWatch(words [][]byte) bool { return len(words) == 3 && string(words[0]) == redis.Watched }

func (s *recordSource) preview(work *redis.Work, name []byte) {
	q := query{rowLimit: previewRows, byteLimit: previewBytes}
	if q.lower, q.upper = work.Preview(name); q.lower != nil && s.cache.coveringSpan(hashKeyOf(q.lower), &q) == nil {
		outcome, err := s.fetchForRehearsal(q)
		stopUnlessFound(work, outcome, err)
		work.Spend(previewCost + len(s.queryRows))
	}
}

func stopUnlessFound(work *redis.Work, outcome engine.Outcome, err error) {
	if outcome == engine.WouldBlock {
		work.Blocked = true
	} else if outcome != engine.Found {
		work.Stop(err)
	}
}

// fetchForRehearsal is recordCache.fetch.
func (s *recordSource) fetchForRehearsal(q query) (engine.Outcome, error) {
	at := len(s.result)
	if at >= 2*maxRoundBytes {
		return engine.Failed, errResultFull
	}
	outcome, err := s.answerQuery(&q)
	s.cache.load(s.result[at:])
	return outcome, err
}

// answerQueries answers the queries of the home until the result has some bytes, and returns the
// size of those that it has answered.
func (s *recordSource) answerQueries(work *redis.Work, queries []byte, limit int) (answeredBytes int) {
	d := varint.Decoder{Rest: queries}
	for d.More() && len(s.result)-headerLen <= limit && work.Spend(queryCost) {
		q := decodeQuery(&d)
		if !d.Failed {
			outcome, err := s.answerQuery(&q)
			stopUnlessFound(work, outcome, err)
			work.Spent += len(s.queryRows) // a query's limits keep it short enough for the loop
		}
	}
	return len(queries) - len(d.Rest)
}

// answerQuery appends the entry for a query to the result. Found means success.
func (s *recordSource) answerQuery(q *query) (engine.Outcome, error) {
	s.queryRows = s.queryRows[:0]
	if q.rowLimit > 0 {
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
		q.keysOnly = s.omitsStrings && len(keystore.KeyPrefix(q.lower)) == len(q.lower)
		s.result = varint.AppendBytes(varint.AppendBytes(append(s.result, entryPresent), q.lower), q.valueOf(value))
	case engine.NotFound:
		s.result = varint.AppendBytes(append(s.result, entryAbsent), q.lower)
	default:
		return outcome, s.gets.Err(0)
	}
	return engine.Found, nil
}

func (s *recordSource) answerRange(q query) (engine.Outcome, error) {
	it, err := s.store.NewIterator(engine.IterOptions{
		Lower: q.lower, Upper: q.upper, Reverse: q.reverse, Tier: s.tier, SkipTombstones: true, Now: s.now,
	})
	if err != nil {
		return engine.Failed, err
	}
	defer it.Close()
	more := true
	for more && len(s.queryRows) == 0 {
		var outcome engine.Outcome
		more, outcome, err = it.Next(&s.rows, engine.SliceLimit{MaxRows: q.rowLimit, MaxBytes: q.byteLimit, KeysOnly: q.keysOnly})
		if outcome != engine.Found {
			return outcome, err
		}
		for c := s.rows.Cursor(); c.Next(); {
			s.queryRows = append(s.queryRows, row{c.Key, c.Value})
		}
	}
	if q.reverse {
		slices.Reverse(s.queryRows)
	}
	if more && q.reverse {
		q.lower = s.queryRows[0].key
	} else if more {
		q.upper = successor(s.queryRows[len(s.queryRows)-1].key)
	}
	s.mergeWritesInFlight(&q)
	s.result = varint.AppendBytes(varint.AppendBytes(append(s.result, entrySpan, boolByte(q.keysOnly)), q.lower), q.upper)
	s.result = varint.Append(s.result, uint64(len(s.queryRows)))
	for _, r := range s.queryRows {
		s.result = varint.AppendBytes(varint.AppendBytes(s.result, r.key), r.value)
	}
	return engine.Found, nil
}

// mergeWritesInFlight applies the writes in flight to the stored rows of a range.
func (s *recordSource) mergeWritesInFlight(q *query) {
	if s.flight == nil {
		return
	}
	index, stored := s.flight.Keys(), s.queryRows
	var merged []row
	for key := index.Above(q.lower, true); key != nil && bytes.Compare(key, q.upper) < 0; key = index.Above(key, false) {
		outcome, value, inFlight := s.flight.Look(key)
		if !inFlight {
			continue
		}
		i, replaced := slices.BinarySearchFunc(stored, key, func(r row, key []byte) int { return bytes.Compare(r.key, key) })
		merged, stored = append(merged, stored[:i]...), stored[i+int(boolByte(replaced)):]
		if outcome == engine.Found {
			merged = append(merged, row{key, q.valueOf(value)})
		}
	}
	if len(merged) > 0 || len(stored) < len(s.queryRows) {
		s.queryRows = append(merged, stored...)
	}
}
