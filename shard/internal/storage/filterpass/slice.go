package filterpass

import (
	"bytes"
	"sync"
	"time"

	"pegasus/engine"
	"pegasus/engine/rrdb"
)

// The limits of a slice, and of the records in it that a step writes. A larger record is alone in
// its step.
const (
	sliceRows  = 4096
	sliceBytes = 1 << 20
	stepKeys   = 512
	stepBytes  = 256 << 10
)

// The costs by which Pace limits a server to reading a million records or 128 MiB per second, and
// to writing 100,000 records or 32 MiB.
const (
	readCost     = time.Microsecond
	readKiBCost  = time.Second / (128 << 10)
	writeCost    = 10 * time.Microsecond
	writeKiBCost = time.Second / (32 << 10)
)

// Pace limits the passes of all replicas of a server together. The zero value is ready.
type Pace struct {
	mu   sync.Mutex
	free int64 // when all work so far is paid for, on the server's monotonic clock
}

// charge adds work, and returns how long its replica must wait.
func (p *Pace) charge(now int64, cost time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = max(p.free, now) + int64(cost)
	return time.Duration(p.free - now)
}

// slice is the result of reading consecutive records.
type slice struct {
	keys [][]byte // of those that need a change
	next []byte   // where the next slice starts; nil at the end of the store
	cost time.Duration
}

// readSlice reads the records from a raw key on. It blocks.
func readSlice(records *finder, env *rrdb.Env, from []byte) (s slice, err error) {
	it, err := records.store.NewIterator(engine.IterOptions{Lower: from, Tier: engine.TierAll, NoFillCache: true})
	if err != nil {
		return s, err
	}
	defer it.Close()
	var rows engine.Rows
	more, _, err := it.Next(&rows, engine.SliceLimit{MaxRows: sliceRows, MaxBytes: sliceBytes})
	if err != nil {
		return s, err
	}
	options, read, written := env.TableOptions(), 0, 0
	var last []byte
	for row := rows.Cursor(); row.Next(); read++ {
		if verdict, _ := options.PassVerdict(env.NowEpoch, row.Key, row.Value, records.find); verdict != engine.Keep {
			size := len(row.Key) + len(row.Value)
			if len(s.keys) == stepKeys || written > 0 && written+size > stepBytes {
				more = true
				break
			}
			s.keys, written = append(s.keys, bytes.Clone(row.Key)), written+size
		}
		last = row.Key
	}
	if more {
		s.next = append(bytes.Clone(last), 0)
	}
	s.cost = time.Duration(read)*readCost + time.Duration(rows.Bytes()>>10)*readKiBCost +
		time.Duration(len(s.keys))*writeCost + time.Duration(written>>10)*writeKiBCost
	return s, nil
}

// finder looks up records. It remembers the last one, because the elements of a Redis collection
// all ask for the same head.
type finder struct {
	store engine.Store
	get   engine.GetBatch
	err   error
}

// find returns the user data of a record, expired or not, or nil. It is valid until the next call.
func (f *finder) find(key []byte) []byte {
	if f.get.Len() == 0 || !bytes.Equal(f.get.Key(0), key) {
		f.get.Reset()
		f.get.Add(key)
		f.store.MultiGet(&f.get, engine.TierAll)
	}
	switch f.get.Outcome(0) {
	case engine.Failed:
		f.err = f.get.Err(0)
	case engine.Found:
		v, _ := engine.ParseValue(engine.DataV1, f.get.Value(0))
		return v.User
	}
	return nil
}
