// Package order decides when the requests of one Redis connection may start. It keeps these
// invariants, on which the section "Ordering" of the manual rests:
//
//  1. Two requests that may share a key take effect in command order, unless both only read.
//  2. A write takes effect after the earlier writes of the kinds that the table follows names for
//     it, whatever their keys.
//  3. No request on keys starts before an earlier WATCH is answered.
//  4. A request waits only for earlier ones, so it starts at the latest when those are answered.
//
// A primary executes the writes of a connection in the order in which they were sent, and a read
// can join them in the write path. Such requests are chained, and may be in flight together. No
// primary orders any other pair: a write behind a read, or a request of the spread layout that has
// several hash keys, may use any key, or was queued. The later of the two must wait.
//
// A request that waits stops the input of its connection. In the spread layout it can be queued
// instead (queue.go), so that all requests that wait for one replication share the next.
//
// Requests are numbered like their replies. The package knows nothing of commands, partitions,
// retries or time.
package order

import (
	"math/bits"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/plantedbug"
)

// Kind is the role of a request in the order among different keys.
type Kind uint8

// The kinds. Write and all later ones may write.
const (
	Read Kind = iota
	Write
	// Deletion may release a lock on the data of earlier writes.
	Deletion
	// Signal is a write that consumers commonly wait for, such as ZADD, a script or a transaction.
	Signal
	// Push hands an element to consumers, who must find the data that it refers to.
	Push
	// PushWithData is a transaction with a push, which may also store the data of later pushes.
	PushWithData
	kinds
)

// kindSet has a bit for each Kind.
type kindSet uint8

const allWrites kindSet = 1<<kinds - 1<<Write

// follows lists, by layout, the earlier writes under other hash keys that a write must follow. In
// the spread layout, a write across hash keys also follows allWrites.
var follows = [kinds]struct{ spread, others kindSet }{
	Read:         {},
	Write:        {},
	Deletion:     {spread: allWrites &^ (1 << Deletion)},
	Signal:       {spread: allWrites},
	Push:         {spread: allWrites, others: allWrites &^ (1 << Push)},
	PushWithData: {spread: allWrites, others: allWrites &^ (1 << Push)},
}

// Buckets is the number of groups into which hash keys fall. A chained request may wait for an
// unrelated one of its bucket.
const Buckets = 64

// MaxListedTags is the number of hash keys above which a request counts as using any key.
const MaxListedTags = 512

// Request describes a command or transaction on keys.
type Request struct {
	Kind Kind
	// CrossTag is true if the request has several hash keys. Outside the spread layout, it is
	// executed as one chained call for each key.
	CrossTag bool
	// AnyKey is true if the request may use keys that it does not name. Only the spread layout lets
	// those have other hash keys.
	AnyKey bool
	// Hash is the partition hash to which the request is sent.
	Hash uint64

	buckets uint64   // buckets has a bit for the bucket of each key. It is 0 without keys.
	others  []uint64 // others has the hashes that differ from Hash, possibly with duplicates.
}

// Reset begins the description of another request.
func (r *Request) Reset(kind Kind, hash uint64) {
	r.Kind, r.Hash, r.CrossTag, r.AnyKey, r.buckets = kind, hash, false, false, 0
	r.others = r.others[:0]
}

// AddKey adds a key by its partition hash.
func (r *Request) AddKey(hash uint64) {
	r.buckets |= 1 << (hash % Buckets)
	switch {
	case hash == r.Hash:
	case len(r.others) < MaxListedTags-1:
		r.others = append(r.others, hash)
	default:
		r.AnyKey = true
	}
}

// Verdict says what becomes of a request.
type Verdict uint8

// The verdicts.
const (
	// Start lets the request be sent now.
	Start Verdict = iota
	// Queue lets it join the queue. The caller may also treat that as Wait.
	Queue
	// Wait postpones it. The caller asks again when a call has ended.
	Wait
)

