package engine

import (
	"bytes"
	"testing"
)

func TestSlotIsFoundBehindRecordsOfAnyLength(t *testing.T) {
	for _, n := range []int{0, 1, 127, 128, 16383, 16384, 3 << 20} {
		text := bytes.Repeat([]byte(transactionPrefix), n/len(transactionPrefix)+1)[:n]
		for name, addSlot := range map[string]func(*BatchBuilder){
			"put":    func(b *BatchBuilder) { b.PutTransaction(7, []byte("intent"), nil) },
			"delete": func(b *BatchBuilder) { b.Delete(TransactionKey(7)) },
		} {
			var b BatchBuilder
			b.Put(text, 0, 0, text)
			b.Delete(text)
			if MayHaveTransactionKey(b.Bytes()) {
				t.Errorf("records of %d bytes are taken for a slot", n)
			}
			addSlot(&b)
			b.Put(text, 0, 0, nil)
			if !MayHaveTransactionKey(b.Bytes()) {
				t.Errorf("the %s of a slot is missed behind records of %d bytes", name, n)
			}
		}
	}
	if MayHaveTransactionKey(nil) {
		t.Error("the empty batch has a slot")
	}
}
