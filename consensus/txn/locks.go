package txn

import (
	"slices"

	"pegasus/netcore/plantedbug"
)

// lockTable has a queue for each hash that is in use. A claim joins all of its queues at once, so
// the queues agree on the order, and claims of one partition cannot deadlock; overtakeYounger makes
// the only exception. The granted entries of a queue are at its front, and are one exclusive entry
// or any number of shared ones. A queue leaves its map when it becomes empty.
type lockTable struct {
	byHash   map[uint64]*queue
	byClient map[uint64]*queue // byClient keeps the waiting writes of each client in order.
	// wholePartition is exclusive for WholePartition and for a write of unknown keys. All other
	// transactions and waiting writes share it.
	wholePartition queue

	freeQueues  []*queue
	toNotify    []*claim // toNotify holds the granted claims whose onGranted is still due.
	isNotifying bool     // A nested release leaves the notifications to the outer one.
}

const maxFreeQueues = 256

type queue struct {
	head, tail *entry
	owner      map[uint64]*queue // owner lists the queue under key, and is nil for wholePartition.
	key        uint64
}

// entry is the place of a claim in a queue.
type entry struct {
	prev, next     *entry
	queue          *queue
	claim          *claim
	write, granted bool
}

// claim is the request for the locks of a transaction, or of a write that waits. It is granted when
// all of its entries are.
type claim struct {
	entries        []entry // entries is never reallocated, because the queues point into it.
	blockedEntries int     // blockedEntries counts the entries that are not granted.
	// clientBeganAt is the Host.Now value at which the client began to wait, and defines its age.
	clientBeganAt int64
	// onGranted is called when a release unblocks the last entry. It may be nil.
	onGranted func()
	branch    *branch // branch is nil for a write.
}

func newLockTable() lockTable {
	return lockTable{byHash: map[uint64]*queue{}, byClient: map[uint64]*queue{}}
}

// admits reports whether a new entry would be granted. q may be nil.
func (q *queue) admits(write bool) bool { return q == nil || q.tail.allows(write) }

// allows reports whether the entry behind e can be granted. e may be nil.
func (e *entry) allows(write bool) bool { return e == nil || e.granted && !e.write && !write }

func (t *lockTable) admits(locks []Lock) bool {
	for _, l := range locks {
		if !t.byHash[l.Hash].admits(l.Write) {
			return false
		}
	}
	return true
}

// queueOf returns the queue of a key, which a claim must then join.
func (t *lockTable) queueOf(owner map[uint64]*queue, key uint64) *queue {
	q := owner[key]
	if q == nil {
		if n := len(t.freeQueues); n > 0 {
			q, t.freeQueues = t.freeQueues[n-1], t.freeQueues[:n-1]
		} else {
			q = new(queue)
		}
		q.owner, q.key, owner[key] = owner, key, q
	}
	return q
}

// enqueue adds a claim to the queues of distinct hashes. It leaves room for two more entries.
func (t *lockTable) enqueue(c *claim, locks []Lock) {
	c.entries = make([]entry, 0, len(locks)+2)
	for _, l := range locks {
		c.join(t.queueOf(t.byHash, l.Hash), l.Write)
	}
}

func (c *claim) join(q *queue, write bool) {
	c.entries = append(c.entries, entry{prev: q.tail, queue: q, claim: c, write: write, granted: q.admits(write)})
	e := &c.entries[len(c.entries)-1]
	if !e.granted {
		c.blockedEntries++
	}
	if q.tail == nil {
		q.head = e
	} else {
		q.tail.next = e
	}
	q.tail = e
}

// extend gives a new claim those locks that a branch lacks, and makes the branch's exclusive
// where that is needed. It changes nothing and returns false if any of them would have to wait.
func (t *lockTable) extend(c *claim, locks []Lock, b *branch) bool {
	var missing []Lock
	var upgrades []*entry
	for _, l := range locks {
		switch e := t.byHash[l.Hash].entryOf(b); {
		case e == nil:
			missing = append(missing, l)
		case !l.Write || e.write:
		case e.prev != nil || e.next != nil && e.next.granted:
			return false
		default:
			upgrades = append(upgrades, e)
		}
	}
	if !t.admits(missing) {
		return false
	}
	for _, e := range upgrades {
		e.write = true
	}
	t.enqueue(c, missing)
	return true
}

// entryOf returns the granted entry of a branch, or nil. q may be nil.
func (q *queue) entryOf(b *branch) *entry {
	if q == nil {
		return nil
	}
	for e := q.head; e != nil && e.granted; e = e.next {
		if e.claim.branch == b {
			return e
		}
	}
	return nil
}

// maxOvertaken bounds the time of overtakeYounger.
const maxOvertaken = 256

// overtakeYounger moves a new claim ahead of the younger ones that wait. In the order of arrival, a
// transaction would start again at the end of each partition's queue while it holds the locks of
// the earlier ones, whose waits would multiply. Only a claim that waits in a single queue may move:
// the claims that it passes wait for all those ahead of it already, so no cycle can arise.
func (c *claim) overtakeYounger() {
	if c.blockedEntries == 0 || c.blockedEntries > 1 && !plantedbug.Is(OvertakeInOneOfSeveral) {
		return
	}
	e := &c.entries[slices.IndexFunc(c.entries, func(e entry) bool { return !e.granted })]
	q, first := e.queue, e
	for n := 0; n < maxOvertaken && q.owner != nil; n++ {
		if prev := first.prev; prev != nil && !prev.granted && prev.claim.clientBeganAt > c.clientBeganAt {
			first = prev
		} else {
			break
		}
	}
	if first == e {
		return
	}
	q.tail, e.prev.next = e.prev, nil
	e.prev, e.next, first.prev = first.prev, first, e
	e.prev.next = e // the head of a queue is granted
	if e.granted = e.prev.allows(e.write); e.granted {
		c.blockedEntries--
	}
}

// release removes a claim, granted or not, and notifies the claims that it has blocked.
func (t *lockTable) release(c *claim) {
	for i := range c.entries {
		t.remove(&c.entries[i])
	}
	c.entries, c.onGranted = nil, nil
	if t.isNotifying {
		return
	}
	t.isNotifying = true
	for i := 0; i < len(t.toNotify); i++ {
		if granted := t.toNotify[i].onGranted; granted != nil {
			granted()
		}
	}
	clear(t.toNotify)
	t.toNotify, t.isNotifying = t.toNotify[:0], false
}

func (t *lockTable) remove(e *entry) {
	q := e.queue
	if e.prev == nil {
		q.head = e.next
	} else {
		e.prev.next = e.next
	}
	if e.next == nil {
		q.tail = e.prev
	} else {
		e.next.prev = e.prev
	}
	for n := e.next; n != nil && !n.granted && n.prev.allows(n.write); n = n.next {
		n.granted = true
		if n.claim.blockedEntries--; n.claim.blockedEntries == 0 {
			t.toNotify = append(t.toNotify, n.claim)
		}
	}
	if q.head == nil && q.owner != nil {
		delete(q.owner, q.key)
		if len(t.freeQueues) < maxFreeQueues {
			t.freeQueues = append(t.freeQueues, q)
		}
	}
}

// exclusiveHolder returns the transaction that holds a hash exclusively, or nil.
func (t *lockTable) exclusiveHolder(hash uint64) *branch {
	if q := t.byHash[hash]; q != nil && q.head.write {
		return q.head.claim.branch
	}
	return nil
}
