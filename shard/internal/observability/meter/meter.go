// Package meter counts the requests that a shard serves. All counters are plain fields of the
// owning loop; readers get copies.
//
// Counting reads no clock: a request's arrival time is the start of its turn, and the reply time is
// read once for all requests that are answered together. Requests of one kind that share both times
// are counted as a run: each costs three additions, and the histogram is updated once.
package meter

import (
	"math"
	"time"

	"pegasus/netcore/metric"
	"pegasus/netcore/proto"
)

// Kind is a kind of request, as metrics distinguish them.
type Kind uint8

const (
	None Kind = iota
	Get
	TTL
	MultiGet
	BatchGet
	SortkeyCount
	Scan
	RedisRead
	TransactionRead
	Put
	MultiPut
	Remove
	MultiRemove
	Incr
	CheckAndSet
	CheckAndMutate
	RedisWrite
	Transaction
	Kinds // their number
)

// names are those of the metrics of Apache Pegasus, which has no separate ones for ttl and
// sortkey_count.
var names = [Kinds]string{
	Get: "get", TTL: "ttl", MultiGet: "multi_get", BatchGet: "batch_get", SortkeyCount: "sortkey_count", Scan: "scan",
	Put: "put", MultiPut: "multi_put", Remove: "remove", MultiRemove: "multi_remove", Incr: "incr",
	CheckAndSet: "check_and_set", CheckAndMutate: "check_and_mutate",
	RedisRead: "redis_read", RedisWrite: "redis_write", TransactionRead: "transaction_read", Transaction: "transaction",
}

var kindOf = [math.MaxUint8 + 1]Kind{
	proto.CodeGet: Get, proto.CodeTTL: TTL, proto.CodeMultiGet: MultiGet, proto.CodeBatchGet: BatchGet,
	proto.CodeSortkeyCount: SortkeyCount, proto.CodeGetScanner: Scan, proto.CodeScan: Scan,
	proto.CodePut: Put, proto.CodeMultiPut: MultiPut, proto.CodeRemove: Remove, proto.CodeMultiRemove: MultiRemove,
	proto.CodeIncr: Incr, proto.CodeCheckAndSet: CheckAndSet, proto.CodeCheckAndMutate: CheckAndMutate,
	proto.CodeRedisRead: RedisRead, proto.CodeRedisWrite: RedisWrite,
	proto.CodeTransactionRead: TransactionRead, proto.CodeTransaction: Transaction,
}

// KindOf is the kind of a data request.
func KindOf(code proto.Code) Kind { return kindOf[code] }

func (k Kind) String() string { return names[k] }

// Write reports whether requests of this kind write.
func (k Kind) Write() bool { return k >= Put }

// Requests are the answered requests of one kind.
type Requests struct {
	Bytes   uint64           // of the records returned, or of those written
	Units   uint64           // capacity units as in Apache Pegasus: 4 KiB, rounded up
	Latency metric.Histogram // nanoseconds from the beginning of the turn that read the request to its answer
}

// unitShift: a capacity unit is 4 KiB.
const unitShift = 12

// Meter counts for one replica. A kind of request costs its 2.3 KiB when the first one comes.
type Meter [Kinds]*Requests

// Traffic counts the requests that a replica has served since it was opened.
type Traffic struct {
	Reads, Writes         uint64
	ReadBytes, WriteBytes uint64
}

// Traffic sums up the kinds.
func (m *Meter) Traffic() (t Traffic) {
	for k, r := range m {
		switch {
		case r == nil:
		case Kind(k).Write():
			t.Writes += r.Latency.Count()
			t.WriteBytes += r.Bytes
		default:
			t.Reads += r.Latency.Count()
			t.ReadBytes += r.Bytes
		}
	}
	return t
}

// Copy copies another meter into reused memory. Unchanged kinds are skipped.
func (m *Meter) Copy(from *Meter) {
	for k, r := range from {
		switch mine := m[k]; {
		case r == nil:
			m[k] = nil // a reopened replica counts from zero
		case mine == nil:
			c := *r
			m[k] = &c
		case mine.Latency.Count() != r.Latency.Count() || mine.Bytes != r.Bytes:
			*mine = *r
		}
	}
}

// Warm prefetches the counters of gets and puts.
func (m *Meter) Warm() (sum uint64) {
	for _, r := range [...]*Requests{m[Get], m[Put]} {
		if r != nil {
			sum += r.Units
		}
	}
	return sum
}

// Run counts requests of one replica that are answered together. The meter has them after End.
type Run struct {
	Meter *Meter
	// Budget, if not nil, pays for the bytes that are read.
	Budget *int64
	Now    int64 // when they are answered

	at    int64 // when they came, for all of them
	n     uint64
	bytes uint64
	more  uint64 // capacity units beyond one for each
	code  proto.Code
}

// Next continues with a request that arrived at at. It is separate from Add so that both are
// inlined.
func (r *Run) Next(code proto.Code, at int64) {
	if at != r.at || code != r.code {
		r.change(code, at)
	}
}

// Add counts a request that was answered.
func (r *Run) Add(bytes int) {
	r.n++
	r.bytes += uint64(bytes)
	r.more += uint64(bytes >> unitShift)
}

func (r *Run) change(code proto.Code, at int64) {
	r.End()
	r.at, r.code = at, code
}

// End adds the counts of the run to the meter.
func (r *Run) End() {
	if r.n == 0 {
		return
	}
	k := kindOf[r.code]
	m := r.Meter[k]
	if m == nil {
		m = new(Requests)
		r.Meter[k] = m
	}
	m.Bytes += r.bytes
	m.Units += r.n + r.more
	m.Latency.RecordN(r.Now-r.at, r.n)
	if r.Budget != nil && !k.Write() {
		*r.Budget -= int64(r.bytes)
	}
	r.n, r.bytes, r.more = 0, 0, 0
}

// Throttled counts the reads or the writes of a replica that its table's rate limits held back.
type Throttled struct{ Delayed, Rejected uint64 }

// Failures counts rejected requests by error.
type Failures struct {
	Reads, Writes [math.MaxUint8 + 1]uint64 // index: proto.ErrCode
}

// Count records a rejected request.
func (f *Failures) Count(code proto.Code, err proto.ErrCode) {
	switch {
	case code.IsWrite():
		f.Writes[err]++
	case code.IsRead():
		f.Reads[err]++
	}
}

// Add sums up.
func (f *Failures) Add(o *Failures) {
	for i := range f.Reads {
		f.Reads[i] += o.Reads[i]
		f.Writes[i] += o.Writes[i]
	}
}

// TableFailures counts rejected requests by the ID of their table.
type TableFailures map[int32]int64

// maxFailingTables bounds TableFailures, because a client can send any ID.
const maxFailingTables = 1024

// Add counts n failures. Those of too many tables count for ID 0.
func (f *TableFailures) Add(table int32, n int64) {
	if *f == nil {
		*f = TableFailures{}
	}
	if len(*f) >= maxFailingTables && (*f)[table] == 0 {
		table = 0
	}
	(*f)[table] += n
}

// Log counts the writes of a shard's log.
type Log struct {
	Took    metric.Histogram // nanoseconds of a write and its sync
	Records metric.Histogram // per write
	Bytes   metric.Histogram // per write
}

// Wrote records a write.
func (l *Log) Wrote(took time.Duration, records, bytes int) {
	l.Took.Record(int64(took))
	l.Records.Record(int64(records))
	l.Bytes.Record(int64(bytes))
}
