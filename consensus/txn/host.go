package txn

import (
	"time"

	"pegasus/netcore/proto"
)

// Host is the replica and the network as a Partition sees them. It calls no function that it is
// given before it returns.
type Host interface {
	// Now reads a monotonic clock, in nanoseconds.
	Now() int64
	After(d time.Duration, fn func())
	// Send passes a request to the primary that owns its Hash. done is called once, with nil if
	// there was no response. Requests may be lost, repeated, delayed and reordered.
	Send(r *Request, done func(*Response))
	// Execute carries out a step after all earlier steps and admitted writes, and calls its Done.
	Execute(s *Step)
	// Leased reports whether the replica may answer reads of all its keys at this moment.
	Leased() bool
	// EndsReadLeasesBy reports whether no secondary answers reads from a time of Now on. If one may,
	// it begins to end their leases.
	EndsReadLeasesBy(at int64) bool
	// Timestamp returns an upper bound of the timestamps of the partition's mutations.
	Timestamp() int64
	// Observe gives the mutations of all later steps timestamps after one of another partition.
	Observe(timestamp int64)
	// Skewed reports whether observing a timestamp would move those far into the future.
	Skewed(timestamp int64) bool
	// Reserve takes memory, or returns it if bytes is negative. It returns false if there is none.
	Reserve(bytes int) bool
}

// StepKind is the type of a Step.
type StepKind uint8

// The kinds of steps. Load and Read need no mutation, but end only when the writes that they have
// seen are committed. The others are one mutation with the Records.
const (
	// Load sets Loaded to the result of ReadRecords, after the inherited mutations.
	Load StepKind = iota
	// Read executes the reads in Payload, and sets Result.
	Read
	// Prepare turns the writes in Payload into effects that cannot fail, sets Result to them, and
	// stores them behind the content of the first record.
	Prepare
	// Decide executes the writes in Payload with the receipt of the Transaction, unless it has one
	// already. The host answers the client in any case. Without writes and records the lease may
	// take the place of the mutation.
	Decide
	// Resolve applies the effects in Payload. It commits a mutation even if that is empty.
	Resolve
)

// Outcome is the result of a Step.
type Outcome uint8

// The outcomes.
const (
	// Executed means that the step is complete, and its mutation committed.
	Executed Outcome = iota
	// Rejected means that the step has no effect, and never will. Err may say why.
	Rejected
	// Invalid is Rejected for reads or writes that cannot be executed. Result says why.
	Invalid
	// Unknown means that the mutation may still be committed.
	Unknown
)

// Step is the work of a transaction on the data of a partition.
type Step struct {
	Kind        StepKind
	Payload     []byte
	Records     []Record
	Transaction Transaction // of Decide
	// Unblocks marks a Resolve for which reads wait. A group that has too few members for other
	// mutations commits it too.
	Unblocks bool
	Done     func(Outcome)

	// The host sets the following before it calls Done.

	Result []byte
	Loaded []Record
	// Degraded says that too few members may have committed the step.
	Degraded bool
	// Err, if set, ends the transaction with this error instead of another attempt.
	Err proto.ErrCode
}

// Transaction is the request of a client. Its methods may call done before they return.
type Transaction interface {
	// Divide passes to done a Part with Range, Locks and Reads for each range that has keys of the
	// transaction. The home must be among them.
	Divide(l Layout, done func([]Part))
	// Evaluate computes the reply and the Writes of the parts from their Results. If it sets More
	// in any part instead, it is called again once those parts have new Results. It may then add
	// parts with More and MoreLocks for other ranges. An attempt that ends meanwhile is followed by
	// Divide, Reject or Fail.
	Evaluate(parts []Part, done func(added ...Part))
	// Reject replaces the reply by the failure in a response with Failed, Skewed or Oversized.
	Reject(r *Response)
	// Lifetime returns the time from now until the first record expires that the last evaluation
	// has found alive. limited is false if none does.
	Lifetime() (left time.Duration, limited bool)
	// Abandoned reports whether the client has left.
	Abandoned() bool
	// Fail answers the client that this request was not executed.
	Fail(code proto.ErrCode)
}

// Part is the share of one partition in a transaction.
type Part struct {
	Range Range
	// Locks has each hash once. With all MoreLocks, it covers the reads and writes of the part.
	Locks []Lock
	Reads []byte
	More  []byte // further reads under the locks
	// MoreLocks are further locks for More, and need Options.Extended. If one is taken, the attempt
	// ends, and the next Divide should put it into Locks.
	MoreLocks []Lock

	Result []byte
	Writes []byte
	Stale  bool // the evaluation cannot use its Results, and needs another attempt

	token          uint64 // token names the grant of the locks, and is 0 before that.
	requestCount   int    // A probe compares requestCount to detect a newer request.
	needsAbort     bool   // endAttempt must release a lock or an intent that it may have.
	awaitsResponse bool   // The latest request has not been answered.
}

// Stats counts the events of a partition. Its host keeps it across primaries.
type Stats struct {
	Commits   uint64 // transactions with writes that this home has decided
	Restarts  uint64 // attempts that were given up for another
	Conflicts uint64 // requests for locks that found them taken
	// Waits counts the lock requests, reads and writes that have waited for a lock.
	Waits     uint64
	WaitNanos uint64
	Timeouts  uint64 // waits that reached their deadline
}
