// Package tracking invalidates stale keys in the local caches of Redis clients.
//
// A primary records which connections have read which keys (Table), and finds the changed keys in
// the records of its committed mutations, so no kind of write escapes it. The reads themselves
// carry the identity of their connection; see proto.Tracker.
//
// An event loop with tracking connections has one subscription for each of their tables (Hub), with
// a session at every primary of that table. It keeps one poll parked in each session, which the
// primary answers when it has invalidations, and otherwise after Hold. Nothing is stored or
// repeated: a session ends at any failure, and the caches that relied on it are flushed. A read
// that reaches a primary without a session is not recorded, and is covered by such a flush too.
//
// The package does not know connections, partitions or the network.
package tracking

import "time"

const (
	// Hold is how long a poll stays unanswered without invalidations.
	Hold = time.Second
	// Silence is the wait for an answer after which a session counts as lost. It bounds the time for
	// which a cache can be stale.
	Silence = 3 * time.Second
	// lease is how long a primary keeps a session after its latest poll.
	lease = Silence + time.Second
	// Interval is the period of the timers on both sides, and so the precision of expiry.
	Interval = 100 * time.Millisecond
)

// Operation is the kind of a Request.
type Operation int32

// The operations.
const (
	Open   Operation = iota // starts a session, in place of an earlier one of the subscription
	Poll                    // acknowledges the previous answer, and asks for the next
	Update                  // changes the prefixes
	Close
)

// Request is the argument of REDIS_TRACK.
type Request struct {
	Operation    Operation `thrift:"1"`
	Subscription int64     `thrift:"2"`
	Session      int64     `thrift:"3"`
	// Received counts the answered polls of the session, so that a lost answer is noticed.
	Received int64 `thrift:"4"`

	// Table and Partitions are the name and the partition count that an Open expects.
	Table      string `thrift:"5"`
	Partitions int32  `thrift:"6"`
	// Prefixes select the keys that are reported without having been read. They are sorted and do
	// not overlap. A higher Version replaces a lower one.
	Prefixes []string `thrift:"7,opt"`
	Version  int64    `thrift:"8"`
	// Barrier delays the answer to an Update until the invalidations so far are acknowledged.
	// It needs cluster version 7.
	Barrier bool `thrift:"9"`
}

// Response answers a Request.
type Response struct {
	// Session is 0 if the session was refused or has ended.
	Session int64 `thrift:"1"`
	// Flush says that any key of the partition may have changed.
	Flush bool           `thrift:"2"`
	Keys  []Invalidation `thrift:"3,opt"`
	// Allowed and Original are those of the table's access.Table.
	Allowed  []string `thrift:"4,opt"`
	Original string   `thrift:"5,opt"`
}

// Invalidation reports that a key has changed or expired, or is no longer tracked.
type Invalidation struct {
	Key string `thrift:"1"`
	// Clients are the connections that have read the key.
	Clients []int64 `thrift:"2,opt"`
	// Broadcast says that the key has one of the session's prefixes.
	Broadcast bool `thrift:"3"`
	// Writer is the connection that has changed the key, if it belongs to the subscription.
	Writer int64 `thrift:"4"`
	// All replaces Key if the clients have read too many keys to track.
	All bool `thrift:"5"`
}

// size estimates the memory of an invalidation.
func (v *Invalidation) size() int { return 96 + len(v.Key) + 8*len(v.Clients) }
