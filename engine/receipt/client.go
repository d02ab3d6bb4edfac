package receipt

import (
	"bytes"
	"slices"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

type clientKey struct {
	id   uint64
	user string
}

// client holds the unacknowledged receipts of one sequence of writes.
type client struct {
	key     clientKey
	records []record // from first on, by ascending number
	first   int
	acked   uint64
	newest  int64 // the latest issue time of all its writes
	horizon int64 // like that of the table, for records that exceeded the client's share

	large      int    // bytes of the replies outside the records
	firstLocal uint64 // no local record has a lower number; 0: there is none

	table      *Table
	purges     purges // those of the table that were applied to it
	counted    int    // bytes in the budget
	touched    int64  // on the budget's clock
	rank       uint64 // rises along the budget's list
	prev, next *client
}

type state uint8

const (
	local    state = iota // without effect, and known only to this primary
	proposed              // its mutation is in flight at this primary
	committed
)

// record is a receipt in memory. The replies of most writes fit into it, and so cost no allocation.
type record struct {
	seq    uint64
	issued int64
	decree proto.Decree
	large  []byte

	state    state
	omitted  bool // the reply was not kept
	smallLen uint8
	small    [29]byte
}

// Sizes in memory, for the budget.
const (
	recordBytes = 80
	clientBytes = 208 // including its share of the map
)

func (r *record) reply() []byte {
	if r.large != nil {
		return r.large
	}
	return r.small[:r.smallLen]
}

func (r *record) entry() entry {
	return entry{seq: r.seq, issued: r.issued, decree: r.decree, reply: r.reply(), omitted: r.omitted}
}

func (c *client) live() []record { return c.records[c.first:] }

func (c *client) bytes() int {
	return clientBytes + len(c.key.user) + cap(c.records)*recordBytes + c.large
}

// search returns the index in live at which a number is or belongs. Writes mostly arrive in order
// and without gaps.
func (c *client) search(seq uint64) (int, bool) {
	live := c.live()
	if len(live) == 0 || live[len(live)-1].seq < seq {
		return len(live), false
	}
	if i := seq - live[0].seq; i < uint64(len(live)) && live[i].seq == seq {
		return int(i), true
	}
	low, high := 0, len(live)-1
	for low < high {
		if mid := (low + high) / 2; live[mid].seq < seq {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low, live[low].seq == seq
}

// find returns the record with a number, or nil. The client may be nil.
func (c *client) find(seq uint64) *record {
	if c == nil {
		return nil
	}
	if i, ok := c.search(seq); ok {
		return &c.live()[i]
	}
	return nil
}

// put adds or replaces a record.
func (c *client) put(e *entry, s state) {
	c.newest = max(c.newest, e.issued)
	if e.seq <= c.acked {
		return
	}
	i, found := c.search(e.seq)
	if !found {
		c.makeRoom()
		c.records = append(c.records, record{seq: e.seq})
		if i < len(c.live())-1 {
			live := c.live()
			copy(live[i+1:], live[i:])
			live[i] = record{seq: e.seq}
		}
	}
	r := &c.live()[i]
	r.issued, r.decree, r.state = e.issued, e.decree, s
	if found {
		if !r.omitted && !e.omitted && bytes.Equal(r.reply(), e.reply) {
			return
		}
		c.omit(r)
	}
	r.omitted = e.omitted
	if len(e.reply) <= len(r.small) {
		r.smallLen = uint8(copy(r.small[:], e.reply))
	} else {
		r.large = bytes.Clone(e.reply)
		c.large += len(r.large)
	}
}

// makeRoom reuses the space of released records once that is half of a full list.
func (c *client) makeRoom() {
	if len(c.records) == cap(c.records) && c.first > 0 && c.first >= len(c.records)/2 {
		n := copy(c.records, c.live())
		clear(c.records[n:])
		c.records, c.first = c.records[:n], 0
	}
}

func (c *client) omit(r *record) {
	c.large -= len(r.large)
	r.large, r.smallLen, r.omitted = nil, 0, true
}

// acknowledge releases the records up to a number.
func (c *client) acknowledge(acked uint64) {
	if acked <= c.acked {
		return
	}
	if live, n := c.live(), acked-c.acked; c.large == 0 && n <= uint64(len(live)) && live[n-1].seq == acked {
		c.first += int(n) // saves reading the released records, which have left the caches
	}
	c.acked = acked
	for ; c.first < len(c.records) && c.records[c.first].seq <= acked; c.first++ {
		if r := &c.records[c.first]; r.large != nil {
			c.omit(r)
		}
	}
	const keptRecords = 8192 // more than a pipeline has in flight
	if cap(c.records) > keptRecords && len(c.live()) < cap(c.records)/8 {
		c.shrink()
	} else if c.first == len(c.records) {
		c.records, c.first = c.records[:0], 0
	}
}

func (c *client) shrink() { c.records, c.first = append([]record(nil), c.live()...), 0 }

// dropOldest removes the older half of the records, and raises the client's horizon over them.
func (c *client) dropOldest() {
	live := c.live()
	n := (len(live) + 1) / 2
	breaksChain := slices.ContainsFunc(live[:n], func(r record) bool { return r.state == local })
	for i := range n {
		if !plantedbug.Is(TrimKeepsHorizon) {
			c.horizon = max(c.horizon, live[i].issued)
		}
		c.omit(&live[i])
	}
	c.first += n
	if breaksChain {
		c.removeLocal(0)
	}
	c.shrink()
}

// omitLarge gives up the large replies, and keeps the fact that their writes were executed.
func (c *client) omitLarge() {
	for i := range c.live() {
		if r := &c.live()[i]; r.large != nil {
			c.omit(r)
		}
	}
}

func (c *client) remove(seq uint64) {
	i, _ := c.search(seq)
	c.omit(&c.live()[i])
	c.records = slices.Delete(c.records, c.first+i, c.first+i+1)
}

func (c *client) removeUncommitted() {
	kept := slices.DeleteFunc(c.live(), func(r record) bool {
		if r.state != committed {
			c.large -= len(r.large)
		}
		return r.state != committed
	})
	c.records, c.firstLocal = c.records[:c.first+len(kept)], 0
}

// isLocal reports whether a write has a local receipt. The client may be nil.
func (c *client) isLocal(seq uint64) bool {
	if c == nil || c.firstLocal == 0 || seq < c.firstLocal {
		return false
	}
	r := c.find(seq)
	return r != nil && r.state == local
}

// supersede is called when a write has been evaluated. If that was not the first time, the local
// receipts of its successors are out of order.
func (c *client) supersede(seq uint64) {
	if c.isLocal(seq) && !plantedbug.Is(KeepSupersededLocal) {
		c.removeLocal(seq)
	}
}

// removeLocal removes the local records from a number on.
func (c *client) removeLocal(from uint64) {
	if c.firstLocal == 0 {
		return
	}
	i, _ := c.search(max(from, c.firstLocal))
	kept := slices.DeleteFunc(c.live()[i:], func(r record) bool {
		if r.state == local {
			c.large -= len(r.large)
		}
		return r.state == local
	})
	c.records = c.records[:c.first+i+len(kept)]
	if from <= c.firstLocal {
		c.firstLocal = 0
	}
}

// proposeLocal appends the local receipts up to a number.
func (c *client) proposeLocal(receipts []byte, last uint64, room int) []byte {
	for i, _ := c.search(c.firstLocal); i < len(c.live()) && c.live()[i].seq <= last; i++ {
		if r := &c.live()[i]; r.state == local {
			e := r.entry()
			room = e.fit(room)
			receipts, r.state = e.append(receipts, c), proposed
		}
	}
	c.firstLocal = last + 1
	return receipts
}
