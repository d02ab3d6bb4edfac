package keystore

import (
	"bytes"
	"encoding/binary"
	"slices"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clusterversion"
)

// When two clusters write a key without knowing of each other, the merged records may disagree with
// the head. A cluster notices that when records arrive for a head that it wrote itself. It lists
// the key in the due index, and the owner (backdate.go) then repairs the key. The repair is
// duplicated, so all clusters end with the same records.

const (
	// conflictDelay, in milliseconds, lets related records arrive, and limits the rate of repairs.
	conflictDelay = 1000
	// elementsPerMilli lengthens the delay for a large key, because a repair reads all of it.
	elementsPerMilli = 50
)

// Receive prepares the merge of a DUPLICATE. It returns the timetags for rrdb.Merge, whose writes
// must follow those of the transaction. No stored record is later than newest.
//
// If ready is false, the transaction is full. The caller stores only its writes, and has the
// request repeated.
func (w *Tx) Receive(args []byte, newest int64) (stored []uint64, ready bool) {
	w.Enter()
	defer w.Leave()
	var key arrival
	for r := rrdb.ReadIncomings(args); r.Next(); {
		rec := r.Record()
		hash, sort, _ := engine.SplitKey(rec.Key)
		if len(hash) == 0 || isDue(hash) {
			continue
		}
		if prefix := KeyPrefix(rec.Key); !bytes.Equal(prefix, key.prefix) {
			w.hash = bytes.Clone(hash)
			key = w.arrivalFor(bytes.Clone(prefix), bytes.Clone(NameOfRecord(hash, sort)))
		}
		if w.size >= repairBytes {
			return nil, false
		}
		if key.prefix != nil {
			key.take(rec)
		}
	}
	for r := rrdb.ReadIncomings(args); r.Next(); {
		var timetag uint64
		if rec := r.Record(); engine.TimetagTimestamp(rec.Timetag) <= newest {
			if v, found := w.stored(rec.Key); found {
				timetag = max(v.Timetag, 1)
			}
		}
		stored = append(stored, timetag)
	}
	return stored, true
}

// arrival is a key for which records of another cluster arrive.
type arrival struct {
	k       *Key
	prefix  []byte
	timetag uint64 // of the head or its tombstone; 0: there is neither
	listed  bool   // in the due index
}

func (w *Tx) arrivalFor(prefix, name []byte) arrival {
	a := arrival{k: w.at(name), prefix: prefix}
	if v, found := w.stored(a.k.home([]byte(markHead))); found {
		a.timetag = max(v.Timetag, 2)
		if !engine.Expired(v.Expire, w.Env.NowEpoch) {
			a.k.head, a.k.expire, a.k.hasHead = parseHead(v.User), v.Expire, true
		}
	}
	return a
}

// take examines a record before it is merged.
func (a *arrival) take(rec *rrdb.Incoming) {
	k, sort := a.k, string(rec.Key[len(a.prefix):])
	if k.kind == KindForeign {
		return
	}
	if rec.Weak() {
		a.defend(rec)
	}
	var other head
	deleted, later := engine.TimetagDeleted(rec.Timetag), rec.Timetag>>1 >= a.timetag>>1
	if sort == markHead && !deleted {
		other = parseHead(rec.Value)
	}
	isField := sort >= markName
	switch {
	case other.kind == KindForeign:
	case a.timetag == 0 || !k.w.isOwn(a.timetag):
		if other.kind != KindNone && k.kind == KindNone {
			if v, exist := k.w.get(k.home()); exist && k.w.isOwn(v.Timetag) {
				a.list(stringAndHead)
			}
		}
	case sort == "" && !deleted && k.kind != KindNone:
		if _, existed := k.w.get(k.home()); !existed {
			a.list(stringAndHead)
		} else {
			a.list(0)
		}
	case sort == markHead && later && k.kind.hasMembers() && other.kind <= KindHash:
		a.list(a.timetag)
	case sort == markHead && !later && other.kind.hasMembers() && k.kind <= KindHash:
		a.list(rec.Timetag)
	case isField && k.kind == KindHash && !k.extended && k.expire == 0:
		// The head says nothing about the fields.
	case !k.hasHead && (deleted || sort == "" || isField && later):
	default:
		a.list(0)
	}
}