// A mark stands for a request: it is the number of the first reply after it. So the request is
// unanswered while its mark is above Order.answered, and the zero mark is never unanswered.
type mark = uint64

// uses has the latest read and the latest write of some keys.
type uses struct{ read, write mark }

func (u *uses) add(kind Kind, end mark) {
	if kind == Read {
		u.read = end
	} else {
		u.write = end
	}
}

// latestWrites holds the latest write of a kind (0), and the latest one with another hash (1).
// Together they show whether a write outside any given hash is unanswered.
type latestWrites [2]struct {
	hash uint64
	end  mark
}

// Order is the state of one connection. The zero value is ready for use.
type Order struct {
	// UsesWriteIDs is true once the replies in the write path are replicated in receipts.
	UsesWriteIDs bool

	// layout is the layout of all unanswered requests, unless isRebuilt is set. Requests of two
	// layouts have unrelated hash keys, so they are never unanswered together.
	layout    keystore.Layout
	isRebuilt bool
	// exclusive counts the running commands that no later command may overlap.
	exclusive int

	// answered is the number of the first request that is unanswered. It never decreases.
	answered uint64
	// latest is the latest request, and watch the latest WATCH.
	latest, watch mark
	// writes has the latest writes by kind. One across hash keys counts for every hash.
	writes [kinds]latestWrites
	// active counts the calls that have started and not ended. Unlike a mark, a count does not wait
	// for the replies to earlier requests, so a slow read delays nothing under other hash keys.
	active [Buckets][Unchained]uint16

	// unchained is the latest request that is not chained. Those on any key are in anyKey,
	// and the others in byHash, which drops the answered ones when its size reaches pruneAt.
	unchained mark
	anyKey    uses
	byHash    map[uint64]uses
	pruneAt   int

	queue
}

// Advance records that all requests before a number are answered.
func (o *Order) Advance(answered uint64) { o.answered = answered }

func (o *Order) isUnanswered(m mark) bool { return m > o.answered }

// Admit decides about a request that Enter has let in. It changes no state.
func (o *Order) Admit(r *Request) Verdict {
	n := &o.active[r.Hash%Buckets]
	switch {
	case o.IsWatching():
		return Wait
	case !o.isUnanswered(o.latest):
		return Start
	case r.CrossTag, r.AnyKey, o.isUnanswered(o.unchained):
	case r.Kind == Read && n[ChainedRead] == 0, r.Kind == Write && n[Direct] == 0:
		return Start // a shortcut for GET and SET
	}
	afterRead, afterWrite := o.sharesKeys(r)
	afterWrite = afterWrite || r.Kind != Read && (o.HasQueue() || o.followsOtherKeys(r))
	switch {
	case !afterRead && !afterWrite:
		return Start
	case !o.layout.Spread:
		return Wait
	case o.HasQueue() && !(afterRead && o.isUnanswered(o.besideQueue)):
		return Queue
	case !o.HasQueue() && r.Kind != Read && (!afterRead || r.AnyKey):
		return Queue
	}
	// A read starts no queue, and neither does a plain write behind a read: they wait for less than
	// a replication, and the queue would make a transaction of all writes that follow.
	return Wait
}

// ReadsPerWrite is how many reads may follow each active write through the write path. Their
// replies are replicated in receipts, and each draws the next reads there too.
const ReadsPerWrite = 4

