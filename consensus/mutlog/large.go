package mutlog

import (
	"encoding/binary"
	"hash/crc32"
)

// A record with a payload above Options.MaxRecord is large. On disk it is a record like any other,
// so recovery replays it whole or not at all. It differs in three ways:
//
//   - Its payload is written from the caller's memory, because a copy would hold the loop.
//   - A write that fits into no segment begins a new one and extends its file. Such a file is
//     removed instead of being recycled.
//   - The excess does not make the log full, since it may be larger than Options.TotalSize. It counts
//     towards the size at which the owner flushes stores, and further large records wait for that.

// maxCopied is the size above which any payload is written from the caller's memory.
const maxCopied = 2 << 20

// largePayload is the part of a record that is not in the buffer of its batch. Its length is a
// multiple of recordAlign; the buffer has the last bytes of the payload.
type largePayload struct {
	at    int // offset in the record
	bytes []byte
	// ordinary marks a payload up to Options.MaxRecord, which counts as if it had been copied.
	ordinary bool
}

// size is 0 for an ordinary record.
func (p *largePayload) size() int {
	if p == nil {
		return 0
	}
	return len(p.bytes)
}

func (b *batch) addLarge(p *part, r *Record, ordinary bool) {
	large := &largePayload{at: maxRecordSize(0), bytes: r.Payload[:len(r.Payload)&^(recordAlign-1)], ordinary: ordinary}
	if r.Checksum.IsZero() {
		large.at = recordHeaderLen
	}
	b.recs = append(b.recs, queued{part: p, off: len(b.buf), typ: typeMutation, decree: r.Decree, ballot: r.Ballot, large: large})
	b.buf = appendRecordFrom(b.buf, typeMutation, r, large.size())
	b.borrow(large)
}

// borrow counts a payload, which may be nil.
func (b *batch) borrow(p *largePayload) {
	b.borrowed += p.size()
	if p != nil && p.ordinary {
		b.ordinary += p.size()
	}
}

// stamp completes the record at the start of b, which lacks p.
func (p *largePayload) stamp(b []byte, at place) {
	end := recordHeaderLen + int(binary.LittleEndian.Uint32(b[12:])) - p.size()
	sum := uint32(0)
	for _, part := range [...][]byte{b[recordHeaderLen:p.at], p.bytes, b[p.at:end]} {
		sum = crc32.Update(sum, castagnoli, part)
	}
	stampHeader(b, at, sum)
}

// largeStep is the number of bytes after which a write with large records syncs and reports
// progress, so that a working disk is not taken for a stalled one.
const largeStep = 8 << 20

func (w *Write) writeLarge() error {
	parts, from := [][]byte{w.table}, 0
	for _, q := range w.batch.recs {
		if q.large != nil {
			parts = append(parts, w.batch.buf[from:q.off+q.large.at], q.large.bytes)
			from = q.off + q.large.at
		}
	}
	unsynced := 0
	return w.blocks.write(w.file, w.off, w.sync, func(bytes int) (err error) {
		if unsynced += bytes; unsynced < largeStep {
			return nil
		}
		unsynced = 0
		if w.sync {
			err = w.file.Datasync()
		}
		if w.Progress != nil {
			w.Progress()
		}
		return err
	}, append(parts, w.batch.buf[from:])...)
}

// takesLarge reports whether a large payload fits into the next write, and the stores have flushed
// enough of the earlier ones.
func (l *Log) takesLarge(payload int) bool {
	unflushed := int64(0)
	for _, s := range l.segments {
		if s != l.active && s.excess > 0 && s.heldBy() != nil {
			unflushed += s.excess
		}
	}
	return l.pending.borrowed-l.pending.ordinary+payload <= l.o.MaxLarge && unflushed <= max(l.o.TotalSize, int64(l.o.MaxLarge))
}

// UsedBytes is the size of the segments that are in use.
func (l *Log) UsedBytes() int64 {
	used := int64(len(l.segments)) * l.o.SegmentSize
	for _, s := range l.segments {
		used += s.excess
	}
	return used
}
