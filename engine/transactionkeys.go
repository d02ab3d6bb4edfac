package engine

import "encoding/binary"

// The intents and decisions of transactions are records in numbered slots under a reserved hash
// key. They have the form of tombstones from the far future, so readers take them for deleted and
// compactions keep them. Both halves of a split keep all of them. shim_filter.cc of package rocks
// repeats the hash key.
const (
	transactionHashKey = "\x00pegasus:transactions\x00"
	transactionPrefix  = "\x00\x16" + transactionHashKey
	farFuture          = 1<<56 - 1
)

// IsTransactionHashKey reports whether a hash key is the reserved one, which clients may not use.
func IsTransactionHashKey(hashKey []byte) bool { return string(hashKey) == transactionHashKey }

// TransactionKey returns the raw key of a slot.
func TransactionKey(slot uint32) []byte {
	key := append(make([]byte, 0, len(transactionPrefix)+4), transactionPrefix...)
	return binary.BigEndian.AppendUint32(key, slot)
}

// IsTransactionKey reports whether a raw key is that of a slot.
func IsTransactionKey(key []byte) bool {
	return len(key) == len(transactionPrefix)+4 && string(key[:len(transactionPrefix)]) == transactionPrefix
}

// MayHaveTransactionKey is false if no record of a batch has the key of a slot. It is several
// times as fast as a BatchReader.
func MayHaveTransactionKey(batch []byte) bool {
	records, _, _ := splitBatch(batch)
	for at := 0; at < len(records); {
		isPut := records[at] == tagPut
		start, end := fieldAt(records, at+1)
		if end > len(records) || IsTransactionKey(records[start:end]) {
			return true
		}
		at = end
		if isPut {
			_, at = fieldAt(records, at)
		}
	}
	return false
}

// fieldAt returns the bounds of a length-prefixed string. A malformed one ends beyond the records.
func fieldAt(records []byte, at int) (start, end int) {
	length := 0
	for shift := 0; at < len(records) && shift < 32; shift += 7 {
		b := records[at]
		length, at = length|int(b&0x7f)<<shift, at+1
		if b < 0x80 {
			return at, at + length
		}
	}
	return at, len(records) + 1
}

// TransactionSlot reverses TransactionKey.
func TransactionSlot(key []byte) uint32 { return binary.BigEndian.Uint32(key[len(transactionPrefix):]) }

// PutTransaction appends a record that fills a slot with head and tail. Together they must not
// have the length of a weak tombstone's value, 8 bytes.
func (b *BatchBuilder) PutTransaction(slot uint32, head, tail []byte) {
	b.begin(tagPut, TransactionKey(slot))
	b.buf = binary.AppendUvarint(b.buf, uint64(ValueHeaderLen+len(head)+len(tail)))
	b.buf = AppendValueHeader(b.buf, tombstoneExpire, Timetag(farFuture, 0, true))
	b.buf = append(append(b.buf, head...), tail...)
}

// TransactionContent returns the content of a slot, given its stored value. It returns nil unless
// PutTransaction has written the value.
func TransactionContent(stored []byte) []byte {
	if v := (Value{}); v.ParseV1(DataV1, stored) && v.Expire == tombstoneExpire && v.Timetag == Timetag(farFuture, 0, true) {
		return v.User
	}
	return nil
}
