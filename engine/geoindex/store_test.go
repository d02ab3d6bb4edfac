package geoindex

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// tables is an in-memory Store that answers synchronously.
type tables struct {
	t           testing.TB
	data, index map[string]proto.KeyValue
	now         time.Time
	partitions  int // of the index
	known       int // the count that Partitions reports
	page        int // records per scan reply
	scanners    map[int64]proto.GetScannerRequest
	requests    int
}

func newTables(t testing.TB) *tables {
	return &tables{
		t: t, data: map[string]proto.KeyValue{}, index: map[string]proto.KeyValue{}, now: time.Unix(epoch+1e8, 0),
		partitions: 4, known: 4, page: 7, scanners: map[int64]proto.GetScannerRequest{},
	}
}

var errLost = errors.New("the answer is lost")

func (m *tables) Do(requests []Request) {
	for i := range requests {
		m.serve(&requests[i])
	}
}

func (m *tables) Doubtful(err error) bool  { return errors.Is(err, errLost) }
func (m *tables) Partitions() (int, error) { return m.known, nil }
func (m *tables) Now() time.Time           { return m.now }

func (m *tables) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// pass lets time go by.
func (m *tables) pass(d time.Duration) {
	m.now = m.now.Add(d)
	for _, table := range []map[string]proto.KeyValue{m.data, m.index} {
		maps.DeleteFunc(table, func(_ string, kv proto.KeyValue) bool {
			return kv.Expire != 0 && int64(kv.Expire) <= m.now.Unix()-epoch
		})
	}
}

func (m *tables) serve(r *Request) {
	m.requests++
	table := m.data
	if r.Index {
		table = m.index
	}
	switch r.Code {
	case proto.CodeGet:
		raw, err := proto.DecodeBlobArg(r.Args)
		m.must(err)
		answer := proto.ReadResponse{Error: proto.StorageNotFound}
		if kv, exist := table[string(raw)]; exist {
			answer = proto.ReadResponse{Value: kv.Value}
		}
		r.Result = answer.AppendResult(nil)
	case proto.CodeCheckAndMutate:
		r.Result = m.mutate(table, r.Args).AppendResult(nil)
	case proto.CodeGetScanner:
		var req proto.GetScannerRequest
		m.must(req.DecodeArgs(r.Args))
		r.Result = m.scan(table, r, req).AppendResult(nil)
	case proto.CodeScan:
		id, err := proto.DecodeScanArgs(r.Args)
		m.must(err)
		answer := &proto.ScanResponse{Error: proto.StorageNotFound}
		if id%3 != 0 { // the others are lost
			answer = m.scan(table, r, m.scanners[id])
		}
		r.Result = answer.AppendResult(nil)
	default:
		m.t.Fatal(r.Code)
	}
}

func (m *tables) mutate(table map[string]proto.KeyValue, args []byte) *proto.CheckResponse {
	var req proto.CheckAndMutateRequest
	m.must(req.DecodeArgs(args))
	old, exist := table[string(Key{req.HashKey, req.CheckSortKey}.raw())]
	answer := &proto.CheckResponse{ValueReturned: true, ValueExist: exist, Value: old.Value}
	if exist != (req.CheckType == proto.CheckBytesEqual) || string(old.Value) != string(req.CheckOperand) {
		answer.Error = proto.StorageTryAgain
		return answer
	}
	list := req.Mutations.Reader()
	for range req.Mutations.N {
		change := list.Mutation()
		raw := Key{req.HashKey, change.SortKey}.raw()
		delete(table, string(raw))
		if change.Op == proto.MutatePut {
			table[string(raw)] = proto.KeyValue{Key: raw, Value: change.Value, Expire: change.Expire, HasExpire: true}
		}
	}
	return answer
}

func (m *tables) scan(table map[string]proto.KeyValue, r *Request, req proto.GetScannerRequest) *proto.ScanResponse {
	part := r.Hash % uint64(m.partitions)
	answer := &proto.ScanResponse{Context: proto.ScanCompleted, GPID: proto.GPID{Part: int32(part)}}
	var keys []string
	for raw, kv := range table {
		if raw >= string(req.Start) && raw < string(req.Stop) && proto.RawKeyHash(kv.Key)%uint64(m.partitions) == part {
			keys = append(keys, raw)
		}
	}
	slices.Sort(keys)
	if len(keys) > m.page {
		req.Start, keys = []byte(keys[m.page]), keys[:m.page]
		answer.Context = int64(len(m.scanners) + 1)
		m.scanners[answer.Context] = req
	}
	for _, raw := range keys {
		answer.KVs.AddKeyValue(table[raw])
	}
	return answer
}
