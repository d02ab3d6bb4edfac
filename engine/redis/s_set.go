package redis

import "pegasus/engine"

// setView is a key that is a set or absent.
type setView struct{ *key }

// Set returns k as a set.
func (k *key) Set() setView { return setView{k} }

// addMembers adds members to a set and returns how many were new.
func (k setView) addMembers(names [][]byte) (n int64) {
	k.become(aSet)
	for _, name := range names {
		if _, exist := k.field(name); !exist {
			k.w.put(k.element(name), nil, k.expire)
			n++
		}
	}
	if k.count += n; n > 0 {
		k.writeHead()
	}
	return n
}

// removeMembers removes members from a set and returns how many existed.
func (k setView) removeMembers(names [][]byte) (n int64) {
	for _, name := range names {
		if _, exist := k.field(name); exist {
			k.w.remove(k.element(name))
			n++
		}
	}
	if k.count -= n; n > 0 {
		k.writeHead()
	}
	return n
}

// has reports whether a set has a member.
func (k setView) has(name []byte) bool {
	if k.kind == nothing {
		return false
	}
	_, exist := k.field(name)
	return exist
}

// members returns the members of a set in byte order.
func (k setView) members() (names [][]byte) {
	if k.kind == nothing {
		return nil
	}
	k.elements(func(name []byte, _ engine.Value) bool {
		names = append(names, name)
		return true
	})
	return names
}

// Count returns the number of members.
func (k setView) Count() int64 { return k.count }
