package wholekey

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
)

// Assembler turns records into Redis keys. The records of a hash key must be adjacent and in the
// order of their sort keys, as a scan or a Sorter gives them. It is for one goroutine, and an error
// of a callback ends its work.
type Assembler struct {
	// Key receives each key that exists. The key is valid during the call.
	Key func(*Key) error
	// Native receives the records that show no sign of a Redis key, such as a head or a hash tag.
	// That includes most strings of a table without a layout. If it is nil, they become the strings
	// and hashes that Redis clients would see.
	Native func(*clientlib.Record) error
	// Stray receives the records that no Redis key can represent, if Native is nil. If both are
	// nil, such a record is an error.
	Stray func(r *clientlib.Record, why string) error
	// Script receives the records of scripts; their values are the sources. If it is nil, they are
	// dropped.
	Script func(*clientlib.Record) error
	// Torn receives the keys that are left out because of an unreadable range. Skip needs it.
	Torn func(name []byte, why string) error

	// Dropped counts the records that no callback has received, alone or in a key: due entries, and
	// those of expired and deleted keys.
	Dropped int64

	last *clientlib.Record // nil between two hash keys
	// Keys with a hash tag lie between the records of the key that is named like the tag.
	own, tagged group
	resume      resumePoint
	gaps        []gap
	tx          keystore.Tx
	env         rrdb.Env
}

// group collects the records of one key.
type group struct {
	groupState
	// str is the string, until other records show whether the group is native.
	str     *clientlib.Record
	records store
}

type groupState struct {
	name []byte
	// decided is set once the position of the head has passed.
	decided                               bool
	hasHead, hasString, isExact, isStaged bool
	// doubtful says that the head may be unreadable, and torn that the key is therefore left out.
	doubtful, torn bool
}

func (g *group) reset() {
	g.records.reset()
	g.str, g.groupState = nil, groupState{}
}

func (g *group) add(r *clientlib.Record) error {
	if err := g.storeString(); err != nil {
		return err
	}
	return g.records.add(r)
}

func (g *group) storeString() error {
	str := g.str
	g.str = nil
	if str == nil {
		return nil
	}
	return g.records.add(str)
}

// ErrOrder is returned for a record that does not follow the previous one of its hash key.
var ErrOrder = errors.New("the records of a hash key are not in the order of their sort keys")

// The reasons for stray records.
const (
	strayReserved = "Redis keys reserve sort keys that begin with a zero byte"
	strayHidden   = "its hash key also has the empty sort key, and a Redis key is either a string or a hash"
	strayNoName   = string(keystore.ErrEmptyKey)
)

// Add takes the next record, which must not change afterwards. Only Expires gives its expiry.
func (a *Assembler) Add(r *clientlib.Record) error {
	if len(r.HashKey) > engine.MaxHashKeyLen {
		return TooLong
	}
	if a.last != nil && !bytes.Equal(r.HashKey, a.last.HashKey) {
		if err := a.Flush(); err != nil {
			return err
		}
	}
	if a.last != nil && bytes.Compare(r.SortKey, a.last.SortKey) <= 0 {
		return ErrOrder
	}
	if a.resume.precedes(r) {
		return nil
	}
	a.last = r
	role, name, tagged := keystore.RoleOf(r.HashKey, r.SortKey)
	if a.tagged.records.count > 0 && !(tagged && bytes.Equal(name, a.tagged.name)) {
		if err := a.emit(&a.tagged); err != nil {
			return err
		}
	}
	if !a.own.decided && keystore.FollowsHead(r.SortKey) {
		if err := a.decide(); err != nil {
			return err
		}
	}
	switch {
	case tagged && a.resume.hasKey(r, name):
		return nil
	case tagged && role != keystore.RoleOther:
		a.tagged.name = name
		a.tagged.hasString = a.tagged.hasString || role == keystore.RoleString
		a.tagged.hasHead = a.tagged.hasHead || role == keystore.RoleHead
		return a.tagged.add(r)
	case role == keystore.RoleDue, role == keystore.RoleScript && a.Script == nil:
		a.Dropped++
		return nil
	case role == keystore.RoleScript && !a.resume.hasRecord(r):
		return a.Script(r)
	case role == keystore.RoleScript, role == keystore.RoleOther:
		return a.passOnce(r, strayReserved)
	}
	return a.addOwn(r, role)
}

