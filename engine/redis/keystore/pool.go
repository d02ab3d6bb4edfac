package keystore

import (
	"bytes"

	"pegasus/engine"
	"pegasus/engine/keycache"
)

// A set from which clients keep popping is a pool. Its deleted members make walks slow, so the
// primary lists the members in memory, and Flush keeps that list up to date. Other writes, such as
// those of another cluster, are noticed by the count or by a drawn member that is absent.

const (
	// minPool is the size up to which a walk is as cheap as the list.
	minPool = 16
	// A pop loads at most so many members, or bytes of them.
	poolStep      = 16 << 10
	poolStepBytes = 1 << 20
)

// drawFromPool returns n distinct members at random, or nil if the set has no valid list yet.
func (k Set) drawFromPool(n int64) (names [][]byte) {
	// The list knows the in-flight writes, but not those of this transaction.
	if k.count <= minPool || k.w.hasWritten(k.generationElements()) {
		return nil
	}
	pool := k.w.Env.KeyCache.Draw(k.home(), k.raw())
	if pool == nil {
		return nil
	}
	if from, load := pool.Missing(k.count); load {
		k.loadPool(pool, from)
	}
	size, complete := pool.Len()
	if !complete {
		return nil
	}
	if size != k.count {
		pool.Reset()
		return nil
	}
	for _, rank := range k.w.drawRanks(size, n, false) {
		name := pool.At(rank)
		if name == nil || !k.Has(name) {
			pool.Reset()
			return nil
		}
		names = append(names, k.w.retain(name))
	}
	k.w.shuffle(names)
	return names
}

func (k Set) loadPool(pool *keycache.Members, from []byte) {
	if k.count > int64(largeCount) {
		k.w.LeaveLoop()
	}
	names := make([]string, 0, min(k.count, poolStep))
	var next []byte
	size := 0
	k.walkElements(from, part{keysOnly: true, recycled: true, expect: cap(names) + 1}, func(name []byte, _ engine.Value) bool {
		if len(names) == poolStep || size > poolStepBytes {
			next = bytes.Clone(name)
			return false
		}
		names, size = append(names, string(name)), size+len(name)
		return true
	})
	if !k.w.Stopped() {
		pool.Load(names, next)
	}
}

// hasWritten reports whether the transaction has written a record of a range.
func (w *Tx) hasWritten(r keyRange) bool {
	if w.Idle() {
		return false
	}
	first := w.unapplied(part{lower: r.lower, upper: r.upper}).own.Above(r.lower, true)
	return first != nil && r.contains(first)
}

// updatePools passes the writes on to the lists of their keys.
func (w *Tx) updatePools() {
	var key []byte
	var pool *keycache.Members
	for i := range w.writes {
		m := &w.writes[i]
		if prefix := KeyPrefix(m.key); !bytes.Equal(prefix, key) {
			key, pool = prefix, w.Env.KeyCache.Members(prefix)
		}
		if pool != nil {
			pool.Written(m.key, m.gone, memberOf)
		}
	}
}

// memberOf returns the member that a sort key in a generation stands for.
func memberOf(sort []byte) (name []byte, ok bool) {
	return bytes.TrimPrefix(sort, []byte(markName)), string(sort) >= markName
}
