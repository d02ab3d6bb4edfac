package proto

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// HistoryChecksum identifies the mutations of a partition up to some decree. It is zero until a
// primary of a sufficient cluster version has proposed a mutation, and covers none before that.
type HistoryChecksum struct {
	// Ballot is the ballot under which the last mutation was first proposed. It never falls along a
	// history, so of two different histories the later one has the higher ballot.
	Ballot Ballot
	Sum    uint64
}

// HistoryChecksumLen is the size of an encoded HistoryChecksum, in bytes.
const HistoryChecksumLen = 16

// IsZero reports whether the history has no checksum yet.
func (c HistoryChecksum) IsZero() bool { return c == HistoryChecksum{} }

// Next returns the checksum after one more mutation. The function is part of the stored format.
func (c HistoryChecksum) Next(proposed Ballot, d Decree, timestamp int64, batch []byte) HistoryChecksum {
	return c.NextWith(proposed, d, timestamp, batch, BatchDigest{})
}

// BatchDigest is the CRC-32C of the first Len bytes of a batch. It lets the work for a large batch
// be done in advance.
type BatchDigest struct {
	Len int
	CRC uint32
}

// Add extends the digest by the next bytes.
func (d *BatchDigest) Add(next []byte) {
	d.Len, d.CRC = d.Len+len(next), crc32.Update(d.CRC, castagnoli, next)
}

// NextWith is Next for a batch whose beginning has a known digest.
func (c HistoryChecksum) NextWith(proposed Ballot, d Decree, timestamp int64, batch []byte, known BatchDigest) HistoryChecksum {
	known.Add(batch[known.Len:])
	c.Ballot = max(c.Ballot, proposed)
	content := uint64(len(batch))<<32 | uint64(known.CRC)
	for _, word := range [...]uint64{uint64(c.Ballot), uint64(d), uint64(timestamp), content} {
		// Each round is a bijection, so equal mutations never make different sums equal.
		c.Sum = (c.Sum ^ word) * 0x9e3779b97f4a7c15
		c.Sum ^= c.Sum >> 32
	}
	return c
}

// String formats the checksum for messages.
func (c HistoryChecksum) String() string { return fmt.Sprintf("%016x@%d", c.Sum, c.Ballot) }

// Append appends Ballot and Sum, little endian.
func (c HistoryChecksum) Append(dst []byte) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, uint64(c.Ballot)), c.Sum)
}

// ParseHistoryChecksum is the inverse of Append.
func ParseHistoryChecksum(in [HistoryChecksumLen]byte) HistoryChecksum {
	return HistoryChecksum{Ballot(binary.LittleEndian.Uint64(in[:])), binary.LittleEndian.Uint64(in[8:])}
}
