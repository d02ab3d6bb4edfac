// Package txnwire is the wire format of a client's transaction and of its reply. The request is the
// blob argument of TRANSACTION or TRANSACTION_READ, and the reply is the value of a
// proto.ReadResponse. The package does not know what the operations do.
package txnwire

import (
	"encoding/binary"
	"errors"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/varint"
)

// The limits of a transaction.
const (
	// MaxOps bounds the conditions and the operations of both branches together.
	MaxOps = 100_000
	// MaxBytes bounds the encoded request, and separately the values that it reads.
	MaxBytes = 32 << 20
	// maxAge bounds the time for which one client can keep others waiting.
	maxAge = 10 * time.Second
)

// ErrMalformed means that bytes are not in this format.
var ErrMalformed = errors.New("malformed transaction")

// Kind is the type of an Op.
type Kind uint8

// The kinds. Check is a condition; the others belong in a branch.
const (
	Check Kind = iota + 1
	Get
	Put
	Delete
	Incr
)

// Reads reports whether an operation depends on the stored record.
func (k Kind) Reads() bool { return k == Check || k == Get || k == Incr }

// Writes reports whether an operation changes its record.
func (k Kind) Writes() bool { return k >= Put }

// Op is a condition or an operation on one record.
type Op struct {
	Kind      Kind
	Check     proto.CheckType // of a Check
	Expire    uint32          // of a Put, as in proto.PutRequest
	Key       []byte          // raw
	Value     []byte          // of a Put, or the operand of a Check
	Increment int64           // of an Incr
}

// Ops is a list of encoded operations.
type Ops []byte

// Append returns the list with one more operation.
func (l Ops) Append(op *Op) Ops {
	l = varint.AppendBytes(append(l, byte(op.Kind)), op.Key)
	switch op.Kind {
	case Check:
		l = varint.AppendBytes(append(l, byte(op.Check)), op.Value)
	case Put:
		l = varint.AppendBytes(binary.AppendUvarint(l, uint64(op.Expire)), op.Value)
	case Incr:
		l = binary.AppendVarint(l, op.Increment)
	}
	return l
}

// Next moves the first operation of the list into op, as views. It returns false at the end, and at
// a malformed operation, which stays in the list.
func (l *Ops) Next(op *Op) bool {
	if len(*l) == 0 {
		return false
	}
	d := varint.Decoder{Rest: *l}
	*op = Op{Kind: Kind(d.Byte()), Key: d.Bytes()}
	switch op.Kind {
	case Check:
		op.Check, op.Value = proto.CheckType(d.Byte()), d.Bytes()
	case Put:
		op.Expire, op.Value = uint32(d.Uint()), d.Bytes()
	case Incr:
		op.Increment = d.Int()
	case Get, Delete:
	default:
		return false
	}
	if !d.Failed {
		*l = d.Rest
	}
	return !d.Failed
}

// OnlyRemoves reports whether all writes in the list are deletions.
func (l Ops) OnlyRemoves() bool {
	for op := (Op{}); l.Next(&op); {
		if op.Kind.Writes() && op.Kind != Delete {
			return false
		}
	}
	return true
}

// Request is a transaction. Then runs if all conditions in If hold, and otherwise Else.
type Request struct {
	If, Then, Else Ops
	// Age is how long the client has been trying. Older transactions get their locks first.
	Age time.Duration
	// Reservation, unless 0, is the same for the transactions of one client's retries. If this one
	// writes nothing, its locks stay reserved for the next one during Hold. Both follow the blob with
	// the other fields, where earlier releases ignore them.
	Reservation uint64
	Hold        time.Duration
}

// Lists returns the three lists in their order.
func (r *Request) Lists() [3]Ops { return [...]Ops{r.If, r.Then, r.Else} }

// Size returns the bytes that count against MaxBytes.
func (r *Request) Size() int { return len(r.If) + len(r.Then) + len(r.Else) }

// The numbers of the arguments behind the blob.
const (
	reservationField = 2
	holdField        = 3
)

// AppendArgs appends the argument of a request.
func (r *Request) AppendArgs(dst []byte) []byte {
	blob := make([]byte, 0, r.Size()+4*binary.MaxVarintLen32)
	for _, list := range r.Lists() {
		blob = varint.AppendBytes(blob, list)
	}
	dst = proto.AppendBlobArg(dst, binary.AppendUvarint(blob, uint64(min(r.Age, maxAge).Microseconds())))
	if r.Reservation == 0 {
		return dst
	}
	dst = dst[:len(dst)-1] // the end of the arguments
	dst = proto.AppendI64(proto.AppendField(dst, proto.TI64, reservationField), int64(r.Reservation))
	dst = proto.AppendI64(proto.AppendField(dst, proto.TI64, holdField), int64(r.Hold))
	return append(dst, proto.TStop)
}

// DecodeArgs decodes the argument of a request as views into args. It does not check the lists.
func (r *Request) DecodeArgs(args []byte) error {
	in := proto.NewReader(args)
	in.Field()
	d := varint.Decoder{Rest: in.Blob()}
	*r = Request{If: d.Bytes(), Then: d.Bytes(), Else: d.Bytes()}
	for kind, id := in.Field(); kind != proto.TStop && in.Err() == nil; kind, id = in.Field() {
		switch {
		case kind == proto.TI64 && id == reservationField:
			r.Reservation = uint64(in.I64())
		case kind == proto.TI64 && id == holdField:
			r.Hold = min(time.Duration(in.I64()), maxAge)
		default:
			in.Skip(kind)
		}
	}
	if in.Err() != nil {
		return in.Err()
	}
	r.Age = time.Duration(min(d.Uint(), uint64(maxAge.Microseconds()))) * time.Microsecond
	if d.Failed || len(d.Rest) > 0 {
		return ErrMalformed
	}
	return nil
}

// HomeKey returns the first raw key, or nil. The primary of its partition takes the request.
func (r *Request) HomeKey() []byte {
	for _, list := range r.Lists() {
		if op := (Op{}); list.Next(&op) {
			return op.Key
		}
	}
	return nil
}