// sharesKeys reports whether invariant 1 makes a request wait for an earlier read or write.
func (o *Order) sharesKeys(r *Request) (afterRead, afterWrite bool) {
	writes, isChained := r.Kind != Read, o.isChained(r)
	for set := r.buckets; set != 0; set &= set - 1 {
		n := &o.active[bits.TrailingZeros64(set)%Buckets]
		switch {
		case writes:
			afterRead = afterRead || n[Direct] > 0 || n[ChainedRead] > 0 && (!isChained || o.HasQueue())
		case !isChained:
			afterWrite = afterWrite || n[ChainedWrite] > 0 || n[ChainedRead] > 0
		case n[ChainedRead] > 0 && o.UsesWriteIDs:
			afterWrite = afterWrite || int(n[ChainedRead]) >= ReadsPerWrite*int(n[ChainedWrite])
		}
	}
	if r.AnyKey && o.layout.Spread && !plantedbug.Is(ScriptWithoutWaiting) {
		return writes, afterWrite || o.hasUnansweredWrite(allWrites, nil)
	}
	if !o.isUnanswered(o.unchained) {
		return afterRead, afterWrite
	}
	u := o.latestUses(r)
	return afterRead || writes && o.isUnanswered(u.read), afterWrite || o.isUnanswered(u.write)
}

func (o *Order) isChained(r *Request) bool { return !o.layout.Spread || !r.CrossTag && !r.AnyKey }

// latestUses returns the latest unchained requests that may share a key with a request.
func (o *Order) latestUses(r *Request) (u uses) {
	if !plantedbug.Is(OvertakeScript) {
		u = o.anyKey
	}
	if plantedbug.Is(OvertakeCrossing) {
		return u
	}
	r.eachHash(func(hash uint64) {
		other := o.byHash[hash]
		u = uses{max(u.read, other.read), max(u.write, other.write)}
	})
	return u
}

func (r *Request) eachHash(visit func(uint64)) {
	visit(r.Hash)
	for _, hash := range r.others {
		visit(hash)
	}
}

// followsOtherKeys reports whether invariant 2 makes a write wait.
func (o *Order) followsOtherKeys(r *Request) bool {
	switch {
	case !o.layout.Spread:
		return o.hasUnansweredWrite(follows[r.Kind].others, &r.Hash)
	case r.CrossTag:
		return o.hasUnansweredWrite(allWrites, nil) && !plantedbug.Is(CrossWithoutWaiting)
	}
	return o.hasUnansweredWrite(follows[r.Kind].spread, &r.Hash) && !plantedbug.Is(SignalWithoutWaiting)
}

// hasUnansweredWrite reports whether a write of some kinds is unanswered. Unless except is nil, it
// ignores the writes that have only that hash.
func (o *Order) hasUnansweredWrite(set kindSet, except *uint64) bool {
	for ; set != 0; set &= set - 1 {
		w := &o.writes[bits.TrailingZeros8(uint8(set))]
		if o.isUnanswered(w[1].end) || o.isUnanswered(w[0].end) && (except == nil || w[0].hash != *except) {
			return true
		}
	}
	return false
}

// Started records a request that has started. end is the number of the next reply.
func (o *Order) Started(r *Request, end uint64) { o.record(r, end, false) }

func (o *Order) record(r *Request, end mark, isQueued bool) {
	if !isQueued && o.HasQueue() {
		o.besideQueue = end
	}
	o.latest = end
	if r.Kind != Read {
		w := &o.writes[r.Kind]
		if w[0].hash != r.Hash {
			w[1] = w[0]
		}
		w[0].hash, w[0].end = r.Hash, end
		if r.CrossTag {
			w[1].end = end
		}
	}
	if isQueued || !o.isChained(r) {
		o.recordUnchained(r, end)
	}
}

func (o *Order) recordUnchained(r *Request, end mark) {
	o.unchained = end
	if r.AnyKey {
		o.anyKey.add(r.Kind, end)
		return
	}
	if len(o.byHash) >= o.pruneAt {
		unanswered := make(map[uint64]uses, Buckets)
		for hash, u := range o.byHash {
			if o.isUnanswered(max(u.read, u.write)) {
				unanswered[hash] = u
			}
		}
		o.byHash, o.pruneAt = unanswered, 2*len(unanswered)+Buckets
	}
	r.eachHash(func(hash uint64) {
		u := o.byHash[hash]
		u.add(r.Kind, end)
		o.byHash[hash] = u
	})
}
