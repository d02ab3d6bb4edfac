package clientlib

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"

	"pegasus/netcore/proto"
)

// ScannerOptions are the options of scanners. nil means those of NewScanOptions.
//
// Caution: the defaults include the start, but a literal such as &ScannerOptions{NoValue: true}
// excludes it. Begin with NewScanOptions, or use Table.Range.
type ScannerOptions struct {
	BatchSize      int // records that are asked for at once; servers have a limit of their own
	StartInclusive bool
	StopInclusive  bool
	HashKeyFilter  Filter
	SortKeyFilter  Filter
	NoValue        bool // leave the values out
	ReturnTTL      bool // fill in Record.TTL and Record.Expires
	// OneState reads each partition, or hash key, as it was when its first record was read. If the
	// server loses that state, the scan ends with ErrStateLost; otherwise it goes on with a later
	// one.
	OneState bool
	// Stored returns the head and the chunks of a large Redis string, as a change feed does.
	// Otherwise such a string is one record, if it has at most 64 MiB.
	Stored bool
	// OnUnreadable, if set, makes the scan pass over records in damaged files instead of failing,
	// and is called for each gap. The records behind a gap may be of a later state.
	OnUnreadable func(Gap)
}

// NewScanOptions returns the defaults, those of the official client.
func NewScanOptions() *ScannerOptions { return &ScannerOptions{BatchSize: 1000, StartInclusive: true} }

// Scanner goes through records. It is for one goroutine at a time.
type Scanner interface {
	// Next returns the next record, or completed. After an error, also that of ctx, it may be called again and goes on
	// where it was.
	Next(ctx context.Context) (completed bool, hashKey, sortKey, value []byte, err error)
	// NextRecord is Next with everything that is known of the record; nil is the end.
	NextRecord(ctx context.Context) (*Record, error)
	// All goes through the rest. It stops after the first error.
	All(ctx context.Context) iter.Seq2[*Record, error]
	// Token says where the scanner is, behind the last record that it returned, for Table.ResumeScanner. It is good for
	// days and for other processes.
	Token() []byte
	// Close gives up what the servers keep for it. It is always nil.
	Close() error
}

// ErrPartitionsChanged is returned by scanners of a whole table when the number of its partitions has changed since they
// began, for records have moved between partitions. It is of class ErrRetriable: begin anew.
var ErrPartitionsChanged = errors.New("the table was split during the scan")

// ErrScannerClosed is returned by a scanner after Close.
var ErrScannerClosed = errors.New("scanner is closed")

// ErrToken is returned for a token that no scanner of this table, or no feed of changes, has made.
var ErrToken = errors.New("bad scanner token")

// The range of a whole partition. Raw keys of two bytes and more lie in it; a hash key of 65535 bytes does not exist.
var (
	firstKey = []byte{0x00, 0x00}
	lastKey  = []byte{0xff, 0xff}
)

// orDefaults copies the options, since the scanner outlives the call.
func (o *ScannerOptions) orDefaults() *ScannerOptions {
	if o == nil {
		return NewScanOptions()
	}
	own := *o
	own.HashKeyFilter.Pattern = bytes.Clone(o.HashKeyFilter.Pattern)
	own.SortKeyFilter.Pattern = bytes.Clone(o.SortKeyFilter.Pattern)
	if own.BatchSize <= 0 {
		own.BatchSize = 1000
	}
	return &own
}

// GetScanner returns a scanner of the records of a hash key from one sort key to another, in ascending order. An empty stop
// means the end of the hash key. The first request is sent when the first record is read.
func (t *Table) GetScanner(_ context.Context, hashKey, startSortKey, stopSortKey []byte, o *ScannerOptions) (Scanner, error) {
	if len(hashKey) == 0 || len(hashKey) > maxHashKey {
		return nil, t.refused(proto.CodeGetScanner, wrongKey{len(hashKey)})
	}
	o = o.orDefaults()
	start, _ := RawKey(nil, hashKey, startSortKey)
	s := &scanner{t: t, opt: o, kind: scanHashKey, app: t.ID()}
	s.cur = &partScan{
		t: t, app: s.app, hash: proto.KeyHash(hashKey), opt: o, start: start, begins: o.StartInclusive || len(startSortKey) == 0,
		ends: o.StopInclusive, size: int32(o.BatchSize),
	}
	if len(stopSortKey) > 0 {
		s.cur.stop, _ = RawKey(nil, hashKey, stopSortKey)
	} else {
		raw, _ := RawKey(nil, hashKey, nil)
		s.cur.stop, s.cur.ends = successor(raw), false
	}
	s.first, s.startIncluded = s.cur.start, s.cur.begins
	if bytes.Compare(s.cur.start, s.cur.stop) > 0 {
		s.cur.over = true
	}
	return s, nil
}

// unscanned is the error of a scan that does not go on for now.
func (t *Table) unscanned(cause error) error {
	return &OpError{Op: "SCAN", Table: t.name, Partition: -1, Class: ErrRetriable, Cause: cause}
}

// successor is the first key behind all that begin with prefix (spec rrdb 3).
func successor(prefix []byte) []byte {
	next := bytes.TrimRight(prefix, "\xff")
	next = slices.Clone(next)
	if len(next) > 0 {
		next[len(next)-1]++
	}
	return next
}