// addOwn takes a record that may belong to the key that is named like its hash key.
func (a *Assembler) addOwn(r *clientlib.Record, role keystore.Role) error {
	g := &a.own
	g.name = r.HashKey
	if g.doubtful {
		g.doubtful, g.torn = false, a.Native == nil || mayBeMember(r, role)
	}
	switch {
	case g.torn:
		return nil
	case role == keystore.RoleString:
		g.str, g.hasString = r, true
		return nil
	case role == keystore.RoleExact && keystore.IsExact(r.Value, storedExpiry(r.Expires)):
		g.isExact = true
	case role == keystore.RoleStage && keystore.IsStage(r.Value):
		g.isStaged = true
	case role == keystore.RoleHead:
		g.hasHead = keystore.IsHead(r.Value)
	case !g.decided || g.hasHead:
	case a.Native != nil || role != keystore.RoleElement:
		return a.passOnce(r, strayReserved)
	case g.hasString:
		return a.passOnce(r, strayHidden)
	case len(r.HashKey) == 0:
		return a.passOnce(r, strayNoName)
	}
	return g.add(r)
}

// decide passes on the records that were held back in case a head would follow, if none has.
func (a *Assembler) decide() error {
	g := &a.own
	g.decided = true
	if g.hasHead {
		return nil
	}
	if a.mayLackHead(g, a.last.HashKey) {
		g.torn = g.records.count > 0 // those of a generation
		g.doubtful = !g.torn
		return nil
	}
	pass := func(r *clientlib.Record) error {
		if a.resume.hasDecided(r) {
			return nil
		}
		return a.pass(r, strayReserved)
	}
	if str := g.str; str != nil && a.Native != nil {
		g.str = nil
		return pass(str)
	} else if g.records.count == 0 {
		return nil
	}
	var kept []*clientlib.Record
	err := g.records.each(func(r *clientlib.Record) error {
		switch role, _, _ := keystore.RoleOf(r.HashKey, r.SortKey); {
		case role == keystore.RoleString && (g.isExact || a.Native == nil), role == keystore.RoleExact && g.isExact:
			kept = append(kept, r)
		case g.isStaged && (role == keystore.RoleStage || role == keystore.RoleBeforeHead):
			a.Dropped++
		default:
			return pass(r)
		}
		return nil
	})
	g.records.reset()
	for _, r := range kept {
		err = errors.Join(err, g.add(r))
	}
	return err
}

func (a *Assembler) passOnce(r *clientlib.Record, why string) error {
	if a.resume.hasRecord(r) {
		return nil
	}
	return a.pass(r, why)
}

// pass hands over a record that is part of no key.
func (a *Assembler) pass(r *clientlib.Record, why string) error {
	switch {
	case a.Native != nil:
		return a.Native(r)
	case a.Stray != nil:
		return a.Stray(r, why)
	}
	return fmt.Errorf("record %q : %q is part of no Redis key: %s", r.HashKey, r.SortKey, why)
}

// Flush ends the current hash key. Call it after the last record.
func (a *Assembler) Flush() error {
	if a.last == nil {
		return nil
	}
	err := a.emit(&a.tagged)
	if err == nil && !a.own.decided {
		err = a.decide()
	}
	if err == nil {
		err = a.emit(&a.own)
	}
	a.last = nil
	return err
}

// Close discards the unfinished keys and their temporary files.
func (a *Assembler) Close() {
	a.own.reset()
	a.tagged.reset()
	a.last = nil
}

