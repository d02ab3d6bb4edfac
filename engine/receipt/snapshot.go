package receipt

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"reflect"
	"slices"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Work that grows with a table is done in steps, so that an event loop can serve in between. A step
// takes about a millisecond. The costs are relative to that of a record.
const (
	stepCost     = 4096
	clientCost   = 4
	bytesPerCost = 256
)

// Copy collects the content of a snapshot while its table stays in use. It has the receipts that
// were committed up to a decree, except those that are acknowledged meanwhile, or dropped and so
// covered by a horizon.
type Copy struct {
	table  *Table
	resets uint16
	upTo   proto.Decree

	unvisited *reflect.MapIter // unlike a range loop, it can be resumed
	current   *client
	next      uint64 // the first number that the copy of current may lack

	horizon int64
	clients [][]*clientCopy // of each step
	last    *clientCopy
}

type clientCopy struct {
	key             clientKey
	acked, rank     uint64
	newest, horizon int64
	records         [][]record // of each step; replies are immutable, and so shared with the table
}

// Copy starts a copy of the receipts up to a decree, which must be committed.
func (t *Table) Copy(upTo proto.Decree) *Copy {
	return &Copy{table: t, resets: t.purges.reset, upTo: upTo, unvisited: reflect.ValueOf(t.clients).MapRange()}
}

// Step continues the copy, and reports whether it has ended.
func (p *Copy) Step() (done bool) {
	if p.table.purges.reset != p.resets {
		return true
	}
	var clients []*clientCopy
	for left := stepCost; left > 0 && !done; {
		if p.current != nil {
			left -= p.copyRecords(left)
		} else if done = !p.unvisited.Next(); !done {
			p.current, p.next = p.unvisited.Value().Interface().(*client), 0
			p.last = &clientCopy{key: p.current.key, rank: p.current.rank}
			clients, left = append(clients, p.last), left-clientCost
		}
	}
	p.clients, p.horizon = append(p.clients, clients), p.table.horizon
	if done {
		p.table, p.unvisited = nil, nil
	}
	return done
}

// copyRecords copies at most limit records of the current client, and returns their number.
func (p *Copy) copyRecords(limit int) int {
	c, to := p.current, p.last
	first, _ := c.search(p.next)
	rest := c.live()[first:]
	if len(rest) > limit {
		p.next, rest = rest[limit].seq, rest[:limit]
	} else {
		p.current = nil
	}
	to.records = append(to.records, slices.Clone(rest))
	to.acked, to.newest, to.horizon = c.acked, c.newest, c.horizon
	return len(rest)
}

// Complete reports whether a copy that has ended is usable. It is not after a Reset of its table.
func (p *Copy) Complete() bool { return p.table == nil }

// Append encodes a complete copy, without a checksum. Any goroutine may call it.
func (p *Copy) Append(dst []byte) []byte {
	clients := slices.Concat(p.clients...)
	slices.SortFunc(clients, func(a, b *clientCopy) int { return cmp.Compare(a.rank, b.rank) })
	dst = binary.AppendUvarint(dst, uint64(p.horizon))
	dst = binary.AppendUvarint(dst, uint64(len(clients)))
	for _, c := range clients {
		dst = appendKey(dst, c.key)
		for _, n := range [...]uint64{c.acked, uint64(c.newest), uint64(c.horizon)} {
			dst = binary.AppendUvarint(dst, n)
		}
		for _, records := range c.records {
			for i := range records {
				if r := &records[i]; r.state == committed && r.decree <= p.upTo {
					e := r.entry()
					dst = e.appendResult(binary.AppendUvarint(binary.AppendUvarint(dst, e.seq), uint64(e.decree)))
				}
			}
		}
		dst = append(dst, 0) // no write has this number
	}
	return dst
}

// AppendSnapshot appends the horizon and all committed receipts, in a single step.
func (t *Table) AppendSnapshot(dst []byte) []byte {
	p := t.Copy(math.MaxInt64)
	for !p.Step() {
	}
	return p.Append(dst)
}

// ErrBadSnapshot is returned for bytes that are not an encoded copy.
var ErrBadSnapshot = errors.New("receipt: malformed snapshot")

// Loader fills an empty table from a snapshot. Until it has ended the table must not be used, but
// its budget may.
type Loader struct {
	table  *Table
	resets uint16
	d      decoder
	left   uint64 // clients that were not begun

	// The current client, if begun is set. The budget may drop it between two steps.
	begun           bool
	acked           uint64
	newest, horizon int64
}

// Load starts to load a snapshot.
func (t *Table) Load(snapshot []byte) *Loader {
	l := &Loader{table: t, resets: t.purges.reset, d: newDecoder(snapshot)}
	horizon := int64(l.d.Uint())
	if !plantedbug.Is(RestoreWithoutHorizon) {
		t.Forget(horizon)
	}
	l.left = l.d.Uint()
	return l
}

// Step continues the load, and reports whether it has ended. After an error the table is empty and
// needs Forget.
func (l *Loader) Step() (done bool, err error) {
	t, d := l.table, &l.d
	for left := stepCost; (l.begun || l.left > 0) && !d.Failed; left -= clientCost {
		if left <= 0 {
			return false, nil
		}
		if !l.begun {
			d.readKey()
			l.acked, l.newest, l.horizon = d.Uint(), int64(d.Uint()), int64(d.Uint())
			l.begun, l.left = true, l.left-1
		}
		c := t.useDecoded(d.client, d.user)
		c.acknowledge(l.acked)
		c.newest, c.horizon = max(c.newest, l.newest), max(c.horizon, l.horizon)
		for l.begun && left > 0 {
			d.seq = d.Uint()
			if l.begun = d.seq != 0; l.begun {
				d.decree = proto.Decree(d.Uint())
				d.readResult()
				c.put(&d.entry, committed)
				left -= 1 + len(d.reply)/bytesPerCost
			}
		}
		t.Budget.enforce(c)
	}
	if d.Failed || len(d.Rest) > 0 || t.purges.reset != l.resets { // a Reset has cleared the horizon
		t.Reset()
		return true, ErrBadSnapshot
	}
	return true, nil
}

// Restore is Reset and a load in a single step.
func (t *Table) Restore(snapshot []byte) error {
	t.Reset()
	for l := t.Load(snapshot); ; {
		if done, err := l.Step(); done {
			return err
		}
	}
}

// Discard drops some clients, and reports whether none is left. It makes the next Reset quick.
func (t *Table) Discard() (done bool) {
	left := stepCost
	for _, c := range t.clients {
		if left -= clientCost; left < 0 {
			return false
		}
		t.drop(c)
	}
	return true
}
