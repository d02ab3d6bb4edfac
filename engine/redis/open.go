package redis

// as opens a key that must have the given type or be absent. If ok is false, an error was replied.
func (c *call) as(name []byte, want Kind) (k *Key, ok bool) {
	if len(c.HashKey()) == 0 && want != KindString {
		c.fail(emptyKey) // its records would be spread over partitions
		return nil, false
	}
	switch k = c.OpenAs(name, want); {
	case k.Kind() == KindForeign:
		c.fail(notOurs)
	case k.Kind() == want:
		return k, true
	case k.Kind() != KindNone, want > KindHash && c.cmd.Write && k.HasElements(): // other programs write fields without a head
		c.fail(wrongType)
	default:
		return k, true
	}
	return nil, false
}

func (c *call) asHash(name []byte) (Hash, bool) {
	k, ok := c.as(name, KindHash)
	return k.Hash(), ok
}

func (c *call) asSet(name []byte) (Set, bool) {
	k, ok := c.as(name, KindSet)
	return k.Set(), ok
}

func (c *call) asList(name []byte) (listView, bool) {
	k, ok := c.as(name, KindList)
	return k.List(), ok
}

func (c *call) asSorted(name []byte) (Sorted, bool) {
	k, ok := c.as(name, KindSorted)
	return k.Sorted(), ok
}