// emit passes a complete group to Key.
func (a *Assembler) emit(g *group) error {
	defer g.reset()
	if g.torn || g == &a.tagged && g.records.count > 0 && a.mayLackHead(g, g.name) {
		return a.Torn(g.name, tornHead)
	}
	if err := g.storeString(); err != nil || g.records.count == 0 {
		return err
	}
	now := time.Now()
	a.env = rrdb.Env{
		NowEpoch: uint32(now.Unix() - engine.EpochOffset), NowMillis: uint16(now.UnixMilli() % 1000),
		PartitionVersion: -1, DataVersion: engine.DataV0,
	}
	a.tx.Env, a.tx.Store, a.tx.Tier = &a.env, &g.records, engine.TierAll
	k := &Key{
		Name: g.name, HashKey: a.last.HashKey, Records: g.records.count, tx: &a.tx, records: &g.records,
		Native: g == &a.own && !g.hasHead && !g.isExact,
	}
	switch err := k.read(keystore.Position{}); {
	case errors.Is(err, keystore.ErrForeign):
		return g.records.each(func(r *clientlib.Record) error { return a.pass(r, err.Error()) })
	case err != nil:
		return err
	case k.piece.Kind == keystore.KindNone:
		a.Dropped += int64(k.Records)
		return nil
	}
	k.Kind = k.piece.Kind
	k.Incomplete = (k.Kind != keystore.KindString || k.piece.Extended) && a.mayLackElements(k.Name)
	if k.Incomplete && k.Kind == keystore.KindString { // absent chunks read as zeros
		return a.Torn(k.Name, tornString)
	}
	return a.Key(k)
}

// Key is a Redis key that an Assembler has found.
type Key struct {
	Name    []byte
	HashKey []byte // of its records
	Kind    keystore.Kind
	// Records is the number of its records, including indexes and dead generations.
	Records int
	// Native means that the records show no sign of a Redis key; see Assembler.Native.
	Native bool
	// Incomplete means that an unreadable range may hold some of its elements.
	Incomplete bool

	tx      *keystore.Tx
	records *store
	piece   *keystore.Piece
	next    keystore.Position
}

func (k *Key) read(at keystore.Position) error {
	k.tx.Begin(k.HashKey)
	p, next, err := k.tx.Read(k.Name, at)
	if k.tx.Err != nil {
		return fmt.Errorf("key %q: %w", k.Name, k.tx.Err)
	}
	k.piece, k.next = &p, next
	if p.Kind == keystore.KindString && !p.Extended {
		p.Items[0].Value = bytes.Clone(p.Items[0].Value)
	} else { // the piece takes the buffers with it
		*k.tx = keystore.Tx{Env: k.tx.Env, Stored: keystore.Stored{Store: k.records, Tier: engine.TierAll}}
	}
	return err
}

// Pieces calls f with the pieces of the key in order. It may be called once. They belong to f.
func (k *Key) Pieces(f func(*keystore.Piece) error) error {
	for {
		last := k.piece.Last
		if err := f(k.piece); err != nil || last {
			return err
		}
		if err := k.read(k.next); err != nil {
			return err
		}
	}
}

// EachRecord calls f with the records of the key in order. They belong to f.
func (k *Key) EachRecord(f func(*clientlib.Record) error) error { return k.records.each(f) }

// resumePoint describes the input that an Assembler had handled before a rewind.
type resumePoint struct {
	last    *clientlib.Record // nil: there was no rewind
	open    []byte            // the key with a hash tag that was unfinished
	isOpen  bool
	decided bool
}

// rewind prepares for input that starts again, at or before the current hash key, from a later
// state of the partition. The unfinished keys are read anew, and nothing is passed on twice.
func (a *Assembler) rewind() {
	if r, was := a.last, &a.resume; r != nil {
		decided := a.own.decided || was.hasDecided(r)
		if !was.hasRecord(r) {
			*was = resumePoint{last: r, open: a.tagged.name, isOpen: a.tagged.records.count > 0}
		}
		was.decided = decided
	}
	a.Close()
}

// precedes reports whether a record's hash key was finished. A partition orders them by length.
func (p *resumePoint) precedes(r *clientlib.Record) bool {
	return p.last != nil && cmp.Or(len(r.HashKey)-len(p.last.HashKey), bytes.Compare(r.HashKey, p.last.HashKey)) < 0
}

func (p *resumePoint) isAt(r *clientlib.Record) bool {
	return p.last != nil && bytes.Equal(r.HashKey, p.last.HashKey)
}

func (p *resumePoint) hasDecided(r *clientlib.Record) bool { return p.isAt(r) && p.decided }

// hasRecord reports whether the input had reached a record.
func (p *resumePoint) hasRecord(r *clientlib.Record) bool {
	return p.isAt(r) && bytes.Compare(r.SortKey, p.last.SortKey) <= 0
}

// hasKey reports whether the key with a hash tag that a record belongs to was finished.
func (p *resumePoint) hasKey(r *clientlib.Record, name []byte) bool {
	return p.hasRecord(r) && !(p.isOpen && bytes.Equal(name, p.open))
}
