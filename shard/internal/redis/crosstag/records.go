package crosstag

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync/atomic"
	"unsafe"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/varint"
)

const (
	// maxRows and maxRoundBytes bound the reply to a query. Its last record may exceed the latter.
	maxRows       = 4096
	maxRoundBytes = 1 << 20
)

// errMalformed stops an evaluation that has received, or asked for, records that make no sense.
const errMalformed keystore.LimitError = "a message of the transaction is malformed; it had no effect"

// recordCache is an engine.Reader over the records of locked keys that have been fetched so far.
// They cannot change, so nothing is ever invalid. Like a compaction, a range omits tombstones and
// expired records.
type recordCache struct {
	// fetch answers a query by calling load, or returns why it cannot. NotFound stands for an empty
	// answer that is not cached.
	fetch func(query) (engine.Outcome, error)
	// overdue, unless nil, is set by the loop at the time limit. Every read fails from then on.
	overdue *atomic.Bool

	points map[string][]byte // nil: the record is absent
	// The spans of each hash key are in order and disjoint.
	spans, keyOnlySpans map[string][]*span
	tableSpans          []*span // They have only keys, of all partitions.

	cost int // cost estimates the work of its readers, in the units of keystore.Stored.
}

// entries is a result of a participant, without its header.
type entries struct {
	hashRange txn.Range
	encoded   []byte
}

// span is all records of a range.
type span struct {
	lower, upper []byte
	rows         []row
}

type row struct{ key, value []byte }

// indexFrom returns the index of the first row at or after a key.
func (s *span) indexFrom(key []byte) int {
	return sort.Search(len(s.rows), func(i int) bool { return bytes.Compare(s.rows[i].key, key) >= 0 })
}

// valueOf returns the value of a row, or nil.
func (s *span) valueOf(key []byte) []byte {
	if i := s.indexFrom(key); i < len(s.rows) && bytes.Equal(s.rows[i].key, key) {
		return s.rows[i].value
	}
	return nil
}

// unsafeString returns bytes that never change as a string, without a copy.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func hashKeyOf(raw []byte) []byte {
	hash, _, _ := engine.SplitKey(raw)
	return hash
}

// load adds entries, which must stay unchanged. It returns false if they are malformed.
func (r *recordCache) load(entries []byte) bool {
	d := varint.Decoder{Rest: entries}
	var spans, keyOnlySpans []span
	for d.More() && !r.isOverdue() {
		switch kind := d.Uint(); kind {
		case entryPresent, entryAbsent:
			if r.points == nil {
				r.points = map[string][]byte{}
			}
			var value []byte
			key := d.Bytes()
			if kind == entryPresent {
				value = d.Bytes()
			}
			r.points[unsafeString(key)] = value
		case entrySpan:
			switch s, keysOnly := decodeSpan(&d); {
			case d.Failed:
			case keysOnly:
				keyOnlySpans = append(keyOnlySpans, s)
			default:
				spans = append(spans, s)
			}
		default:
			d.Fail()
		}
	}
	loadSpans(&r.spans, spans)
	loadSpans(&r.keyOnlySpans, keyOnlySpans)
	return !d.Failed
}

func decodeSpan(d *varint.Decoder) (s span, keysOnly bool) {
	keysOnly, s.lower, s.upper = d.Uint() != 0, d.Bytes(), d.Bytes()
	s.rows = make([]row, d.UpTo(len(d.Rest)))
	for i := range s.rows {
		s.rows[i] = row{d.Bytes(), d.Bytes()}
	}
	return s, keysOnly
}

// loadSpans adds spans in any order to the lists of their hash keys.
func loadSpans(lists *map[string][]*span, spans []span) {
	if *lists == nil && len(spans) > 0 {
		*lists = map[string][]*span{}
	}
	slices.SortFunc(spans, func(a, b span) int { return bytes.Compare(a.lower, b.lower) })
	for len(spans) > 0 {
		hash, n := hashKeyOf(spans[0].lower), 1
		for n < len(spans) && bytes.Equal(hashKeyOf(spans[n].lower), hash) {
			n++
		}
		(*lists)[unsafeString(hash)], spans = mergeSpans((*lists)[string(hash)], spans[:n]), spans[n:]
	}
}

