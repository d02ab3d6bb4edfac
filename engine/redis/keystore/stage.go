package keystore

import (
	"bytes"
	"encoding/binary"
	"time"

	"pegasus/engine"
)

// A key of several pieces is built in a generation above that of its head, where no command looks.
// Its future head waits in the markStage record. The last piece stores that head, which makes all
// earlier generations dead, so readers see either the old key or the new key.
//
// The fields of a hash cannot wait under their names, where the old fields are. Their listings hold
// the values instead, and the background moves them home. A string that is to be one record waits
// as a list of its parts.

// stageSuffix ends a markStage record, unlike a native record with that sort key.
const stageSuffix = engine.RedisStageSuffix

// stagedValue starts the value of a listing that holds the value of its field.
const stagedValue = "v"

const (
	// stageLife is how long a stage waits for its next piece, and remembers its outcome.
	stageLife = 10 * time.Minute
	// generationGap exceeds the number of times that a key can be deleted while it is staged.
	generationGap = 1 << 24
)

type stageOutcome = int64

const (
	stageOpen stageOutcome = iota
	stageWritten
	stageSkipped
	stageAbandoned
)

// stage is the content of a markStage record.
type stage struct {
	id      uint64
	next    int64 // the number of the next piece
	touched int64 // Unix milliseconds of the last piece
	outcome stageOutcome
	head    []byte // empty once no staged records remain
	cursor  []byte // the sort key from which the records of a closed stage remain

	timetag uint64 // of the record
}

func (s *stage) code(c *streamCodec) {
	c.uint(&s.id)
	c.ints(&s.next, &s.touched, &s.outcome)
	c.bytes(&s.head)
	c.bytes(&s.cursor)
}

// loadStage returns the zero stage if there is none. foreign means that the record is not a stage.
func (k *Key) loadStage() (s stage, foreign bool) {
	v, exist := k.w.get(k.home([]byte(markStage)))
	if value, ok := bytes.CutSuffix(v.User, []byte(stageSuffix)); exist && ok {
		s.code(readingCodec(value))
		s.timetag = v.Timetag
		return s, false
	}
	return s, exist
}

func (k *Key) storeStage(s *stage) {
	expire := k.w.lasting()
	if len(s.head) == 0 {
		expire = secondOf(k.w.Now() + stageLife.Milliseconds())
	}
	k.w.put(k.home([]byte(markStage)), append(encodeStreamRecord(s.code), stageSuffix...), expire)
}

// storedGeneration returns the generation in the head record, even if the key has expired or a
// string hides it.
func (k *Key) storedGeneration() uint64 {
	v, _ := k.w.get(k.home([]byte(markHead)))
	return parseHead(v.User).generation
}

// stagePiece is Write for a key of several pieces.
func (k *Key) stagePiece(p *Piece, exists bool) error {
	s, foreign := k.loadStage()
	same := s.next > 0 && s.id == p.ID && (p.ID != 0 || !p.First)
	switch {
	case foreign:
		return ErrForeign
	case same && s.outcome == stageSkipped:
		return ErrExists
	case same && s.outcome != stageAbandoned && p.Number < s.next:
		return nil // repeated
	case p.First && p.Keep && exists:
		return ErrExists
	case p.First:
		s = k.newStage(p, &s)
	case !same || s.outcome != stageOpen || p.Number != s.next:
		return ErrInterrupted
	}
	next := &Key{w: k.w, name: k.name, hash: k.hash, prefix: k.prefix, head: parseHead(s.head), expire: k.w.lasting(), staging: true}
	next.unwritten = next.size
	if next.kind != stagedKind(p) || next.generation <= k.storedGeneration() {
		return ErrInterrupted
	}
	next.addItems(p.Items)
	s.head, s.next, s.touched = next.encode(), p.Number+1, k.w.Now()
	var err error
	switch {
	case !p.Last:
	case p.Keep && exists:
		s.outcome, err = stageSkipped, ErrExists
	default:
		s.outcome = stageWritten
		if k.replaceWith(next, p) {
			s.head = nil
		}
	}
	k.storeStage(&s)
	if p.Last {
		k.schedule(k.w.Now())
	}
	return err
}

