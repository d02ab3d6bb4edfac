package engine

import (
	"encoding/binary"
	"errors"
)

// An ingestion is a mutation that stands for all records of the files of a bulk load, which every
// member has on its disk. It is one put under the empty key, of the number of the load. No client
// can write that: it is shorter than the header of a value.

// ingestionHead is the batch up to that number, which is big-endian.
const ingestionHead = "\x01\x00\x00\x00" + string(tagPut) + "\x00\x08"

// ErrIngestion is what those say who need the records of a mutation and meet an ingestion. To them
// the log has a gap there.
var ErrIngestion = errors.New("the records of a bulk load are in no log")

// Ingest makes an empty builder the ingestion of a load. Nothing may be added to it.
func (b *BatchBuilder) Ingest(load int64) {
	b.buf = binary.BigEndian.AppendUint64(append(b.buf[:0], ingestionHead...), uint64(load))
}

// Ingestion returns the load that a batch ingests, 0 for a batch of records. A store takes such a
// batch in an Apply of its own.
func Ingestion(batch []byte) (load int64) {
	if len(batch) != len(ingestionHead)+8 || string(batch[:len(ingestionHead)]) != ingestionHead {
		return 0
	}
	return int64(binary.BigEndian.Uint64(batch[len(ingestionHead):]))
}

// Ingester is a Store that takes ingestions. TryApply of one ends with ErrStalled, AwaitWrites
// takes the files in, and the next TryApply succeeds.
type Ingester interface {
	// Ingested is the load that was applied last, 0 if none was. It does not block.
	Ingested() int64
}
