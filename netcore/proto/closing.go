package proto

import "encoding/binary"

// ClosingNotice is the last frame of a THFT connection that a stopping replica server closes. Like
// GOAWAY in HTTP/2, it tells the client which requests the server has not read and will never
// execute, so that they can be sent elsewhere.
//
// It is framed as an ERR_TIMEOUT reply with sequence number -1. Older and Apache clients ignore it
// as a late reply; if they do have such a request in flight, that error is true of the request.
type ClosingNotice struct {
	// LastRead is the sequence number of the last request that the server read, or 0 without any.
	LastRead int32
}

// The name is that of a real reply, because the Python client of Apache Pegasus raises an exception
// on any other. A real error reply differs by having no body.
const closingName, closingSeq = "RPC_RRDB_RRDB_GET_ACK", -1

// Append appends the notice as a complete frame.
func (n ClosingNotice) Append(dst []byte) []byte {
	mark := len(dst)
	dst = AppendBlob(AppendI32(dst, 0), ErrTimeout.String())
	dst = binary.BigEndian.AppendUint32(dst, thriftVersion1|msgReply)
	dst = AppendI32(AppendBlob(dst, closingName), closingSeq)
	return FinishReply(AppendI32(dst, n.LastRead), mark)
}

// ClosingNotice returns the notice, if the reply is one.
func (r *Reply) ClosingNotice() (n ClosingNotice, ok bool) {
	if r.Seq != closingSeq || string(r.Name) != closingName || r.Code() != ErrTimeout || len(r.Body) != 4 {
		return n, false
	}
	return ClosingNotice{LastRead: int32(binary.BigEndian.Uint32(r.Body))}, true
}

// Unread reports whether request seq was sent after the last one that the server read. newest is
// the last request sent. Sequence numbers must rise in the order of sending, and may wrap around.
func (n ClosingNotice) Unread(seq, newest int32) bool {
	return seq != n.LastRead && uint32(seq-n.LastRead) <= uint32(newest-n.LastRead)
}