// mergeSpans is fillGaps for sorted spans. It moves the list once, and not once for each of them.
func mergeSpans(list []*span, spans []span) []*span {
	if len(spans) == 1 {
		return fillGaps(list, spans[0])
	}
	merged := make([]*span, 0, len(list)+len(spans))
	for _, s := range spans {
		n := sort.Search(len(list), func(i int) bool { return bytes.Compare(list[i].lower, s.upper) >= 0 })
		merged, list = fillGaps(append(merged, list[:n]...), s), list[n:]
	}
	return append(merged, list...)
}

// loadTableSpan adds the part of a range that the answers of all partitions cover, unless one of
// them is malformed.
func (r *recordCache) loadTableSpan(q query, answers []entries) {
	all := span{lower: bytes.Clone(q.lower), upper: bytes.Clone(q.upper)}
	for _, answer := range answers {
		d := varint.Decoder{Rest: answer.encoded}
		kind := d.Uint()
		s, _ := decodeSpan(&d)
		if kind != entrySpan || d.Failed {
			return
		}
		if bytes.Compare(s.lower, all.lower) > 0 {
			all.lower = s.lower
		}
		if bytes.Compare(s.upper, all.upper) < 0 {
			all.upper = s.upper
		}
		for _, next := range s.rows { // after a split, a store has the other half's records too
			if answer.hashRange.Contains(proto.KeyHash(hashKeyOf(next.key))) {
				all.rows = append(all.rows, next)
			}
		}
	}
	slices.SortFunc(all.rows, func(a, b row) int { return bytes.Compare(a.key, b.key) })
	r.tableSpans = fillGaps(r.tableSpans, all)
}

// fillGaps adds the parts of a span that a list does not cover.
func fillGaps(list []*span, s span) []*span {
	for i := firstEndingAfter(list, s.lower); bytes.Compare(s.lower, s.upper) < 0; i++ {
		end, next := s.upper, s.upper
		if i < len(list) && bytes.Compare(list[i].lower, s.upper) < 0 {
			end, next = list[i].lower, list[i].upper
		}
		if bytes.Compare(s.lower, end) < 0 {
			list = slices.Insert(list, i, &span{s.lower, end, s.rows[s.indexFrom(s.lower):s.indexFrom(end)]})
			i++
		}
		s.lower = next
	}
	return list
}

// firstEndingAfter returns the index of the first span whose end is after a key.
func firstEndingAfter(list []*span, key []byte) int {
	return sort.Search(len(list), func(i int) bool { return bytes.Compare(list[i].upper, key) > 0 })
}

// spanAt returns the span of a list with which a query begins, or nil.
func spanAt(list []*span, q *query) *span {
	if !q.reverse {
		if i := firstEndingAfter(list, q.lower); i < len(list) && bytes.Compare(list[i].lower, q.lower) <= 0 {
			return list[i]
		}
		return nil
	}
	i := sort.Search(len(list), func(i int) bool { return bytes.Compare(list[i].upper, q.upper) >= 0 })
	if i < len(list) && bytes.Compare(list[i].lower, q.upper) < 0 {
		return list[i]
	}
	return nil
}

// coveringSpan returns the span with which a query under a hash key begins, or nil.
func (r *recordCache) coveringSpan(hash []byte, q *query) *span {
	s := spanAt(r.spans[string(hash)], q)
	if s == nil && q.keysOnly {
		return cmp.Or(spanAt(r.keyOnlySpans[string(hash)], q), spanAt(r.tableSpans, q))
	}
	return s
}

// get returns the value of a record, or nil if that is absent.
func (r *recordCache) get(key []byte) (value []byte, known bool) {
	value, known = r.points[string(key)]
	if known || r.spans == nil && r.tableSpans == nil {
		return value, known
	}
	q := query{lower: key}
	if s := r.coveringSpan(hashKeyOf(key), &q); s != nil {
		return s.valueOf(key), true
	}
	s := spanAt(r.tableSpans, &q)
	return nil, s != nil && s.valueOf(key) == nil
}

