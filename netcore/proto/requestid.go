package proto

import "encoding/binary"

// RequestID identifies an administrative change in all its attempts, so that the meta servers
// execute it at most once and answer a repeat with the first result. It needs cluster version 7.
// The zero value is no ID.
//
// An attempt fails with ErrExpired if the meta servers cannot tell whether an earlier one was
// executed.
type RequestID struct {
	// Random is not 0.
	Random int64 `thrift:"1"`
	// After is ClusterState.Receipts before the first attempt. It shows whether the receipt can
	// have been evicted, without a clock.
	After int64 `thrift:"2"`
	// Digest covers the user and the request. The meta server that the client has reached sets it.
	Digest int64 `thrift:"3"`
}

// IsZero reports whether there is no ID.
func (id RequestID) IsZero() bool { return id.Random == 0 }

// Like a WriteID, it precedes the argument as a binary Thrift field.
const (
	requestIDHead = "\x0b\x7f\x52\x00\x00\x00\x18"
	requestIDLen  = len(requestIDHead) + 3*8
)

// Append appends the ID, if there is one. It belongs between AppendRequest and the argument.
func (id RequestID) Append(dst []byte) []byte {
	if id.IsZero() {
		return dst
	}
	return AppendI64(AppendI64(AppendI64(append(dst, requestIDHead...), id.Random), id.After), id.Digest)
}

// CutRequestID returns the ID at the start of b, if there is one, and the rest.
func CutRequestID(b []byte) (id RequestID, rest []byte) {
	if len(b) < requestIDLen || string(b[:len(requestIDHead)]) != requestIDHead {
		return RequestID{}, b
	}
	field := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[len(requestIDHead)+8*i:])) }
	return RequestID{Random: field(0), After: field(1), Digest: field(2)}, b[requestIDLen:]
}
