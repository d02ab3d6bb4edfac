package redis

// as opens a key that must have the given type or be absent. If ok is false, an error was replied.
func (c *call) as(name []byte, want kind) (k *key, ok bool) {
	if len(c.hash) == 0 && want != aString {
		c.fail(emptyKey) // its records would be spread over partitions
		return nil, false
	}
	switch k = c.openAs(name, want); {
	case k.kind == foreign:
		c.fail(notOurs)
	case k.kind == want:
		return k, true
	case k.kind != nothing, want > aHash && c.cmd.Write && k.any(): // other programs write fields without a head
		c.fail(wrongType)
	default:
		return k, true
	}
	return nil, false
}

func (c *call) asHash(name []byte) (hashView, bool) {
	k, ok := c.as(name, aHash)
	return k.Hash(), ok
}

func (c *call) asSet(name []byte) (setView, bool) {
	k, ok := c.as(name, aSet)
	return k.Set(), ok
}

func (c *call) asList(name []byte) (listView, bool) {
	k, ok := c.as(name, aList)
	return k.List(), ok
}

func (c *call) asSorted(name []byte) (sortedView, bool) {
	k, ok := c.as(name, aSorted)
	return k.Sorted(), ok
}
