package rdb

import (
	"encoding/binary"

	"pegasus/engine/redis/keystore"
)

const rawIDSize = 16

// The flags of an entry.
const (
	entryDeleted     = 1
	entrySharesNames = 2
)

func streamIDOf(raw []byte) keystore.StreamID {
	return keystore.StreamID{MS: binary.BigEndian.Uint64(raw), Seq: binary.BigEndian.Uint64(raw[8:])}
}

func (r *reader) rawID() keystore.StreamID { return streamIDOf(r.fixed(rawIDSize)) }
func (r *reader) streamID() keystore.StreamID {
	return keystore.StreamID{MS: r.length(), Seq: r.length()}
}

func (r *reader) stream(of byte) {
	length := int64(0)
	r.each(func() { length += r.streamNode() })
	counters := keystore.CountersPart{Added: int64(r.length()), Last: r.streamID()}
	if counters.Added != length && !r.large {
		r.corrupt("a stream has %d entries instead of %d", length, counters.Added)
	}
	if of >= typeStream2 {
		r.streamID() // of the first entry
		counters.MaxDeleted, counters.Added = r.streamID(), int64(r.length())
	}
	r.add(keystore.Item{Stream: counters})
	r.each(func() { r.streamGroup(of) })
	if of >= typeStream4 { // the state of idempotent producers
		r.skipLengths(2)
		r.each(func() {
			r.skipText()
			r.each(func() {
				r.skipText()
				r.skipLengths(2)
			})
		})
		r.skipLengths(2)
	}
}

// streamNode reads a listpack of entries. It starts with the numbers of live and deleted entries
// and with field names that entries may share. IDs are relative to the node's key. It returns the
// number of live entries.
func (r *reader) streamNode() (entries int64) {
	key, rest := r.text(), r.listpack()
	if r.err != nil || r.large {
		return 0
	}
	if len(key) != rawIDSize {
		r.corrupt("a stream node has a key of %d bytes", len(key))
		return 0
	}
	take := func(n int64) (some [][]byte) {
		if n < 0 || n > int64(len(rest)) {
			r.corrupt("a stream node is incomplete")
			return nil
		}
		some, rest = rest[:n], rest[n:]
		return some
	}
	number := func() int64 {
		if one := take(1); one != nil {
			return r.integer(one[0])
		}
		return 0
	}
	base, live := streamIDOf(key), number()
	number() // of deleted entries
	names := take(number())
	number() // a terminator
	for len(rest) > 0 && r.err == nil {
		flags := number()
		e := keystore.EntryPart{ID: keystore.StreamID{MS: base.MS + uint64(number()), Seq: base.Seq + uint64(number())}}
		if flags&entrySharesNames == 0 {
			e.Fields = take(2 * number())
		} else {
			for i, value := range take(int64(len(names))) {
				e.Fields = append(e.Fields, names[i], value)
			}
		}
		number() // of the entry's elements, for reading backwards
		if flags&entryDeleted == 0 {
			entries++
			r.add(keystore.Item{Stream: e})
		}
	}
	if live != entries {
		r.corrupt("a stream node has the wrong number of entries")
	}
	return entries
}

// streamGroup holds the group's pending entries in memory, because their consumers come after them.
func (r *reader) streamGroup(of byte) {
	g := keystore.GroupPart{Name: r.text(), Last: r.streamID(), Read: -1}
	if of >= typeStream2 {
		g.Read = int64(r.length())
	}
	r.add(keystore.Item{Stream: g})
	var pending []keystore.PendingPart
	index := map[keystore.StreamID]int{} // of the entries that have no consumer yet
	r.each(func() {
		p := keystore.PendingPart{Group: g.Name, ID: r.rawID(), Delivered: r.int64(), Deliveries: int64(r.length())}
		if index[p.ID], pending = len(pending), append(pending, p); len(index) < len(pending) {
			r.corrupt("a group has a pending entry twice")
		}
		r.reserve(itemMemory)
	})
	r.each(func() {
		c := keystore.ConsumerPart{Group: g.Name, Name: r.text(), Seen: r.int64()}
		c.Active = c.Seen
		if of >= typeStream3 {
			c.Active = r.int64()
		}
		r.add(keystore.Item{Stream: c})
		r.each(func() {
			id := r.rawID()
			if i, known := index[id]; known {
				pending[i].Consumer = c.Name
				delete(index, id)
			} else {
				r.corrupt("a consumer has a pending entry that its group lacks or has given to another")
			}
		})
	})
	if of >= typeStream5 {
		r.each(func() { r.rawID() }) // the pending entries without a consumer
	} else if len(index) > 0 {
		r.corrupt("a pending entry has no consumer")
	}
	for _, p := range pending {
		r.add(keystore.Item{Stream: p})
	}
}
