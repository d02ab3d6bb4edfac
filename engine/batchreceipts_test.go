package engine

import (
	"bytes"
	"errors"
	"testing"
)

func TestReadersSkipReceipts(t *testing.T) {
	for records := range uint32(3) {
		var b BatchBuilder
		for range records {
			b.Put([]byte("\x00\x01k"), 0, 0, []byte("value\x01\x00\x00\x00"))
		}
		plain := bytes.Clone(b.Bytes())
		if got := Receipts(plain); got != nil {
			t.Errorf("a plain batch has the receipts %q", got)
		}
		b.AttachReceipts([]byte("receipts"))
		batch := b.Bytes()
		if n, err := CheckBatch(batch); n != records || b.Count() != records || err != nil {
			t.Errorf("%d records read as %d, %v", records, n, err)
		}
		if string(Receipts(batch)) != "receipts" || !bytes.Equal(RecordBytes(batch), RecordBytes(plain)) {
			t.Errorf("%q has the receipts %q and the records %q", batch, Receipts(batch), RecordBytes(batch))
		}
		batch[len(batch)-1] = 1
		if _, err := CheckBatch(batch); !errors.Is(err, ErrBadBatch) {
			t.Errorf("receipts that are longer than their batch: %v", err)
		}
	}
}
