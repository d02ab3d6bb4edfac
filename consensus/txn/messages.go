package txn

import (
	"cmp"
	"slices"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/varint"
)

// ID identifies one attempt at a transaction. Term is random for each Partition.
type ID struct{ Term, Serial uint64 }

// Lock is the lock of a partition hash. Hash keys with equal hashes share it.
type Lock struct {
	Hash  uint64
	Write bool // exclusive
	whole bool
}

// WholePartition locks all hashes exclusively. It is the only lock of its Part, and needs
// Options.Extended and no Reservation.
var WholePartition = Lock{Write: true, whole: true}

// ByHash orders locks.
func ByHash(a, b Lock) int { return cmp.Compare(a.Hash, b.Hash) }

// Distinct sorts locks and joins those of one hash.
func Distinct(locks []Lock) []Lock {
	slices.SortFunc(locks, ByHash)
	joined := locks[:0]
	for _, l := range locks {
		if n := len(joined); n > 0 && joined[n-1].Hash == l.Hash {
			joined[n-1].Write = joined[n-1].Write || l.Write
		} else {
			joined = append(joined, l)
		}
	}
	return joined
}

// Kind is the type of a Request.
type Kind uint8

// The requests. Query goes to the home, and the others to a participant.
const (
	KindLock Kind = iota + 1
	// KindPrepare replicates an intent.
	KindPrepare
	// KindConfirm releases the locks of a transaction without writes, if they are intact.
	KindConfirm
	KindCommit
	KindAbort
	// KindProbe asks whether the primary still works on an earlier request.
	KindProbe
	// KindQuery asks for the outcome.
	KindQuery
	// KindRead reads more under locks that are intact, and adds further locks without waiting.
	KindRead
)

// Request is a message between the primaries of a table.
type Request struct {
	Kind      Kind
	ID        ID
	Hash      uint64 // selects the partition
	Timestamp int64

	Count int32         // Lock: the partition count that the sender assumes
	Home  int32         // Lock: the index of the sender
	Locks []Lock        // Lock, Read
	Wait  time.Duration // Lock: how long it may wait; 0: not at all
	Age   time.Duration // Lock: how long its client has waited

	// The following need Options.Extended.
	Guard       bool          // Lock: reads of the keys that it may write wait from the grant on
	Reservation Reservation   // Lock
	Lifetime    time.Duration // Prepare: that of the Transaction, at least 1; 0: unlimited

	Token    uint64 // Read, Prepare, Confirm
	Payload  []byte // Lock, Read: the reads; Prepare: the writes
	Prepared bool   // Query: the sender has an intent
}

// Status is the type of a Response.
type Status uint8

// The statuses.
const (
	// Retry means that the request was not carried out, for a passing reason.
	Retry Status = iota
	OK
	// Conflict answers a request whose locks may not wait. The partition keeps none of the attempt.
	Conflict
	// Misrouted answers a Lock with a wrong count.
	Misrouted
	// Refused ends the transaction with Err.
	Refused
	// Failed ends it with the failure in Result, and Skewed because of Host.Skewed.
	Failed
	Skewed
	// Missing answers a Probe.
	Missing
	// Running, Committed and Aborted answer a Query.
	Running
	Committed
	Aborted
	// Oversized is never sent. It replaces a result that exceeds Options.MaxResults.
	Oversized
)

// Response answers a Request.
type Response struct {
	Status    Status
	Err       proto.ErrCode
	Count     int32 // of the responding partition
	Timestamp int64
	Token     uint64 // Lock
	Result    []byte // Lock, Read
}

// The flags of an encoded request.
const (
	flagPrepared = 1 << iota
	flagGuard
	flagReservation // its ID and Hold follow
	flagLifetime    // that follows
)

// Append appends the encoded request.
func (r *Request) Append(dst []byte) []byte {
	flags := uint64(0)
	for i, set := range [...]bool{r.Prepared, r.Guard, r.Reservation.ID != 0, r.Lifetime != 0} {
		if set {
			flags |= 1 << i
		}
	}
	dst = appendID(append(dst, byte(r.Kind)), r.ID)
	dst = varint.Append(dst, r.Hash, uint64(r.Timestamp), uint64(r.Count), uint64(r.Home), uint64(r.Wait), uint64(r.Age), r.Token, flags)
	if flags&flagReservation != 0 {
		dst = varint.Append(dst, r.Reservation.ID, uint64(r.Reservation.Hold))
	}
	if flags&flagLifetime != 0 {
		dst = varint.Append(dst, uint64(r.Lifetime))
	}
	return append(appendLocks(dst, r.Locks), r.Payload...)
}

// Decode decodes a request. Its Payload is a view into b.
func (r *Request) Decode(b []byte) error {
	d := newDecoder(b)
	*r = Request{
		Kind: Kind(d.Byte()), ID: d.id(), Hash: d.Uint(), Timestamp: int64(d.Uint()), Count: d.index(), Home: d.index(),
		Wait: time.Duration(d.Uint()), Age: time.Duration(d.Uint()), Token: d.Uint(),
	}
	flags := d.Uint()
	r.Prepared, r.Guard = flags&flagPrepared != 0, flags&flagGuard != 0
	if flags&flagReservation != 0 {
		r.Reservation = Reservation{ID: d.Uint(), Hold: time.Duration(d.Uint())}
	}
	if flags&flagLifetime != 0 {
		r.Lifetime = time.Duration(d.Uint())
	}
	r.Locks = d.locks()
	r.Payload = d.Rest
	return d.err()
}

// Append appends the encoded response.
func (r *Response) Append(dst []byte) []byte {
	dst = varint.Append(append(dst, byte(r.Status)), uint64(r.Err), uint64(r.Count), uint64(r.Timestamp), r.Token)
	return append(dst, r.Result...)
}

// Decode decodes a response. Its Result is a view into b.
func (r *Response) Decode(b []byte) error {
	d := newDecoder(b)
	*r = Response{Status: Status(d.Byte()), Err: proto.ErrCode(d.Uint()), Count: d.index(), Timestamp: int64(d.Uint()), Token: d.Uint()}
	r.Result = d.Rest
	return d.err()
}
