package rrdb

import (
	"bytes"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Scanner is a scan: GET_SCANNER makes it and is its first batch, each SCAN is another one. The snapshot is that of the
// first batch; expiry is judged by the time of the batch, see renewal.
//
// The caller keeps scanners that are Unfinished in a table under handles that it draws (positive, a new one per batch),
// and drops them when nobody has come for them. A batch goes like any Read; between Run and AppendReply:
//
//	if sc.Unfinished() { sc.SetHandle(table.put(sc)) }
//
// and a scanner that is not Unfinished is closed after its reply.
//
// An iterator that reads from memory only dies at the first block that is not there, and its snapshot with it. A scan
// that outlives its first batch must therefore have an iterator that may block, so a first batch that was read from
// memory and turns out not to be the last says WouldBlock and is read again. A scan in total order does not even try.
//
// Who has come for a second batch will come for more. So from then on the iterator is asked for the
// rows of several batches at a time, and those that follow are answered from memory: the way to
// where blocking is allowed and back costs more than reading 100 rows.
type Scanner struct {
	rangeRead
	batch   int
	handle  int64
	total   bool // walks the whole partition, not one hash key
	later   bool // not the first batch
	follows bool // see FollowsRecords
	invalid bool
	empty   bool // nothing to scan: a reply of its own kind
}

// NewScanner makes the scanner of a GET_SCANNER. An error means that the arguments do not decode.
func NewScanner(store engine.Store, env *Env, args []byte) (*Scanner, error) {
	var m proto.GetScannerRequest
	if err := m.DecodeArgs(args); err != nil {
		return nil, err
	}
	s := &Scanner{}
	s.init(store, env)
	s.hashFilter = filter{kind: m.HashFilterType, pattern: bytes.Clone(m.HashFilter)}
	s.sortFilter = filter{kind: m.SortFilterType, pattern: bytes.Clone(m.SortFilter)}
	s.invalid = !m.HashFilterType.Valid() || !m.SortFilterType.Valid() || !ValidKey(m.Start) ||
		s.hashFilter.prefix() && !validHashKey(m.HashFilter)
	if s.invalid {
		s.end = complete
		return s, nil
	}
	s.batch = env.Limits.ScanMaxIter
	if m.BatchSize > 0 {
		s.batch = min(s.batch, int(m.BatchSize))
	}
	s.maxCount, s.maxIter, s.most = s.batch, env.Limits.ScanMaxIter, env.Limits.scanBytes()
	s.noValue, s.withExpire, s.countOnly = m.NoValue, m.ReturnExpire.Or(false), m.OnlyReturnCount.Or(false)
	if m.Digest.Or(false) {
		s.batch = digestBatch
		s.maxCount, s.maxIter, s.digests, s.buckets = digestBatch, digestBatch, new(proto.Digests), bytes.Clone(m.Buckets)
	}
	s.validateHash = m.ValidateHash.Or(true)
	s.among, s.index = max(m.Partitions, 0), m.Partition
	s.setRange(&m)
	return s, nil
}

// digestBatch is how many records one batch of digests looks at.
const digestBatch = 100_000

// endOfAll is the stop key of clients that scan everything. Those of Java, Go and Python go on
// after the last key that they have seen when their context is gone, and not all say full_scan
// then: without this the answer would end with that record's hash key, and the client would take it
// for the end of the partition. No scan of one hash key has this stop key.
var endOfAll = []byte{0xff, 0xff}

// setRange works out what the iterator may see. Hash keys are ordered by length first, so a prefix filter can only move
// the start. The stop key does not bound the iterator, see rangeRead.
func (s *Scanner) setRange(m *proto.GetScannerRequest) {
	hashKey, _, _ := engine.SplitKey(m.Start)
	s.total = WholePartition(m)
	start, startInclusive := append(s.mem.start[:0], m.Start...), m.StartInclusive
	if s.hashFilter.prefix() {
		if prefix := engine.AppendKey(nil, s.hashFilter.pattern, nil); bytes.Compare(prefix, start) > 0 {
			start, startInclusive = prefix, true
		}
	}
	if emptyRange(start, startInclusive, m.Stop, m.StopInclusive) {
		s.empty, s.end = true, complete
		return
	}
	s.far, s.farInclusive = append(s.mem.stop[:0], m.Stop...), m.StopInclusive
	s.opts.Lower = lowerBound(start, startInclusive)
	if s.total {
		s.opts.NoFillCache = true
		return
	}
	s.opts.Upper = engine.AppendNextHashKey(s.mem.next[:0], hashKey)
}

// Run goes on with the current batch; see Read.
func (s *Scanner) Run(tier engine.Tier, budget engine.SliceLimit) (State, error) {
	s.mayBlock = tier == engine.TierAll
	state, err := s.run(tier, budget)
	if s.end == blocked {
		s.end, state = running, WouldBlock
	}
	return state, err
}

// renewal returns the present version of a record that has expired since the scan took its
// snapshot, if that is alive. The scan would otherwise miss a key whose expiry is renewed all the
// time.
func (r *rangeRead) renewal(key []byte, expire uint32) (v engine.Value, exist bool, err error) {
	if expire <= r.viewed {
		return v, false, nil
	}
	if !r.mayBlock {
		r.end = blocked
		return v, false, nil
	}
	var gets engine.GetBatch
	gets.Add(key)
	r.store.MultiGet(&gets, engine.TierAll)
	if gets.Outcome(0) == engine.Failed {
		return v, false, gets.Err(0)
	}
	return r.env.Live(gets.Outcome(0), gets.Value(0))
}

func (s *Scanner) run(tier engine.Tier, budget engine.SliceLimit) (State, error) {
	if s.end != running {
		return s.rangeRead.Run(tier, budget)
	}
	if tier == engine.TierCache && (s.later || s.total) {
		if s.takeRows(); s.end == running && !s.dry {
			return WouldBlock, nil
		}
		return s.rangeRead.Run(tier, budget)
	}
	if tier == engine.TierAll && s.it != nil && s.opts.Tier == engine.TierCache {
		s.restart()
	}
	state, err := s.rangeRead.Run(tier, budget)
	if state == Done && s.end == limited && tier == engine.TierCache {
		s.restart()
		return WouldBlock, nil
	}
	return state, err
}

// Cut ends a batch that is Crowded with what it has: the scan goes on with the next one. It is Done
// then, or WouldBlock when what it has was read from memory and must be read again.
func (s *Scanner) Cut() State {
	if s.opts.Tier == engine.TierCache {
		s.restart()
		return WouldBlock
	}
	s.end = limited
	return Done
}

// Long tells whether this batch is one of many: the scan is of a whole partition, or has had a batch before.
func (s *Scanner) Long() bool { return s.total || s.later }

// Unfinished tells whether there is more to scan after a batch that is Done.
func (s *Scanner) Unfinished() bool { return s.end == limited }

// SetHandle sets the context id that the reply of this batch names.
func (s *Scanner) SetHandle(handle int64) { s.handle = handle }

// Resumable tells whether the client can go on without this scanner: it opens another one behind
// the last record of the batch. After a batch without records it would begin anew, and see or count
// records twice.
func (s *Scanner) Resumable() bool { return s.mem.kvs.N > 0 }

// FollowsRecords reports whether the previous batch was Resumable, so that the client can do
// without the current one.
func (s *Scanner) FollowsRecords() bool { return s.follows }

// NextBatch begins the batch of a SCAN. Only a scanner that is Unfinished has one. Unlike the first batch it looks at no
// more records than it may return, so it can come out empty and still be Unfinished (recorded).
func (s *Scanner) NextBatch(env *Env) {
	if rows := &s.mem.rows; rows.Len() > 0 {
		s.ahead = min(aheadBytes*rows.Len()/max(rows.Bytes(), 1), sliceRows)
	}
	// What the iterator sees is complete, also when the partition has been split meanwhile.
	version, previous := s.env.PartitionVersion, s.env.Now()
	s.env = *env
	s.env.PartitionVersion = version
	s.env.SetNow(max(previous, env.Now()))
	s.clear()
	s.maxIter, s.later, s.handle = s.batch, true, proto.ScanNone
}

// AppendReply appends the result struct of the batch. It is called once per batch.
func (s *Scanner) AppendReply(dst []byte) []byte {
	reply := proto.ScanResponse{GPID: s.env.GPID, Server: s.env.Server}
	switch {
	case s.invalid:
		reply.Error = proto.StorageInvalidArgument
	case s.empty: // context id 0, no count
	case s.end == failed:
		reply.Error = storageStatus(s.err)
	default:
		reply.KVs, reply.Context = s.results(), proto.ScanCompleted
		reply.Count, reply.HasCount = int32(s.count), s.countOnly
		switch {
		case s.digests == nil:
		case len(s.buckets) == 0:
			reply.Digests = s.digests.Append(nil)
		default:
			reply.Digests = []byte{1} // says that values are digests
		}
		if s.end == limited {
			reply.Context = s.handle
		} else if s.end == timedOut {
			reply.Error, reply.Context = proto.StorageIncomplete, proto.ScanNone
		}
	}
	dst = reply.AppendResult(dst)
	s.follows = s.Resumable()
	if s.Unfinished() && s.bytes > keptBytes {
		s.shrink()
	}
	return dst
}

// aheadBytes is how much is read ahead for a scan, going by the rows that it had last.
const aheadBytes = 128 << 10

// shrink gives back the memory of large results before the scanner is parked and keeps only the rows still to be taken.
func (s *Scanner) shrink() {
	var rest engine.Rows
	n := 0
	s.mem.rows.Each(func(key, value []byte) bool {
		if n++; n > s.taken {
			rest.Append(key, value)
		}
		return true
	})
	s.mem.kvs.reset()
	s.mem.rows, s.mem.kvs, s.taken, s.past = rest, results{}, 0, 0 // the arena stays, since it has the bounds
	s.mem.ends, s.mem.turned = nil, nil
}

// AppendNoScannerReply appends the result of a SCAN whose context is unknown or has expired.
func AppendNoScannerReply(dst []byte, env *Env) []byte {
	reply := proto.ScanResponse{Error: proto.StorageNotFound, GPID: env.GPID, Server: env.Server}
	return reply.AppendResult(dst)
}