func (r *recordCache) isOverdue() bool { return r.overdue != nil && r.overdue.Load() }

// unansweredError returns the reason why a fetch has left its query unanswered.
func (r *recordCache) unansweredError() error {
	if r.isOverdue() { // load has stopped early
		return errTooSlow
	}
	return errMalformed
}

// MultiGet implements engine.Reader.
func (r *recordCache) MultiGet(b *engine.GetBatch, _ engine.Tier) {
	r.cost += queryCost * b.Len()
	for i := range b.Len() {
		if r.isOverdue() {
			b.SetOutcome(i, engine.Failed, errTooSlow)
			continue
		}
		value, known := r.get(b.Key(i))
		if !known {
			if outcome, err := r.fetch(query{lower: b.Key(i)}); outcome != engine.Found {
				b.SetOutcome(i, outcome, err)
				continue
			}
			value, known = r.get(b.Key(i))
		}
		switch {
		case !known:
			b.SetOutcome(i, engine.Failed, r.unansweredError())
		case value == nil:
			b.SetOutcome(i, engine.NotFound, nil)
		default:
			b.SetFound(i, value)
		}
	}
}

// NewIterator implements engine.Reader. It keeps the bounds.
func (r *recordCache) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	return &iterator{recordCache: r, hashKey: hashKeyOf(o.Lower), remaining: query{lower: o.Lower, upper: o.Upper, reverse: o.Reverse}}, nil
}

type iterator struct {
	*recordCache
	hashKey   []byte
	remaining query
}

func (it *iterator) Close() {}

// Next fetches only if it has no row yet, because its caller may need no more.
func (it *iterator) Next(rows *engine.Rows, l engine.SliceLimit) (more bool, _ engine.Outcome, _ error) {
	if it.isOverdue() {
		return false, engine.Failed, errTooSlow
	}
	q := &it.remaining
	q.keysOnly, q.rowLimit, q.byteLimit = l.KeysOnly, min(cmp.Or(l.MaxRows, maxRows), maxRows), min(cmp.Or(l.MaxBytes, maxRoundBytes), maxRoundBytes)
	for rows.Reset(); bytes.Compare(q.lower, q.upper) < 0; {
		s := it.coveringSpan(it.hashKey, q)
		if s == nil && rows.Len() > 0 {
			return true, engine.Found, nil
		}
		if s == nil {
			outcome, err := it.fetch(*q)
			if outcome == engine.NotFound {
				break
			} else if outcome != engine.Found {
				return false, outcome, err
			}
			if s = it.coveringSpan(it.hashKey, q); s == nil {
				return false, engine.Failed, it.unansweredError()
			}
		}
		if !it.appendSpanRows(s, rows) {
			return true, engine.Found, nil
		}
	}
	return false, engine.Found, nil
}

// appendSpanRows moves through a span, and reports whether the limits have allowed all of its rows.
func (it *iterator) appendSpanRows(s *span, rows *engine.Rows) bool {
	q := &it.remaining
	list := s.rows[s.indexFrom(q.lower):s.indexFrom(q.upper)]
	for i := range list {
		if q.reverse {
			i = len(list) - 1 - i
		}
		next := list[i]
		if rows.Len() >= q.rowLimit || rows.Bytes() >= q.byteLimit {
			if q.reverse {
				q.upper = successor(next.key)
			} else {
				q.lower = next.key
			}
			return false
		}
		rows.Append(next.key, q.valueOf(next.value))
		it.cost += keystore.CostRow
	}
	if q.reverse {
		q.upper = s.lower
	} else {
		q.lower = s.upper
	}
	return true
}

// valueOf returns the part of a stored value that a query asks for.
func (q *query) valueOf(value []byte) []byte {
	if q.keysOnly {
		return value[:min(len(value), engine.ValueHeaderLen)]
	}
	return value
}

// successor returns the first raw key after another.
func successor(key []byte) []byte { return append(key[:len(key):len(key)], 0) }
