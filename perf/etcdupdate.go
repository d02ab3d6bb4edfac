package perf

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
)

// Further protobuf tags, for transactions that read.
const (
	txnFailure    = 3<<3 | 2
	compareMod    = 6 << 3
	targetMod     = 2
	txnResponses  = 3<<3 | 2 // of TxnResponse
	responseRange = 1<<3 | 2 // of ResponseOp
	rangeRecords  = 2<<3 | 2 // of RangeResponse
	recordMod     = 3 << 3   // of KeyValue
	recordValue   = 5<<3 | 2
)

// update is Caller.Update with the fewest requests that etcd allows: a Txn that reads, and a Txn
// that compares the mod revisions and either writes or reads again.
func (s *etcdSlot) update(ctx context.Context, keys [][]byte, change Change) error {
	s.msg = s.appendReads(s.msg[:0], txnSuccess, keys)
	reply, err := s.send("Txn")
	for ; err == nil; err = ctx.Err() {
		values := make([][]byte, len(keys))
		s.msg = s.msg[:0]
		for i, key := range keys {
			var response []byte
			if _, response, reply = findField(reply, txnResponses); response == nil {
				return errors.New("etcd: a transaction's reply lacks a read")
			}
			_, response, _ = findField(response, responseRange)
			_, record, _ := findField(response, rangeRecords)
			_, value, _ := findField(record, recordValue)
			revision, _, _ := findField(record, recordMod) // 0 matches a missing record
			values[i] = bytes.Clone(value)
			compare := appendField([]byte{compareTarget, targetMod}, compareKey, key)
			compare = binary.AppendUvarint(append(compare, compareMod), revision)
			s.msg = appendField(s.msg, txnCompare, compare)
		}
		if values = change(values); values == nil {
			return nil
		}
		for i, key := range keys {
			s.inner = appendField(appendField(s.inner[:0], putKey, key), putValue, values[i])
			s.msg = appendRequestOp(s.msg, txnSuccess, opPut, s.inner)
		}
		s.msg = s.appendReads(s.msg, txnFailure, keys)
		if reply, err = s.send("Txn"); err != nil || hasNumber(reply, txnSucceeded) {
			break
		}
	}
	return err
}

func (s *etcdSlot) appendReads(dst []byte, branch byte, keys [][]byte) []byte {
	for _, key := range keys {
		s.inner = appendField(s.inner[:0], rangeKey, key)
		dst = appendRequestOp(dst, branch, opRange, s.inner)
	}
	return dst
}