// GetUnorderedScanners returns at most maxSplitCount scanners that together go through the whole table, in no order. They
// may be used concurrently, one goroutine each.
func (t *Table) GetUnorderedScanners(ctx context.Context, maxSplitCount int, o *ScannerOptions) ([]Scanner, error) {
	if maxSplitCount <= 0 {
		return nil, t.refused(proto.CodeGetScanner, argument("at most %d scanners: want at least 1", maxSplitCount))
	}
	if ctx.Err() != nil {
		return nil, t.unscanned(ended(ctx))
	}
	m := t.routing.Load().m
	count := len(m.Entries)
	out := make([]Scanner, 0, min(count, maxSplitCount))
	for i := range min(count, maxSplitCount) {
		s := &scanner{t: t, opt: o.orDefaults(), kind: scanUnordered, app: m.App, count: int32(count)}
		for part := i; part < count; part += min(count, maxSplitCount) {
			s.rest = append(s.rest, int32(part))
		}
		out = append(out, s)
	}
	return out, nil
}

// The kinds of scanners, as in tokens.
const (
	scanHashKey byte = iota
	scanUnordered
	scanOrdered
)

// scanner is a Scanner of one hash key or of some partitions, one after the other.
type scanner struct {
	t      *Table
	opt    *ScannerOptions
	kind   byte
	app    int32 // ID of the table
	count  int32 // partitions of the table
	rest   []int32
	part   int32 // that cur reads
	cur    *partScan
	first  []byte // where cur began
	last   []byte // raw key of the last record of cur that was returned, nil for none
	closed bool

	startIncluded bool // first is
}

// NextRecord implements Scanner.
func (s *scanner) NextRecord(ctx context.Context) (*Record, error) {
	if s.closed {
		return nil, s.t.refused(proto.CodeScan, ErrScannerClosed)
	}
	for {
		if s.cur == nil {
			if len(s.rest) == 0 {
				return nil, nil
			}
			s.open(s.rest[0], firstKey, true)
			s.rest = s.rest[1:]
		}
		if err := s.cur.fill(ctx); err != nil {
			return nil, err
		}
		if len(s.cur.batch) > 0 {
			r, raw := s.cur.next()
			s.last = raw
			return &r, nil
		}
		if s.kind == scanHashKey {
			return nil, nil
		}
		// A partition that was split meanwhile has handed records to its child, and nobody else would notice.
		if err := s.t.unsplit(ctx, s.app, s.count, len(s.rest) == 0); err != nil {
			return nil, err
		}
		s.cur, s.last = nil, nil
	}
}

// open begins with a partition.
func (s *scanner) open(part int32, start []byte, inclusive bool) {
	s.part, s.first, s.startIncluded = part, start, inclusive
	s.cur = s.t.wholePartition(s.app, part, start, inclusive, s.opt, s.opt.BatchSize)
}

func (t *Table) wholePartition(app, part int32, start []byte, inclusive bool, o *ScannerOptions, batch int) *partScan {
	return &partScan{t: t, app: app, hash: uint64(part), opt: o, full: true, start: start, begins: inclusive, stop: lastKey, size: int32(batch)}
}

// Narrow has a scan of a whole partition return no records of another one, as far as the table is
// being split and one server has both.
func (t *Table) Narrow(r *proto.GetScannerRequest, part int) {
	if m := t.routing.Load().m; m != nil && m.Splitting() {
		r.Partitions, r.Partition = int32(len(m.Entries)), int32(part)
	}
}

// unsplit fails when the table has another number of partitions than it had; at the end of a scan
// it asks meta. Of a table that has lost its name nobody knows.
func (t *Table) unsplit(ctx context.Context, app, count int32, atEnd bool) error {
	if atEnd {
		ctx, cancel := t.client.bounded(ctx)
		defer cancel()
		if err := t.ask(ctx); err != nil {
			return t.unscanned(causeOf(err))
		}
	}
	m := t.routing.Load().m
	if m.App != app {
		return t.replaced()
	}
	if len(m.Entries) != int(count) {
		return t.unscanned(ErrPartitionsChanged)
	}
	return nil
}

// Next implements Scanner.
func (s *scanner) Next(ctx context.Context) (completed bool, hashKey, sortKey, value []byte, err error) {
	return plainNext(s.NextRecord(ctx))
}

func plainNext(r *Record, err error) (bool, []byte, []byte, []byte, error) {
	if r == nil {
		return err == nil, nil, nil, nil, err
	}
	return false, r.HashKey, r.SortKey, r.Value, nil
}

// All implements Scanner.
func (s *scanner) All(ctx context.Context) iter.Seq2[*Record, error] { return allOf(ctx, s) }

func allOf(ctx context.Context, s Scanner) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		for {
			r, err := s.NextRecord(ctx)
			if err == nil && r == nil || !yield(r, err) || err != nil {
				return
			}
		}
	}
}

// Close implements Scanner.
func (s *scanner) Close() error {
	if !s.closed && s.cur != nil {
		s.cur.close()
	}
	s.closed = true
	return nil
}
