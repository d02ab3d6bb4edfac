package keystore

import "pegasus/engine"

// Set is a key that is a set or absent.
type Set struct{ *Key }

// Set returns k as a set.
func (k *Key) Set() Set { return Set{k} }

// Add adds members to a set and returns how many were new.
func (k Set) Add(names [][]byte) (n int64) {
	k.Become(KindSet)
	for _, name := range names {
		if _, exist := k.Field(name); !exist {
			k.w.put(k.element(name), nil, k.expire)
			n++
		}
	}
	k.count += n
	if n > 0 {
		k.Save()
	}
	return n
}

// Remove removes members from a set and returns how many existed.
func (k Set) Remove(names [][]byte) (n int64) {
	for _, name := range names {
		if _, exist := k.Field(name); exist {
			k.w.remove(k.element(name))
			n++
		}
	}
	k.count -= n
	if n > 0 {
		k.Save()
	}
	return n
}

// Fill makes an absent key a set of distinct members, unless there are none.
func (k Set) Fill(names [][]byte) {
	if len(names) == 0 {
		return
	}
	k.Become(KindSet)
	for _, name := range names {
		k.w.put(k.element(name), nil, k.expire)
	}
	k.count = int64(len(names))
	k.Save()
}

// Pop removes and returns up to n members at random.
func (k Set) Pop(n int64) [][]byte {
	if n >= k.count && k.mayRebuild(k.count) {
		names := k.Members()
		k.Clear()
		return names
	}
	names := k.drawFromPool(n)
	if names == nil {
		names = k.Sample(n, false)
	}
	for _, name := range names {
		k.w.remove(k.element(name))
	}
	k.count -= int64(len(names))
	if len(names) > 0 {
		k.Save()
	}
	return names
}

// Has reports whether a set has a member.
func (k Set) Has(name []byte) bool {
	if k.kind == KindNone {
		return false
	}
	_, exist := k.Field(name)
	return exist
}

// Members returns the members of a set in byte order.
func (k Set) Members() (names [][]byte) {
	if k.kind == KindNone {
		return nil
	}
	k.Elements(func(name []byte, _ engine.Value) bool {
		names = append(names, name)
		return true
	})
	return names
}

// Count returns the number of members.
func (k Set) Count() int64 { return k.count }
