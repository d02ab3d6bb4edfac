package keystore

// Locator builds the raw keys that commands on a key read first, so that several commands can share
// one lookup.
type Locator struct{ k *Key }

// Locate returns the Locator of a key. It ends the transaction, whose buffers it uses.
func (w *Tx) Locate(hash, name []byte) Locator {
	w.hash, w.keys, w.keySize = hash, w.keys[:0], 0
	w.scratch, w.firstKey.w = w.scratch[:0], nil
	return Locator{w.at(name)}
}

// Value returns the raw key of a string.
func (l Locator) Value() []byte { return l.k.home() }

// Head returns the raw key of the head of any other type.
func (l Locator) Head() []byte { return l.k.home([]byte(markHead)) }

// ExactExpiry returns the raw key of the milliseconds of the key's expiry.
func (l Locator) ExactExpiry() []byte { return l.k.home([]byte(markExact)) }

// Element returns the raw key of a field or member, unless the key is in a later generation.
func (l Locator) Element(name []byte) []byte { return l.k.element(name) }

// Preview reads the records with which most commands on a key begin. If the key is absent or a
// small collection, it returns the range of the others.
func (w *Tx) Preview(name []byte) (lower, upper []byte) {
	k := w.Open(name)
	k.Expiry()
	if k.isPlainString() {
		k.beneath()
	}
	if k.kind == KindString || k.extended {
		return nil, nil
	}
	all := startingWith(k.home())
	return all.lower, all.upper
}

// FitsEmptyKey reports whether a sort key is that of a record which the empty key may have.
func FitsEmptyKey(sort []byte) bool { return len(sort) == 0 || string(sort) == markExact }

// Prefetcher is an optional interface of Stored.Store, for a cache in memory.
type Prefetcher interface {
	// Prefetch announces lookups of a key's string and head, and a range read of its elements.
	Prefetch(value, head []byte)
}

// prefetch announces the first lookups of a key, unless they were shared with other commands.
func (w *Tx) prefetch(value, head []byte) {
	if p, ok := w.Store.(Prefetcher); ok && w.From == w.To {
		p.Prefetch(value, head)
	}
}