// hasMembers reports whether the type has records that look like the fields of a hash.
func (k Kind) hasMembers() bool { return k == KindSet || k == KindSorted }

// stringAndHead is the loser of a key that one cluster has made a string and another a collection.
const stringAndHead = 1

// list adds the key to the due index. loser is 0, stringAndHead, or the timetag of a head with
// members that has lost against a hash or a deletion.
func (a *arrival) list(loser uint64) {
	if a.listed && loser == 0 || a.k.w.Env.Version < clusterversion.ConflictRepair {
		return
	}
	a.listed = true
	a.k.listConflict(a.k.afterDelay(), loser)
}

// afterDelay returns a time that the conflicts of about one delay share, and that no other cluster
// chooses.
func (k *Key) afterDelay() int64 {
	delay := conflictDelay * (1 + max(k.count, k.length(), k.size/usualChunk)/(conflictDelay*elementsPerMilli))
	return (k.w.Now()/delay+2)*delay + int64(k.w.Env.ClusterID)
}

func (k *Key) listConflict(at int64, loser uint64) {
	raw := k.dueEntry(markConflict, at)
	if v, exist := k.w.get(raw); !exist || loserOf(v) < loser {
		k.w.putStamped(raw, binary.BigEndian.AppendUint64(nil, loser))
	}
	k.w.noteDue(at)
}

func loserOf(entry engine.Value) uint64 {
	_, rest, _ := stampOf(entry)
	return uint64(decodeMillis(rest))
}

// defend writes a record again that another cluster has deleted in the background, if that cluster
// did not know the present head.
func (a *arrival) defend(rec *rrdb.Incoming) {
	k, at := a.k, engine.TimetagTimestamp(rec.Timetag)
	if engine.TimetagTimestamp(a.timetag) <= at || engine.TimetagCluster(a.timetag) == engine.TimetagCluster(rec.Timetag) {
		return
	}
	if v, exist := k.w.get(rec.Key); exist && v.Timetag>>1 < rec.Timetag>>1 && k.needs(rec.Key) {
		k.w.write(write{key: bytes.Clone(rec.Key), value: v.User, expire: v.Expire, at: at + 1})
		k.markAmended()
	}
}

// needs reports whether a record is part of the key as its head describes it.
func (k *Key) needs(raw []byte) bool {
	if k.kind == KindNone || k.hasExpired() {
		return false
	}
	if k.kind == KindHash && k.homeElements().contains(raw) {
		return !k.listsFields() || k.isListed(k.elementOf(raw))
	}
	if k.reclaiming && slices.ContainsFunc(k.deadRanges(), func(r keyRange) bool { return r.contains(raw) }) {
		return false
	}
	if k.generation > 0 {
		return startingWith(k.raw()).contains(raw)
	}
	return k.homeContent().contains(raw) || k.homeElements().contains(raw)
}

func (r keyRange) contains(raw []byte) bool {
	return bytes.Compare(r.lower, raw) <= 0 && bytes.Compare(raw, r.upper) < 0
}

// resolveConflict repairs a key that was listed, or asks its owner to.
func (k *Key) resolveConflict(loser uint64) {
	head, _ := k.w.stored(k.home([]byte(markHead)))
	in := inspection{k: k, fix: true, conflict: true, headTimetag: head.Timetag, loser: loser}
	if head.Weak() {
		in.removedAt = engine.TimetagTimestamp(head.Timetag)
	}
	// This cluster may still lack records of the owner, so its repair must not reach the owner.
	owned := k.w.isOwn(head.Timetag)
	if !owned && k.w.Env.Sends {
		k.inBackground(in.removeLostMembers)
		k.markAmended() // the owner lists the key when this arrives
	} else {
		k.inBackground(in.run)
	}
	switch {
	case in.unfinished:
		k.listConflict(k.w.Now()+1, loser)
	case in.partial && owned:
		k.listConflict(k.afterDelay(), loser)
	}
}
