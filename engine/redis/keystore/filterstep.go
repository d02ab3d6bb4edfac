package keystore

import (
	"bytes"

	"pegasus/engine"
)

// FilterStep applies the table's default TTL and compaction rules to some records, and replaces the
// state of the pass (engine.PassStateKey). It does nothing and returns false unless that state is
// still from, so a repeated step cannot apply a rule twice.
//
// The records keep their timetags, because no client has written them: they must not win against
// the writes of another cluster or a bulk load.
func (w *Tx) FilterStep(from, to []byte, keys [][]byte) (applied bool) {
	w.LeaveLoop() // the records are rarely cached
	stateKey, now := []byte(engine.PassStateKey), w.Env.ConfirmedNow()
	if state, _ := w.get(stateKey); !bytes.Equal(state.User, from) || now == engine.NoTime || !w.Env.PrimaryFilters() {
		return false
	}
	find := func(key []byte) []byte {
		v, _ := w.stored(key)
		return v.User
	}
	options := w.Env.TableOptions()
	w.write(write{key: []byte(engine.PassStepKey), gone: true, filtered: true})
	for _, key := range keys {
		stored, _ := w.fetch(key)
		if verdict, expire := options.PassVerdict(now, key, stored, find); verdict != engine.Keep {
			v, _ := engine.ParseValue(engine.DataV1, stored) // PassVerdict keeps a malformed record
			w.noteModified(KeyOf(key))
			w.write(write{
				key: key, value: v.User, expire: expire, gone: verdict == engine.Drop, filtered: true, at: int64(v.Timetag),
			})
		}
	}
	w.put(stateKey, to, 0)
	return true
}

func (m *write) flushFiltered(b *engine.BatchBuilder) {
	if m.gone {
		b.Delete(m.key)
	} else {
		b.Put(m.key, m.expire, uint64(m.at), m.value)
	}
}
