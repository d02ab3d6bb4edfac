package keystore

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"

	"pegasus/engine"
	"pegasus/engine/watch"
	"pegasus/netcore/plantedbug"
)

// A watch ends with a write to its key (package watch), with the expiry of a field, or when the key
// has expired or a compaction has removed it. The token holds the key's type to reveal the latter.

// WatchToken returns the token of a key whose watch has a serial number. Its cost does not depend
// on the number of the key's elements.
func (w *Tx) WatchToken(name []byte, serial uint64) []byte {
	k := w.Open(name)
	k.Exists()
	if plantedbug.Is(watch.CompareContents) {
		return k.contentDigest()
	}
	if k.kind == KindHash && k.soonest != 0 {
		k.watchListedDeadline()
	}
	token := binary.BigEndian.AppendUint64(make([]byte, 0, tokenLen), w.Env.Watches.ID())
	return append(binary.BigEndian.AppendUint64(token, serial), byte(k.kind))
}

// tokenLen differs from the length of the digests that earlier releases use as tokens, so a primary
// rejects the tokens of the other kind.
const tokenLen = 8 + 8 + 1

// Unmodified reports whether a key has not been modified since WatchToken.
func (w *Tx) Unmodified(name, token []byte) bool {
	if plantedbug.Is(watch.CompareContents) {
		return string(token) == string(w.WatchToken(name, 0))
	}
	if len(token) != tokenLen || !w.CrossTag && !w.WatchIntact(name, token) {
		return false
	}
	k := w.Open(name)
	k.Exists()
	return k.kind == Kind(token[16])
}

// WatchIntact is the part of Unmodified that only the key's primary can check. With CrossTag it is
// left to the caller.
func (w *Tx) WatchIntact(name, token []byte) bool {
	watches := w.Env.Watches
	if len(token) != tokenLen || binary.BigEndian.Uint64(token) != watches.ID() {
		return false
	}
	until, intact := watches.Intact(watch.KeyOf(name), binary.BigEndian.Uint64(token[8:]), w.Now())
	w.RelyUntil(until)
	return intact
}

// watchedDeadlines is the number of deadlines of fields that WATCH reads.
const watchedDeadlines = 16

// watchListedDeadline ends the watches of a hash when its next field expires. Listings are ordered
// by their seconds only, so if that second has many, its start stands for them.
func (k *Key) watchListedDeadline() {
	var at int64
	all, left := startingWith(k.raw([]byte(markDeadline))), watchedDeadlines
	from := k.Hash().deadlineRecord(max(k.soonest, k.w.Env.NowEpoch+1), nil)
	k.w.eachOf(part{lower: from, upper: all.upper, expect: left}, func(_ []byte, v engine.Value) bool {
		deadline := decodeMillis(v.User)
		if at != 0 && secondOf(deadline) > secondOf(at) {
			return false
		}
		if left--; left == 0 {
			at = earlier(at, millisOf(secondOf(deadline)-1)+1)
		} else if deadline > k.w.Now() {
			at = earlier(at, deadline)
		}
		return left > 0
	})
	if at != 0 {
		k.w.Env.Watches.TouchAt(watch.KeyOf(k.name), at)
	}
}

// watchFieldExpiry ends the watches of a hash when a field that a command has read expires. Native
// clients give fields an expiry without a listing, which WATCH could find only by reading them all.
func (k *Key) watchFieldExpiry(expire uint32) {
	if k.kind <= KindHash && k.w.Env.Watches.Active() && isOwnExpiry(expire, k.expire) && expire != k.oldExpire {
		k.w.Env.Watches.TouchAt(watch.KeyOf(k.name), millisOf(expire))
	}
}

// noteModified ends the watches of a key that is written without a Change.
func (w *Tx) noteModified(name []byte) { w.modified = append(w.modified, name) }

// KeepWatches exempts the Changes from an index on from ending watches.
func (w *Tx) KeepWatches(from int) {
	for i := from; i < len(w.changes); i++ {
		w.changes[i].keepsWatches = true
	}
}

// ModifiedKeys yields the keys whose watches Flush ends, possibly several times. The removal of an
// expired key does not count, nor do deliveries in streams and background work.
func (w *Tx) ModifiedKeys(yield func(name []byte) bool) {
	for i := range w.changes {
		if c := &w.changes[i]; !c.Expired && !c.keepsWatches && !yield(c.Name) {
			return
		}
	}
	for _, name := range w.modified {
		if !yield(name) {
			return
		}
	}
}

// Modifies reports whether ModifiedKeys yields any key.
func (w *Tx) Modifies() bool {
	for range w.ModifiedKeys {
		return true
	}
	return false
}

// EndWatches is called once the writes are certain. Flush does so.
func (w *Tx) EndWatches() {
	if watches := w.Env.Watches; watches.Active() {
		for name := range w.ModifiedKeys {
			watches.Touch(watch.KeyOf(name))
		}
	}
}

// WrittenKeys yields the keys of the records between two offsets of a batch, possibly several
// times. It serves for writes that are not Redis commands.
func WrittenKeys(batch []byte, off, end int) iter.Seq[watch.Key] {
	return func(yield func(watch.Key) bool) {
		if off == end {
			return
		}
		var last []byte
		for r := engine.ReadRecords(batch[:end], off, 1<<31); r.Rest() > 0 && r.Next(); {
			name := KeyOf(r.Record().Key)
			if (last == nil || string(name) != string(last)) && !yield(watch.KeyOf(name)) {
				return
			}
			last = name
		}
	}
}

// contentDigest is the token under the planted bug watch.CompareContents.
func (k *Key) contentDigest() []byte {
	sum := sha256.New()
	sum.Write(append([]byte{byte(k.kind)}, k.str...))
	if k.kind != KindNone && !k.isPlainString() {
		all, _ := k.w.collect(k.contents(), nil, true, quota{MaxRecords, MaxWriteBytes})
		for _, r := range all {
			sum.Write(r.raw)
			sum.Write(r.User)
		}
	}
	return sum.Sum(nil)
}
