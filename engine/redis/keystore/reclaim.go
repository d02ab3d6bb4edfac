package keystore

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"pegasus/engine"
)

// A large key is deleted by advancing the generation in its head. The records of earlier
// generations are then dead, and Reap deletes them in steps.
//
// Hash fields stay outside the generations, where native clients expect them. While dead fields
// remain there, the current generation has an empty record for each live one.

// maxEagerWrites is the size of a request from which even small keys are left to the background.
const maxEagerWrites = 100_000

// drop deletes a key with a head.
func (k *Key) drop() {
	// Another cluster may change the string later, and can defend its chunks only against the
	// background (conflict.go).
	defensible := k.kind == KindString && k.w.Env.Tombstones
	if !k.IsLarge() && !defensible && len(k.w.writes) < maxEagerWrites {
		if all, next := k.w.collect(k.storedRanges(), nil, false, k.smallQuota()); next == nil {
			for _, r := range all {
				k.w.remove(r.raw)
				if k.listsFields() && !bytes.HasPrefix(k.sortKey(r.raw), []byte(markDeadline)) {
					k.w.remove(k.element(k.elementOf(r.raw)))
				}
			}
			k.vacate(false)
			return
		}
	}
	var p progress
	if k.dropped {
		p.deleted = k.loadProgress().deleted
	}
	if k.w.background != 0 { // the progress record will be older than the deletion
		p.fence = max(1000*k.w.Now()-1, k.w.background+1)
	}
	k.generation++
	k.dropped = true
	k.vacate(false)
	k.saveProgress(p)
}

// storedRanges returns the ranges of all records of the current generation, live or dead.
func (k *Key) storedRanges() []keyRange {
	switch {
	case k.kind == KindString:
		return k.contents()
	case k.generation == 0 && k.kind == KindList && !k.reclaiming:
		return append(k.contents(), k.homeElements()) // skips the tombstones of a queue
	case k.generation == 0:
		return []keyRange{k.homeContent(), k.homeElements()}
	case k.kind == KindHash && !k.dropped:
		return []keyRange{startingWith(k.raw()), k.homeElements()}
	}
	return []keyRange{startingWith(k.raw())}
}

// reclaimLater has the background delete the records outside a list's positions, or those of a
// stream below trimmed. The caller calls Save.
func (k *Key) reclaimLater() {
	k.extend()
	k.reclaiming = true
	p := k.loadProgress()
	k.saveProgress(progress{fence: p.fence, deleted: p.deleted})
}

// deadRanges returns the ranges that may have dead records, in order.
func (k *Key) deadRanges() (dead []keyRange) {
	switch {
	case k.dropped:
		dead = append(dead, keyRange{k.home([]byte(markGeneration)), k.raw()}, k.homeContent(), k.homeElements())
	case k.kind == KindHash && k.generation > 0:
		dead = append(dead, k.generationElements())
	}
	switch {
	case k.kind == KindList:
		all := startingWith(k.raw([]byte(markList)))
		dead = append(dead, keyRange{all.lower, k.List().slot(k.first)}, keyRange{k.List().slot(k.last), all.upper})
	case k.trimmed != nil:
		dead = append(dead, keyRange{k.raw([]byte(markStream)), k.raw(k.trimmed)})
	}
	slices.SortFunc(dead, func(a, b keyRange) int { return bytes.Compare(a.lower, b.lower) })
	return dead
}

// progress is the content of a markProgress record, after its stamp (see putStamped).
type progress struct {
	// fence is the timestamp of the deletion. A field that a native client has written later is not
	// dead. 0 stands for the timestamp of this record.
	fence   int64
	deleted int64  // records so far
	settled int64  // Unix milliseconds at which their tombstones are gone; 0: records remain
	cursor  []byte // the sort key from which dead records remain
}

func (k *Key) saveProgress(p progress) {
	var value []byte
	for _, n := range [...]int64{p.fence, p.deleted, p.settled} {
		value = binary.BigEndian.AppendUint64(value, uint64(n))
	}
	k.w.putStamped(k.home([]byte(markProgress)), append(value, p.cursor...))
	k.schedule(max(k.w.Now(), p.settled))
}

func (k *Key) loadProgress() progress {
	v, _ := k.w.get(k.home([]byte(markProgress)))
	stamp, rest, original := stampOf(v)
	if !original || len(rest) < 24 { // the timestamps of a copy say nothing about the order of writes
		return progress{fence: math.MaxInt64}
	}
	number := func(i int) int64 { return int64(binary.BigEndian.Uint64(rest[8*i:])) }
	p := progress{number(0), number(1), number(2), rest[24:]}
	if p.fence == 0 {
		p.fence = stamp
	}
	return p
}

// After so many deletions a key keeps its generation until the store has dropped the tombstones.
// Reads of a new key of that name would otherwise have to skip them.
const (
	manyTombstones = 50_000
	sweepTime      = 10 * time.Second
)

// reclaim does a step of reclaiming, and schedules the next one.
func (k *Key) reclaim(q quota) {
	p := k.loadProgress()
	// Without a fence this request has deleted the key, and its timestamp is not known yet.
	if p.fence == 0 || p.settled > k.w.Now() {
		k.schedule(max(k.w.Now(), p.settled))
		return
	}
	if k.staged {
		k.moveFieldsHome(&p, q)
		k.saveProgress(p)
		return
	}
	if p.settled == 0 {
		done := k.deleteDead(&p, q)
		if done && k.dropped && p.deleted >= manyTombstones {
			p.settled = k.w.Now() + sweepTime.Milliseconds()
			if k.w.Env.Tombstones {
				p.settled += engine.TombstoneLife.Milliseconds()
			}
		}
		if !done || p.settled != 0 {
			k.saveProgress(p)
			return
		}
	}
	switch {
	case k.listsFields() && k.kind == KindHash: // the list of its fields is dead now
		k.dropped = false
		k.storeHead()
		k.saveProgress(progress{fence: p.fence})
	case k.kind == KindNone:
		k.dropped = false
		k.vacate(false)
	default:
		k.dropped, k.reclaiming = false, false
		k.storeHead()
		k.w.remove(k.home([]byte(markProgress)))
	}
}

// deleteDead deletes some dead records, and reports whether they were the last.
func (k *Key) deleteDead(p *progress, q quota) (done bool) {
	some, next := k.w.collect(k.deadRanges(), k.home(p.cursor), false, q)
	fields := k.home([]byte(markName))
	for _, r := range some {
		// A live field was written after the deletion, or in the same mutation.
		written := engine.TimetagTimestamp(r.Timetag)
		if bytes.Compare(r.raw, fields) >= 0 {
			mayBeLive := k.kind == KindHash && (written >= p.fence || p.fence == math.MaxInt64 || r.Timetag == 0)
			if written > p.fence || mayBeLive && k.isListed(k.elementOf(r.raw)) {
				continue
			}
		}
		k.w.remove(r.raw)
		p.deleted++
	}
	if next != nil {
		p.cursor = k.homeSortKey(next)
	}
	return next == nil
}
