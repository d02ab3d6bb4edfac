package redis

import "pegasus/engine"

// addMembers adds members to a set and returns how many were new.
func (k *key) addMembers(names [][]byte) (n int64) {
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
func (k *key) removeMembers(names [][]byte) (n int64) {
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
func (k *key) has(name []byte) bool {
	if k.kind == nothing {
		return false
	}
	_, exist := k.field(name)
	return exist
}

// members returns the members of a set in byte order.
func (k *key) members() (names [][]byte) {
	if k.kind == nothing {
		return nil
	}
	k.elements(func(name []byte, _ engine.Value) bool {
		names = append(names, name)
		return true
	})
	return names
}
