package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/clientlib/tabular"
	"pegasus/engine/redis/keystore"
)

// keyActions carries out the decisions of a keyPlan. Together the calls cover each row once, and
// their sequence does not depend on the time, so that an import can resume after any of them.
type keyActions interface {
	// native takes a record that is stored as it is.
	native(*keyRow) error
	script(*keyRow) error
	// str takes a string, followed by the record of its exact expiry if it has one.
	str(rows []*keyRow) error
	field(*keyRow) error
	collection(*collection) error
	// internal takes a record that holds no data of a key.
	internal() error
	// superseded takes a record that loses against another one with the same keys.
	superseded() error
	invalid(*keyRow) error
	reject(r *keyRow, cause error) error
}

// keyPlan decides how the sorted rows of a file are written.
type keyPlan struct {
	do        keyActions
	layout    bool // the table has one, so all records are Redis data
	firstWins bool
	// checkSize fails for a record that only Redis commands can have grown.
	checkSize func(*tabular.Record) error

	key       keyState
	pending   *keyRow // a record that the next one may supersede
	assembler wholekey.Assembler
}

// keyState is the knowledge about the current key.
type keyState struct {
	first, head *keyRow
	// damage rejects the key. suspicion does so only if the key turns out to be a Redis key, and
	// doubt only if it has elements.
	damage, suspicion, doubt error
	staged, isString         bool
	held                     []*keyRow // the string and its exact expiry
	records                  int64     // in the assembler
}

var (
	errHidden = errors.New("this Redis key also has a row with an empty sort key, and is either a string or a hash: give all its rows a sort key, or say --raw")
	errNoHead = errors.New("this record belongs inside a Redis key whose head is not in the file: import the whole key, or say --raw")
)

// run passes all rows to the actions.
func (p *keyPlan) run(ctx context.Context, rows *keyRows) error {
	defer p.assembler.Close()
	if err := rows.each(func(r *keyRow) error { return cmp.Or(ctx.Err(), p.add(r)) }); err != nil {
		return err
	}
	return p.endKey()
}

func (p *keyPlan) add(r *keyRow) error {
	k := &p.key
	if k.first == nil || !r.sameKey(k.first) {
		if err := p.endKey(); err != nil {
			return err
		}
		*k = keyState{first: r}
	}
	switch r.kind {
	case kindHead:
		if k.head != nil {
			k.damage = fmt.Errorf("this Redis key begins in line %d and again in line %d: import the exports as separate files", k.head.line, r.line)
		}
		k.head = r
	case kindNeighbour:
		k.doubt = fmt.Errorf("the invalid line %d may belong to this Redis key", r.line)
	case kindInvalid:
		k.suspicion = fmt.Errorf("the invalid line %d belongs to this Redis key", r.line)
		if r.role == keystore.RoleHead {
			k.damage = k.suspicion
		}
		return p.do.invalid(r)
	default:
		before := p.pending
		if before == nil || !bytes.Equal(before.SortKey, r.SortKey) {
			p.pending = r
			return p.record(before)
		}
		if k.damage != nil {
			return p.do.reject(r, k.damage)
		}
		if !p.firstWins {
			p.pending = r
		}
		return p.do.superseded()
	}
	return nil
}

// isRedis reports whether the current key's records are Redis data even without a head.
func (p *keyPlan) isRedis() bool { return p.layout || p.key.first.tag != nil }

// fault returns the reason to reject a record of the current key, or nil.
func (p *keyPlan) fault(r *keyRow) error {
	k := &p.key
	switch {
	case k.damage != nil:
		return k.damage
	case k.head != nil:
		return cmp.Or(k.suspicion, k.doubt)
	case r.role == keystore.RoleString || r.role == keystore.RoleExact:
		return nil
	case r.tag != nil:
		return cmp.Or(k.suspicion, k.doubt)
	case p.layout:
		return k.suspicion
	}
	return k.doubt // the lost row may have been the head
}

// record handles the winning record of a sort key. r may be nil.
func (p *keyPlan) record(r *keyRow) error {
	k := &p.key
	switch {
	case r == nil:
		return nil
	case r.role == keystore.RoleDue:
		return p.do.internal()
	case r.role == keystore.RoleScript:
		return p.do.script(r)
	case p.fault(r) != nil:
		return p.do.reject(r, p.fault(r))
	case k.head != nil && r.role != keystore.RoleOther:
		k.records++
		return p.assembler.Add(&clientlib.Record{HashKey: assembledName, SortKey: r.SortKey, Value: r.Value, Expires: r.Expires})
	case r.isStage(), k.staged && keystore.InGeneration(r.SortKey):
		k.staged = true
		return p.do.internal()
	case r.role == keystore.RoleString,
		r.role == keystore.RoleExact && len(k.held) == 1 && keystore.ExactExpiry(r.Value, k.held[0].Expires.Unix()) != 0:
		k.held = append(k.held, r)
		return nil
	case r.isExact(p.isRedis() && len(k.held) > 0):
		return p.do.internal() // of another expiry
	}
	if err := p.releaseString(false); err != nil {
		return err
	}
	switch {
	case !p.isRedis():
		return p.native(r)
	case k.isString:
		return p.do.reject(r, errHidden)
	case k.head != nil, r.role != keystore.RoleElement && (r.tag != nil || keystore.IsPositional(r.SortKey)):
		return p.do.reject(r, errNoHead)
	}
	return p.do.field(r)
}

