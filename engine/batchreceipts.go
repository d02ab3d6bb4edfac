package engine

import (
	"encoding/binary"

	"pegasus/netcore/proto"
)

// From cluster version 6 on a batch may end with the receipts of its writes (see package receipt),
// followed by their length as a little-endian u32. The top bit of the count announces them. They
// are no records: a BatchReader skips them, and so no store keeps them.
const (
	receiptsFlag   = 1 << 31
	receiptsLenLen = 4
)

// AttachReceipts completes the batch with receipts, if there are any. Nothing may be added later.
func (b *BatchBuilder) AttachReceipts(receipts []byte) {
	if len(receipts) == 0 {
		return
	}
	count := b.Count()
	if len(b.buf) == 0 {
		b.buf = append(b.buf, 0, 0, 0, 0)
	}
	binary.LittleEndian.PutUint32(b.buf, count|receiptsFlag)
	b.buf = binary.LittleEndian.AppendUint32(append(b.buf, receipts...), uint32(len(receipts)))
}

// Digest is the checksum of a batch's records, computed before its receipts are known.
type Digest struct {
	header uint32 // that it assumes
	sum    proto.BatchDigest
}

// Digest returns the digest of the records so far. receipts predicts whether any will be attached.
func (b *BatchBuilder) Digest(receipts bool) (d Digest) {
	if len(b.buf) == 0 {
		return d
	}
	d.header = b.Count()
	if receipts {
		d.header |= receiptsFlag
	}
	d.sum.Add(binary.LittleEndian.AppendUint32(nil, d.header))
	d.sum.Add(b.buf[BatchHeaderLen:])
	return d
}

// Of returns the digest for the builder's complete batch. It covers nothing if the prediction was
// wrong, or if records were added or removed.
func (d *Digest) Of(batch []byte) proto.BatchDigest {
	if d.sum.Len == 0 || len(batch) < d.sum.Len || binary.LittleEndian.Uint32(batch) != d.header {
		return proto.BatchDigest{}
	}
	return d.sum
}

// Receipts returns a view of the receipts of a batch, or nil.
func Receipts(batch []byte) []byte {
	_, receipts, _ := splitBatch(batch)
	return receipts
}

// RecordBytes returns a view of the records of a batch that is well formed.
func RecordBytes(batch []byte) []byte {
	records, _, _ := splitBatch(batch)
	return records
}

// splitBatch returns the parts after the header. ok is false if the batch is too short for them.
func splitBatch(batch []byte) (records, receipts []byte, ok bool) {
	if len(batch) < BatchHeaderLen {
		return nil, nil, false
	}
	body := batch[BatchHeaderLen:]
	if binary.LittleEndian.Uint32(batch)&receiptsFlag == 0 {
		return body, nil, true
	}
	end := len(body) - receiptsLenLen
	if end < 0 || uint64(binary.LittleEndian.Uint32(body[end:])) > uint64(end) {
		return nil, nil, false
	}
	start := end - int(binary.LittleEndian.Uint32(body[end:]))
	return body[:start], body[start:end], true
}
