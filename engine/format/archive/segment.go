package archive

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/s2"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
	"pegasus/netcore/varint"
)

// Mutation is a committed write.
type Mutation struct {
	Ballot    proto.Ballot
	Decree    proto.Decree
	Timestamp int64  // microseconds since 1970
	Batch     []byte // its records, as the primary's store got them; see engine.ReadBatch
}

// Layout of a segment, little endian: 8 bytes magic, u32 version, i32 app, i32 partition, i64 first
// decree, i64 last decree, u32 crc32c of the bytes before. Blocks follow: u32 length, u32 length of
// its content, u32 crc32c of what follows, and the content, compressed as S2. Its mutations follow
// each other: uvarint ballot, uvarint timestamp, uvarint length of the batch, batch. The decrees
// are those from first on.
const (
	magic       = "PegasArc"
	version     = 1
	headerLen   = 40
	blockHeader = 12

	// blockSize is the minimum content of every block but the last. Larger blocks barely compress
	// better.
	blockSize = 256 << 10
	// maxSegment bounds the size of a segment that is read. A segment ends soon after SegmentSize,
	// but one mutation may be large.
	maxSegment = 1 << 30
)

// SegmentSize is how large a segment in memory may get before it is written.
const SegmentSize = 4 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Builder builds the segments of a partition. The zero value is ready to use.
type Builder struct {
	Span
	raw  []byte // of the block that is being made
	file []byte
}

// Begin starts a segment with the decree first. at is the time of the mutation before it, 0 if that
// is not known.
func (b *Builder) Begin(first proto.Decree, at int64) {
	b.Span = Span{First: first, Last: first - 1, Time: at}
	b.raw = b.raw[:0]
	b.file = append(b.file[:0], make([]byte, headerLen)...)
}

// Add appends the next mutation. The batch is copied.
func (b *Builder) Add(m *Mutation) {
	b.raw = binary.AppendUvarint(b.raw, uint64(m.Ballot))
	b.raw = binary.AppendUvarint(b.raw, uint64(m.Timestamp))
	b.raw = binary.AppendUvarint(b.raw, uint64(len(m.Batch)))
	b.raw = append(b.raw, m.Batch...)
	b.Last, b.Time = b.Last+1, m.Timestamp
	if len(b.raw) >= blockSize {
		b.endBlock()
	}
}

func (b *Builder) endBlock() {
	if len(b.raw) == 0 {
		return
	}
	at := len(b.file)
	need := blockHeader + s2.MaxEncodedLen(len(b.raw))
	if cap(b.file)-at < need {
		b.file = append(make([]byte, 0, 2*at+need), b.file...)
	}
	//lint:ignore SA1019 the stored format is S2
	packed := s2.Encode(b.file[at+blockHeader:at+need], b.raw)
	b.file = b.file[:at+blockHeader+len(packed)]
	le := binary.LittleEndian
	le.PutUint32(b.file[at:], uint32(len(packed)))
	le.PutUint32(b.file[at+4:], uint32(len(b.raw)))
	le.PutUint32(b.file[at+8:], crc32.Checksum(packed, castagnoli))
	b.raw = b.raw[:0]
}

// Size is how much memory the segment takes.
func (b *Builder) Size() int { return cap(b.raw) + cap(b.file) }

// Len is how large the segment is so far.
func (b *Builder) Len() int { return len(b.raw) + len(b.file) }

// Write finishes the segment and stores it. until is the time up to which the archive is complete;
// it is raised to that of the last mutation. Write may be retried after an error.
func (b *Builder) Write(ctx context.Context, s objstore.Store, p Partition, c Chain, until int64) (Span, error) {
	b.endBlock()
	b.Until = max(until, b.Time)
	le := binary.LittleEndian
	copy(b.file, magic)
	le.PutUint32(b.file[8:], version)
	le.PutUint32(b.file[12:], uint32(p.GPID.App))
	le.PutUint32(b.file[16:], uint32(p.GPID.Part))
	le.PutUint64(b.file[20:], uint64(b.First))
	le.PutUint64(b.file[28:], uint64(b.Last))
	le.PutUint32(b.file[36:], crc32.Checksum(b.file[:36], castagnoli))
	return b.Span, backup.Put(ctx, s, p.file(c, b.Span), b.file)
}

// RemoveSegment removes an empty segment that a later one has superseded.
func (p Partition) RemoveSegment(ctx context.Context, s objstore.Store, c Chain, old Span) error {
	return s.Remove(ctx, p.file(c, old))
}

// read fetches a segment.
func (p Partition) read(ctx context.Context, s objstore.Store, c Chain, span Span) ([]byte, error) {
	r, info, err := s.Read(ctx, p.file(c, span))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if info.Size > maxSegment {
		return nil, fmt.Errorf("%w: %d bytes", objstore.ErrCorrupt, info.Size)
	}
	file := make([]byte, max(info.Size, 0))
	if _, err := io.ReadFull(r, file); err != nil {
		return nil, err
	}
	return file, nil
}

// decode calls each with the mutations of a segment. A batch is valid until each returns.
func decode(file []byte, g proto.GPID, span Span, each func(*Mutation) error) error {
	damaged := func(what string) error { return fmt.Errorf("%w: %s", objstore.ErrCorrupt, what) }
	le := binary.LittleEndian
	if len(file) < headerLen || string(file[:len(magic)]) != magic || le.Uint32(file[36:]) != crc32.Checksum(file[:36], castagnoli) {
		return damaged("it is not an archive segment")
	}
	if v := le.Uint32(file[8:]); v != version {
		return fmt.Errorf("segment version %d, this program reads version %d", v, version)
	}
	of := proto.GPID{App: int32(le.Uint32(file[12:])), Part: int32(le.Uint32(file[16:]))}
	if first, last := proto.Decree(le.Uint64(file[20:])), proto.Decree(le.Uint64(file[28:])); of != g || first != span.First || last != span.Last {
		return damaged(fmt.Sprintf("it has decrees %d to %d of %v", first, last, of))
	}
	next := span.First
	var raw []byte
	for rest := file[headerLen:]; len(rest) > 0; {
		if len(rest) < blockHeader || int64(len(rest)-blockHeader) < int64(le.Uint32(rest)) {
			return damaged("it is truncated")
		}
		length, size, sum := le.Uint32(rest), le.Uint32(rest[4:]), le.Uint32(rest[8:])
		packed := rest[blockHeader:][:length]
		rest = rest[blockHeader+length:]
		if n, err := s2.DecodedLen(packed); crc32.Checksum(packed, castagnoli) != sum || err != nil || n != int(size) {
			return damaged("wrong checksum")
		}
		var err error
		if raw, err = s2.Decode(raw[:cap(raw)], packed); err != nil {
			return damaged(err.Error())
		}
		for d := (varint.Decoder{Rest: raw}); d.More(); next++ {
			m := Mutation{Decree: next, Ballot: proto.Ballot(d.Uint()), Timestamp: int64(d.Uint()), Batch: d.Bytes()}
			if d.Failed {
				return damaged("a mutation does not decode")
			}
			if err := each(&m); err != nil {
				return err
			}
		}
	}
	if next != span.Last+1 {
		return damaged(fmt.Sprintf("it ends with decree %d", next-1))
	}
	return nil
}
