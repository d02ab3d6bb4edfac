package txn

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/varint"
)

// Intents and decisions are stored in numbered slots, which are reused. Slot 0, the directory, has
// an upper bound of the numbers. A new primary thus needs no range read, which would pass the
// deletions of all recent transactions, and one lookup in a table that has never had any.
//
//	directory   u32 bound
//	intent      'I' ID home count (hash mode)... effects
//	decision    'D' ID count (index count)...
const (
	directorySlot = 0
	minSlots      = 16
	maxSlots      = 1 << 24

	markIntent   = 'I'
	markDecision = 'D'
)

// Record is the content of a slot; nil deletes it.
type Record struct {
	Slot    uint32
	Content []byte
}

// Directory returns the record that covers the slots up to a number.
func Directory(highest uint32) Record {
	return Record{directorySlot, binary.BigEndian.AppendUint32(nil, boundOf(highest))}
}

func boundOf(highest uint32) uint32 { return max(minSlots, uint32(1)<<bits.Len32(highest)) }

// ReadRecords returns the records of a partition, beginning with the directory. get returns the
// content of a slot or nil, which the result retains.
func ReadRecords(get func(slot uint32) []byte) ([]Record, error) {
	directory := get(directorySlot)
	if directory == nil {
		return nil, nil
	}
	if len(directory) != 4 || binary.BigEndian.Uint32(directory) > maxSlots {
		return nil, ErrMalformed
	}
	list := []Record{{directorySlot, directory}}
	for slot := uint32(1); slot < binary.BigEndian.Uint32(directory); slot++ {
		if content := get(slot); content != nil {
			if _, err := decodeRecord(content); err != nil {
				return nil, err
			}
			list = append(list, Record{slot, content})
		}
	}
	return list, nil
}

// Narrow returns the content of an intent or a decision for a table with other partitions. An
// intent keeps the locks whose hashes keep accepts, and the result of filter on its effects. The
// other half of a split may have applied the rest long ago.
func Narrow(content []byte, keep func(hash uint64) bool, filter func(effects []byte) []byte) ([]byte, error) {
	r, err := decodeRecord(content)
	if err != nil || r.mark == markDecision {
		return content, err
	}
	locks := slices.DeleteFunc(r.locks, func(l Lock) bool { return !l.whole && !keep(l.Hash) })
	return append(encodeIntentHeader(r.id, r.home, locks), filter(r.effects)...), nil
}

// BlockedReads returns the hashes whose reads must wait for the content of a slot, or that all
// must. Only an intent with effects blocks any, and nil is an empty slot.
func BlockedReads(content []byte) (hashes []uint64, all bool) {
	if content == nil {
		return nil, false
	}
	r, err := decodeRecord(content)
	if err != nil || len(r.effects) == 0 {
		return nil, err != nil
	}
	for _, l := range r.locks {
		all = all || l.whole
		if l.Write {
			hashes = append(hashes, l.Hash)
		}
	}
	return hashes, all
}

func encodeIntentHeader(id ID, home int32, locks []Lock) []byte {
	head := append(make([]byte, 0, 32+lockLen*len(locks)), markIntent)
	return appendLocks(varint.Append(appendID(head, id), uint64(home)), locks)
}

func encodeDecision(id ID, participants []Range) []byte {
	content := append(make([]byte, 0, 24+4*len(participants)), markDecision)
	content = varint.Append(appendID(content, id), uint64(len(participants)))
	for _, r := range participants {
		content = varint.Append(content, uint64(r.Index), uint64(r.Count))
	}
	return content
}

// storedRecord is a decoded intent or decision.
type storedRecord struct {
	mark         byte
	id           ID
	home         int32
	locks        []Lock
	effects      []byte
	participants []Range
}

func decodeRecord(content []byte) (storedRecord, error) {
	d := newDecoder(content)
	r := storedRecord{mark: d.Byte(), id: d.id()}
	switch r.mark {
	case markIntent:
		r.home, r.locks = d.index(), d.locks()
		r.effects = d.Rest
	case markDecision:
		for range d.UpTo(len(d.Rest)) {
			part := Range{d.index(), d.index()}
			r.participants = append(r.participants, part)
			if part.Index >= part.Count {
				d.Fail()
			}
		}
	default:
		d.Fail()
	}
	return r, d.err()
}

// slotAllocator allocates the slots of a partition. A slot is freed when its deletion is committed.
type slotAllocator struct {
	free    []uint32
	highest uint32 // Each slot from 1 to highest is either in use or in free.
	bound   uint32 // The committed directory covers the slots below bound; 0 means there is none.
}

// load takes the result of ReadRecords.
func (s *slotAllocator) load(records []Record) {
	if len(records) == 0 {
		return
	}
	s.bound = binary.BigEndian.Uint32(records[0].Content)
	s.highest = max(s.bound, 1) - 1
	for slot, last := s.highest, len(records)-1; slot > directorySlot; slot-- {
		if records[last].Slot == slot {
			last--
		} else {
			s.free = append(s.free, slot)
		}
	}
}

// allocate returns the records that store a content in a free slot.
func (s *slotAllocator) allocate(content []byte) []Record {
	var slot uint32
	if n := len(s.free); n > 0 {
		slot, s.free = s.free[n-1], s.free[:n-1]
	} else {
		s.highest++
		slot = s.highest
	}
	if slot < s.bound || plantedbug.Is(StaleDirectory) && s.bound > 0 {
		return []Record{{slot, content}}
	}
	return []Record{{slot, content}, Directory(s.highest)}
}

// finishAllocation takes the outcome of the step with the records from allocate.
func (s *slotAllocator) finishAllocation(records []Record, executed bool) {
	if !executed {
		s.free = append(s.free, records[0].Slot)
	} else if len(records) > 1 {
		s.bound = max(s.bound, binary.BigEndian.Uint32(records[1].Content))
	}
}

// release takes the records of a committed deletion.
func (s *slotAllocator) release(records []Record) {
	for _, r := range records {
		s.free = append(s.free, r.Slot)
	}
}
