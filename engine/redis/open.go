package redis

import "pegasus/engine/redis/keystore"

// as opens a key that must have the given type or be absent. If ok is false, an error was replied.
func (c *call) as(name []byte, want keystore.Kind) (k *keystore.Key, ok bool) {
	if want != keystore.KindString && len(c.HashKeyFor(name)) == 0 {
		c.fail(emptyKey) // its records would be spread over partitions
		return nil, false
	}
	switch k = c.OpenAs(name, want); {
	case k.Kind() == keystore.KindForeign:
		c.fail(notOurs)
	case k.Kind() == want:
		return k, true
	case k.Kind() != keystore.KindNone, want > keystore.KindHash && c.cmd.Write && k.HasElements(): // other programs write fields without a head
		c.fail(wrongType)
	default:
		return k, true
	}
	return nil, false
}

func (c *call) asString(name []byte) (keystore.Str, bool) {
	k, ok := c.as(name, keystore.KindString)
	return k.Str(), ok
}

func (c *call) asHash(name []byte) (keystore.Hash, bool) {
	k, ok := c.as(name, keystore.KindHash)
	return k.Hash(), ok
}

func (c *call) asSet(name []byte) (keystore.Set, bool) {
	k, ok := c.as(name, keystore.KindSet)
	return k.Set(), ok
}

func (c *call) asList(name []byte) (keystore.List, bool) {
	k, ok := c.as(name, keystore.KindList)
	return k.List(), ok
}

func (c *call) asSorted(name []byte) (keystore.Sorted, bool) {
	k, ok := c.as(name, keystore.KindSorted)
	return k.Sorted(), ok
}
