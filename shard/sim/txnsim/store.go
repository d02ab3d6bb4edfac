package txnsim

import (
	"encoding/binary"
	"maps"
	"slices"

	"pegasus/consensus/txn"
)

// store is the data of a replica.
type store struct {
	values   []int32           // values[key] is an index in history.versions.
	slots    map[uint32][]byte // These are the transaction records; slot 0 is the directory.
	receipts map[int32]reply   // It maps an op.id to its reply, so that a retry has no effect.
}

// mutation is an entry of the log.
type mutation struct {
	timestamp      int64
	partitionCount int32        // The table has this count from this mutation on.
	effects        []int32      // These versions become the values of their keys.
	records        []txn.Record // A record without content deletes its slot.
	op             *op          // Unless it is nil, reply is stored as its receipt.
	reply          reply
}

func newStore(keys int) *store {
	s := &store{slots: map[uint32][]byte{}, receipts: map[int32]reply{}}
	for key := range int32(keys) {
		s.values = append(s.values, key)
	}
	return s
}

func (s *store) clone() *store {
	return &store{slices.Clone(s.values), maps.Clone(s.slots), maps.Clone(s.receipts)}
}

func (s *store) apply(h *history, m *mutation) {
	for _, v := range m.effects {
		s.values[h.versions[v].key] = v
	}
	for _, r := range m.records {
		if r.Content == nil {
			delete(s.slots, r.Slot)
		} else {
			s.slots[r.Slot] = r.Content
		}
	}
	if m.op != nil {
		s.receipts[m.op.id] = m.reply
	}
}

func (s *store) read(keys []int32) (versions []int32) {
	for _, key := range keys {
		versions = append(versions, s.values[key])
	}
	return versions
}

// evaluateWrites returns the new version for each write. A write is a triple: an operation, the
// index of its change, and the version that it has read or blindWrite. An effect replaces the whole
// list, so a lost update shows.
func (s *store) evaluateWrites(h *history, writes []int32) (versions []int32) {
	for w := range slices.Chunk(writes, 3) {
		o, base := h.ops[w[0]], w[2]
		c := o.changes[w[1]]
		if base == blindWrite {
			base = s.values[c.key]
		}
		versions = append(versions, h.extend(base, o, c.amount))
	}
	return versions
}

func (s *store) records() []txn.Record {
	return must(txn.ReadRecords(func(slot uint32) []byte { return slices.Clone(s.slots[slot]) }))
}

// filterVersions returns the versions whose keys have hashes that keep accepts.
func (r *run) filterVersions(versions []int32, keep func(hash uint64) bool) []int32 {
	return slices.DeleteFunc(versions, func(v int32) bool { return !keep(r.keyHashes[r.versions[v].key]) })
}

// encode appends numbers to a payload.
func encode(dst []byte, numbers ...int32) []byte {
	for _, n := range numbers {
		dst = binary.BigEndian.AppendUint32(dst, uint32(n))
	}
	return dst
}

func decode(payload []byte) (numbers []int32) {
	for b := range slices.Chunk(payload, 4) {
		numbers = append(numbers, int32(binary.BigEndian.Uint32(b)))
	}
	return numbers
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
