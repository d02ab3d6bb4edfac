package dupsim

import (
	"fmt"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/netcore/invariant"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/sim"
)

// ledger is the ground truth for the checkers. Its maps hold the write with the highest timetag of
// each raw key, over all clusters. They leave out Redis keys and watermarks.
type ledger struct {
	lastNumber      int
	newestCommitted map[string]record
	newestAcked     map[string]record
	// plainDeletes instead holds the last committed deletion of each key that left no tombstone.
	plainDeletes map[string]record
}

// record is the state of a key. An empty value means deleted, and the zero record means absent.
type record struct {
	timetag uint64
	value   string
}

func (l *ledger) init() {
	l.newestCommitted, l.newestAcked, l.plainDeletes = map[string]record{}, map[string]record{}, map[string]record{}
}

// differByPlainDelete reports whether two clusters differ only by a deletion without a tombstone,
// which one made before the duplication began and the other got from the log.
func (l *ledger) differByPlainDelete(key string, a, b record) bool {
	deleted := l.plainDeletes[key]
	return a == record{} && b == deleted || b == record{} && a == deleted
}

// nextNumber returns a number that is unique in the run, for a value or a hash key.
func (l *ledger) nextNumber() int {
	l.lastNumber++
	return l.lastNumber
}

// String describes the record.
func (w record) String() string {
	if w == (record{}) {
		return "nothing"
	}
	what := fmt.Sprintf("%.20q", w.value)
	if engine.TimetagDeleted(w.timetag) {
		what = "a deletion"
	}
	return fmt.Sprintf("%s of cluster %d at %d", what, engine.TimetagCluster(w.timetag), engine.TimetagTimestamp(w.timetag)-sim.Epoch)
}

// parseRecord parses a record in the format of a store.
func parseRecord(raw []byte) record {
	v, err := engine.ParseValue(engine.DataV1, raw)
	if err != nil {
		invariant.Assertf(false, "a record: %v", err)
	}
	return record{v.Timetag, string(v.User)}
}

// parseBatchRecord parses a record of a mutation. A deletion without a tombstone gets the
// mutation's timestamp.
func parseBatchRecord(at int64, cluster uint8, rec engine.Record) record {
	if rec.Delete {
		return record{timetag: engine.Timetag(at, cluster, true)}
	}
	return parseRecord(rec.Value)
}

func hashOf(key []byte) uint64 {
	hash, ok := engine.KeyHash(key)
	invariant.Assertf(ok, "key %q has no hash", key)
	return hash
}

// noteCommitted records a mutation of a cluster. Of two records with equal timetags, the later one
// counts.
func (l *ledger) noteCommitted(cluster uint8, m *consensus.Mutation) {
	for r := engine.ReadBatch(m.Batch); r.Next(); {
		w := parseBatchRecord(m.Timestamp, cluster, r.Record())
		if duplicate.IsWatermark(r.Record().Key) || w.timetag == erasedTimetag || isRedis(r.Record().Key) {
			continue
		}
		key := string(r.Record().Key)
		if r.Record().Delete {
			l.plainDeletes[key] = w
		}
		if old, ok := l.newestCommitted[key]; !ok || w.timetag>>1 >= old.timetag>>1 {
			l.newestCommitted[key] = w
		}
	}
}

// noteAcked records an acknowledged write. If it has a key twice, the last record counts.
func (l *ledger) noteAcked(timetag uint64, items []item) {
	for _, it := range items {
		if timetag >= l.newestAcked[string(it.key)].timetag {
			l.newestAcked[string(it.key)] = record{timetag, it.value}
		}
	}
}
