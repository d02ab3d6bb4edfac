package keystore

import "pegasus/engine"

// listsFields reports whether dead fields are mixed with live ones, which the current generation
// lists.
func (k *Key) listsFields() bool { return k.dropped && (k.kind == KindNone || k.kind == KindHash) }

// listing returns the raw key of the record that lists a live field.
func (k *Key) listing(name []byte) []byte { return k.raw(escape(name), name) }

func (k *Key) isListed(name []byte) bool {
	_, exist := k.w.get(k.listing(name))
	return exist
}

// storedField is Field without the check of the milliseconds.
func (k *Key) storedField(name []byte) (v engine.Value, exist bool) {
	if k.expired != nil {
		return v, false
	}
	if k.listsFields() {
		if v, exist = k.w.get(k.listing(name)); !exist {
			return engine.Value{}, false
		}
		if k.staged && len(v.User) > 0 {
			v.User = v.User[len(stagedValue):]
			return v, true
		}
	}
	return k.w.get(k.element(name))
}

// Field returns a field of a hash, or a member of a set or sorted set.
func (k *Key) Field(name []byte) (engine.Value, bool) {
	if v, exist := k.storedField(name); exist && !k.fieldHasExpired(name, v.Expire) {
		if v.Expire != k.expire {
			k.watchFieldExpiry(v.Expire)
		}
		return v, true
	}
	return engine.Value{}, false
}

func (k *Key) fieldHasExpired(name []byte, expire uint32) bool {
	if expire != k.w.Env.NowEpoch+1 {
		return false
	}
	at, listed := k.Hash().listedDeadline(name, expire)
	return listed && at <= k.w.Now()
}

// Elements visits the fields or members in the order of their bytes.
func (k *Key) Elements(visit func(name []byte, v engine.Value) bool) {
	k.walkElements(nil, part{}, visit)
}

// ElementsAfter visits the fields or members after a name, or all if it is nil. With namesOnly it
// reads no values and any number of names, which visit must not retain. most is the number of
// elements that the caller needs at most, or 0.
func (k *Key) ElementsAfter(name []byte, namesOnly bool, most int, visit func(name []byte, v engine.Value) bool) {
	if name != nil {
		name = successor(name)
	}
	k.walkElements(name, part{keysOnly: namesOnly, most: most}, visit)
}

// walkElements is Elements from a name on, or from one end if it is nil. It sets the bounds of p.
func (k *Key) walkElements(from []byte, p part, visit func(name []byte, v engine.Value) bool) {
	if k.expired != nil {
		return
	}
	listed := k.listsFields()
	all, rawOf := keyRange{}, k.listing
	if k.elementsAtHome() && !listed {
		all, rawOf = k.homeElements(), k.element
	} else {
		all = k.generationElements()
	}
	p.lower, p.upper = all.lower, all.upper
	switch {
	case from == nil:
	case p.reverse:
		p.upper = successor(rawOf(from))
	default:
		p.lower = rawOf(from)
	}
	k.w.eachOf(p, func(raw []byte, v engine.Value) bool {
		name, exist := k.elementOf(raw), true
		if listed && k.staged {
			v, exist = k.storedField(name)
		} else if listed {
			v, exist = k.w.get(k.element(name))
		}
		if !exist || k.fieldHasExpired(name, v.Expire) {
			return true
		}
		if v.Expire != k.expire {
			k.watchFieldExpiry(v.Expire)
		}
		return visit(name, v)
	})
}

// HasElements reports whether there is a field or member.
func (k *Key) HasElements() bool {
	switch {
	case k.nonEmpty || k.kind == KindHash && k.count > trustedCount && !k.Hash().hasExpiredFields():
		return true
	case k.kind == KindNone && k.extended: // the remains of a queue or a large key
		return false
	}
	k.walkElements(nil, part{keysOnly: true, expect: 1}, func([]byte, engine.Value) bool {
		k.nonEmpty = true
		return false
	})
	return k.nonEmpty
}

// IsLarge reports whether Clear leaves the key's records to the background.
func (k *Key) IsLarge() bool { return max(k.count, k.length()) > int64(largeCount) }

// Size returns the number of elements. Only a hash that is small or has no count is read for that.
func (k *Key) Size() int64 {
	switch k.kind {
	case KindList:
		return k.length()
	case KindSet, KindSorted, KindStream:
		return k.count
	}
	n, ok := k.Hash().countedFields()
	if !ok {
		n = 0
		k.ElementsAfter(nil, true, 0, func([]byte, engine.Value) bool {
			n++
			return true
		})
	}
	return n
}

// StoredBytes returns the size of a key's records. That of a large key is extrapolated.
func (k *Key) StoredBytes() int64 {
	if k.isPlainString() {
		return int64(len(k.home()) + engine.ValueHeaderLen + len(k.str))
	}
	size := int64(len(k.home([]byte(markHead))) + engine.ValueHeaderLen + len(k.encode()))
	for _, r := range k.contents() {
		some, next := k.w.collect([]keyRange{r}, nil, true, quota{largeCount, largeBytes})
		n := int64(0)
		for _, r := range some {
			n += int64(len(r.raw) + engine.ValueHeaderLen + len(r.User))
		}
		if next != nil && k.kind == KindString { // the rest is assumed to be as sparse
			reached, _ := chunkOffset(k.sortKey(next))
			n = max(n, n*k.size/max(reached, 1))
		} else if next != nil {
			n = max(n, n/int64(len(some))*k.Size())
		}
		size += n
	}
	return size
}

// length returns the number of elements of a list, and 0 for other types.
func (h *head) length() int64 {
	if h.runs != nil {
		return h.count
	}
	return h.last - h.first
}
