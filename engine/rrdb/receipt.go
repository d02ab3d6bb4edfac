package rrdb

import (
	"encoding/binary"

	"pegasus/netcore/proto"
)

// The flags of a reply in a receipt.
const (
	flagSilent = 1 << iota
	flagFailed
	flagReturned
	flagExist
)

// AppendReceipt appends the reply in the form that a receipt keeps: the flags, the status and the
// number as varints, and the value. A repeat supplies the code, and its primary the rest.
func (r *Reply) AppendReceipt(dst []byte) []byte {
	flags := flagIf(r.silent, flagSilent) | flagIf(r.failed, flagFailed) | flagIf(r.returned, flagReturned) | flagIf(r.exist, flagExist)
	dst = binary.AppendVarint(append(dst, flags), int64(r.status))
	return append(binary.AppendVarint(dst, r.number), r.check...)
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// ValueLen returns the size of the part of the reply that can be large.
func (r *Reply) ValueLen() int { return len(r.check) }

// ReplyOfReceipt reverses AppendReceipt. The reply refers to b.
func ReplyOfReceipt(code proto.Code, b []byte) (r Reply, ok bool) {
	if len(b) == 0 {
		return r, false
	}
	status, n := binary.Varint(b[1:])
	if n <= 0 {
		return r, false
	}
	number, m := binary.Varint(b[1+n:])
	if m <= 0 {
		return r, false
	}
	return Reply{
		code: code, status: proto.StorageStatus(status), number: number, check: b[1+n+m:],
		silent: b[0]&flagSilent != 0, failed: b[0]&flagFailed != 0, returned: b[0]&flagReturned != 0, exist: b[0]&flagExist != 0,
	}, true
}