func stagedKind(p *Piece) Kind {
	if p.Kind == KindString && !p.Extended {
		return KindList
	}
	return p.Kind
}

// newStage supersedes an earlier stage, whose records are then removed with those of this stage or
// of the old key. The generation follows the time, so that two clusters do not choose the same.
func (k *Key) newStage(p *Piece, earlier *stage) stage {
	used := max(k.storedGeneration(), parseHead(earlier.head).generation)
	h := head{
		kind: stagedKind(p), extended: true, reclaiming: true, dropped: true, staged: p.Kind == KindHash,
		first: p.origin(), last: p.origin(), rewritten: true,
		generation: max(used+generationGap, uint64(k.w.Now())<<16|uint64(k.w.Env.ClusterID)<<8),
	}
	if h.kind == KindString {
		h.chunk = k.chunkSize()
	}
	k.schedule(k.w.Now() + stageLife.Milliseconds())
	return stage{id: p.ID, head: h.encode()}
}

// replaceWith replaces the key with a complete stage, and reports whether it uses the stage's
// records.
func (k *Key) replaceWith(next *Key, p *Piece) (used bool) {
	k.Clear()
	switch {
	case k.w.hasPassed(p.Expires) || next.empty():
		return false
	case p.Kind == KindString && !p.Extended:
		k.Assign(bytes.Join(next.List().Values(0, next.length()-1), nil), k.w.expiryOf(p))
		return false
	case p.Kind == KindString && (next.size <= k.w.chunkAbove() || !k.mayDivide()):
		k.Str().assignCopy(next.size, k.w.expiryOf(p), next.Str().all)
		return false
	}
	next.staging = false
	next.setExpiresAt(k.w.expiryOf(p))
	next.saveProgress(progress{})
	next.Save()
	return true
}

// visitStage abandons a stage whose writer is gone, and removes the records of a closed stage.
func (k *Key) visitStage(q quota) {
	s, _ := k.loadStage()
	if len(s.head) == 0 {
		return
	}
	if s.outcome == stageOpen {
		end := s.touched + stageLife.Milliseconds()
		if !k.w.isOwn(s.timetag) {
			end = s.touched + engine.TombstoneLife.Milliseconds()
		}
		if end > k.w.Now() {
			k.schedule(end)
			return
		}
		s.outcome = stageAbandoned
	}
	some, next := k.w.collect([]keyRange{k.generationsAbove(k.storedGeneration())}, k.home(s.cursor), false, q)
	for _, r := range some {
		k.w.remove(r.raw)
	}
	if next == nil {
		s.head, s.cursor = nil, nil
	} else {
		s.cursor = k.homeSortKey(next)
		k.schedule(k.w.Now())
	}
	k.storeStage(&s)
}

// generationsAbove returns the range of the records of all later generations.
func (k *Key) generationsAbove(generation uint64) keyRange {
	all := startingWith(k.home([]byte(markGeneration)))
	all.lower = k.home([]byte(markGeneration), binary.BigEndian.AppendUint64(nil, generation+1))
	return all
}

// moveFieldsHome copies some values of a staged hash from its listings to the names of the fields.
func (k *Key) moveFieldsHome(p *progress, q quota) {
	some, next := k.w.collect([]keyRange{k.generationElements()}, k.home(p.cursor), true, q)
	for _, r := range some {
		if len(r.User) > 0 {
			raw := k.element(k.elementOf(r.raw))
			k.w.write(write{key: raw, value: r.User[len(stagedValue):], expire: r.Expire, at: k.w.dateAfter(raw, p.fence)})
		}
	}
	if next != nil {
		p.cursor = k.homeSortKey(next)
		return
	}
	k.staged, p.cursor = false, nil
	k.storeHead()
}
