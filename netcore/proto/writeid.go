package proto

import "encoding/binary"

// WriteID identifies a write in all its attempts, so that a partition executes it at most once and
// answers a repeat with the original reply. It needs cluster version 6. The zero value is no ID.
//
// An attempt with an ID can be refused with two more codes. ErrTryAgain means that an earlier
// attempt is still in flight, or that the write named by After has not been executed. ErrExpired
// means that the replica cannot tell whether an earlier attempt was executed.
type WriteID struct {
	// Client is random and not 0. Together with the user it names a sequence of writes.
	Client uint64
	// Seq numbers the writes of Client from 1.
	Seq uint64
	// Issued is the cluster time of the first attempt, in microseconds. A wrong value can cause
	// ErrExpired, but never a second execution.
	Issued int64

	// The remaining fields describe an attempt.

	// Acked says that all writes of Client up to this number have ended for the client.
	Acked uint64
	// After, unless 0, is a write of Client that the partition must execute first.
	After uint64
	// Repeat says that an earlier attempt may have been executed, or may still be.
	Repeat bool
	// InOrder says that After has had a single attempt, and that the client discards the reply to
	// this attempt if After, or a write that it follows, needs another. See package receipt.
	InOrder bool
}

// IsZero reports whether there is no ID.
func (id *WriteID) IsZero() bool { return id.Client == 0 }

// TakesID reports whether c is a write that may always carry a WriteID; see also IsCopyLoad.
func (c Code) TakesID() bool { return c.IsWrite() && c != CodeDuplicate && c != CodeBulkLoad }

// An ID precedes the argument as a binary Thrift field with a number that no Apache client uses.
const (
	writeIDHead = "\x0b\x7f\x57\x00\x00\x00\x29"
	writeIDLen  = len(writeIDHead) + 5*8 + 1

	flagRepeat  = 1
	flagInOrder = 2
)

// Append appends the ID, if there is one. It belongs between AppendRequest and the argument.
func (id *WriteID) Append(dst []byte) []byte {
	if id.IsZero() {
		return dst
	}
	dst = append(dst, writeIDHead...)
	for _, n := range [...]uint64{id.Client, id.Seq, uint64(id.Issued), id.Acked, id.After} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	var flags byte
	if id.Repeat {
		flags |= flagRepeat
	}
	if id.InOrder {
		flags |= flagInOrder
	}
	return append(dst, flags)
}

// cutID moves an ID from the start of Args to ID.
func (req *Request) cutID() {
	if !req.Code.TakesID() && req.Code != CodeBulkLoad || len(req.Args) < writeIDLen || string(req.Args[:len(writeIDHead)]) != writeIDHead {
		return
	}
	b, be := req.Args[len(writeIDHead):writeIDLen], binary.BigEndian
	req.Args = req.Args[writeIDLen:]
	id := WriteID{
		Client: be.Uint64(b), Seq: be.Uint64(b[8:]), Issued: int64(be.Uint64(b[16:])),
		Acked: be.Uint64(b[24:]), After: be.Uint64(b[32:]),
		Repeat: b[40]&flagRepeat != 0, InOrder: b[40]&flagInOrder != 0,
	}
	if id.IsZero() || id.Acked >= id.Seq || id.After >= id.Seq || id.Issued <= 0 {
		req.Reject = ErrInvalidParameters
		return
	}
	req.ID = id
}