// native hands over a record that belongs to no Redis key, and so has the limit of native writes.
func (p *keyPlan) native(r *keyRow) error {
	if err := p.checkSize(&r.Record); err != nil {
		return p.do.reject(r, err)
	}
	return p.do.native(r)
}

// releaseString hands over the held string. alone says that its key has no other records.
func (p *keyPlan) releaseString(alone bool) error {
	k := &p.key
	held := k.held
	k.held = nil
	if held == nil {
		return nil
	}
	switch {
	case p.isRedis() && !alone && held[0].Deleted: // it must not delete the fields that follow
		return p.do.superseded()
	// Any other row may be native, and replacing its key would delete the table's records beside
	// it.
	case p.isRedis(), alone && (len(held) > 1 || p.checkSize(&held[0].Record) != nil):
		k.isString = true
		return p.do.str(held)
	}
	for _, r := range held {
		if err := p.native(r); err != nil {
			return err
		}
	}
	return nil
}

func (p *keyPlan) endKey() error {
	last := p.pending
	p.pending = nil
	if err := p.record(last); err != nil {
		return err
	}
	if p.key.records == 0 {
		return p.releaseString(true)
	}
	c := &collection{head: p.key.head, records: p.key.records, outline: keystore.OutlineOf(p.key.head.Value)}
	p.assembler.Key = func(k *wholekey.Key) error {
		c.key = k
		return p.do.collection(c)
	}
	if err := p.assembler.Flush(); err != nil || c.key != nil {
		return err
	}
	return p.do.collection(c)
}

// assembledName stands for the name of each key in the assembler, whose hash key must not be empty.
var assembledName = []byte("key")

// isLive reports whether a row has a value that has not expired.
func isLive(r *keyRow) bool { return !r.Deleted && (r.Expires.IsZero() || r.Expires.After(time.Now())) }

// collection is a key with a head.
type collection struct {
	head    *keyRow
	outline keystore.Outline
	records int64
	key     *wholekey.Key // nil: the key has expired, or its records are the remains of a deleted one
}

func (c *collection) expired() bool {
	at := c.outline.ExpiresAt
	return c.outline.Kind != keystore.KindNone && (!isLive(c.head) || at != 0 && at <= time.Now().UnixMilli())
}

// leader returns the row that stands for the key in the counts. The head of a deleted collection
// may have expired beside a live string.
func (c *collection) leader() *keyRow {
	if c.outline.Kind == keystore.KindNone {
		return &keyRow{}
	}
	return c.head
}

// incompleteError says that the elements of a key contradict its head.
type incompleteError struct {
	outline keystore.Outline
	found   int64
}

func (e incompleteError) Error() string {
	return fmt.Sprintf("this Redis %s should have %d elements, but the file has %d: rows are missing, or the key was damaged in the source", e.outline.Kind, e.outline.Count, e.found)
}

// lastingYear precedes the expiry that stands for "never" in a table with a default TTL.
const lastingYear = 2150

// pieces calls f with the pieces of the key. An incomplete key fails before its last piece.
func (c *collection) pieces(f func(*keystore.Piece) error) error {
	found := int64(0)
	return c.key.Pieces(func(p *keystore.Piece) error {
		p.Key = c.head.HashKey
		if found += p.Elements(); p.Last && p.Kind == c.outline.Kind && c.outline.Count >= 0 && found != c.outline.Count {
			return incompleteError{c.outline, found}
		}
		// An extended head has no expiry of its own unless the import's options have set one.
		if at := c.head.Expires; p.Kind == c.outline.Kind && c.outline.Extended && !at.IsZero() && at.Year() < lastingYear {
			p.Expires = at.UnixMilli()
		}
		return f(p)
	})
}

// eachRow calls f with the key's records. All have the line of the head.
func (c *collection) eachRow(f func(*keyRow) error) error {
	return c.key.EachRecord(func(r *clientlib.Record) error {
		row := *c.head
		row.SortKey, row.Value, row.Expires = r.SortKey, r.Value, r.Expires
		return f(&row)
	})
}
