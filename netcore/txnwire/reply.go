package txnwire

import (
	"encoding/binary"

	"pegasus/netcore/varint"
)

// Outcome is the result of a transaction as a whole. All outcomes but Then and Else are failures,
// after which nothing is written.
type Outcome uint8

// The outcomes.
const (
	Then Outcome = iota + 1
	Else
	// NotInteger means that Reply.Key or its operand had to be a decimal 64-bit integer.
	NotInteger
	// Overflow means that an increment of Reply.Key has left the range of 64 bits.
	Overflow
	// RedisConflict means that a write conflicts with a Redis collection.
	RedisConflict
	// ReadsTooLarge means that the values to be read exceed MaxBytes.
	ReadsTooLarge
	// ClockSkew means that the timestamps of two partitions of an archived table differ too much.
	ClockSkew
	// MessageTooLarge means that the reply or a message between partitions exceeds half of
	// limits.max_outbound, or that a request to a partition exceeds limits.max_frame. The defaults
	// suffice for every transaction.
	MessageTooLarge
)

// Record is the state of a record that was read.
type Record struct {
	Exists bool
	Expire uint32
	Value  []byte
}

// Records is a list of encoded records.
type Records []byte

// Append returns the list with one more record.
func (l Records) Append(r Record) Records {
	if !r.Exists {
		return append(l, 0)
	}
	return varint.AppendBytes(binary.AppendUvarint(l, uint64(r.Expire)+1), r.Value)
}

// Size returns the number of bytes that Records.Append adds for a record.
func (r Record) Size() int {
	if !r.Exists {
		return 1
	}
	var b [binary.MaxVarintLen64]byte
	return binary.PutUvarint(b[:], uint64(r.Expire)+1) + binary.PutUvarint(b[:], uint64(len(r.Value))) + len(r.Value)
}

// Next moves the first record of the list into r, as a view. It returns false at the end, and at a
// malformed record.
func (l *Records) Next(r *Record) bool {
	d := varint.Decoder{Rest: *l}
	*r = Record{}
	if n := d.Uint(); n > 0 {
		*r = Record{Exists: true, Expire: uint32(n - 1), Value: d.Bytes()}
	}
	*l = d.Rest
	return !d.Failed
}

// AppendLiveUntil ends the records of a participant with the time at which the first of them may
// expire, in Unix milliseconds; 0: never. Earlier releases neither send nor read it.
func (l Records) AppendLiveUntil(at int64) Records {
	if at == 0 {
		return l
	}
	return binary.AppendUvarint(l, uint64(at))
}

// LiveUntil returns that time, once Next has taken all records.
func (l Records) LiveUntil() int64 {
	at, _ := binary.Uvarint(l)
	return int64(at)
}

// Reply is the answer to a transaction.
type Reply struct {
	Outcome Outcome
	// Key is the raw key that has caused a failure, if one has.
	Key []byte
	// Results has a record for each Get and Incr of the branch that has run.
	Results Records
}

// Failed reports whether no branch has run.
func (r *Reply) Failed() bool { return r.Outcome != Then && r.Outcome != Else }

// Append appends the encoded reply.
func (r *Reply) Append(dst []byte) []byte {
	return append(varint.AppendBytes(append(dst, byte(r.Outcome)), r.Key), r.Results...)
}

// Decode decodes a reply as views into b.
func (r *Reply) Decode(b []byte) error {
	d := varint.Decoder{Rest: b}
	*r = Reply{Outcome: Outcome(d.Byte()), Key: d.Bytes()}
	r.Results = d.Rest
	if d.Failed {
		return ErrMalformed
	}
	return nil
}
