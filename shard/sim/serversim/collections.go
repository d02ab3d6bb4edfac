package serversim

import (
	"fmt"
)

// collectionKinds have the commands that add to a collection and count it. A member of a hash or a
// sorted set takes two words.
var collectionKinds = []struct {
	add, count string
	words      int
}{{"sadd", "scard", 1}, {"rpush", "llen", 1}, {"hset", "hlen", 2}, {"zadd", "zcard", 2}}

// startCollections adds a client whose keys grow large, and are then kept, deleted, renamed or left
// to expire. No other client uses them, so it knows every reply. After a failure it leaves the key.
func startCollections(w *world) {
	w.spawn(&w.clients, func(r random) {
		c := w.newClient("collector", r, writer)
		defer c.hangUp()
		for w.goesOn(r.between(0, w.think), draining) {
			c.useCollection(r.IntN(sharedTables), "big"+w.unique())
		}
	})
}

func (c *client) useCollection(table int, key string) {
	kind, size, ok := pick(c.rand, collectionKinds...), 0, true
	var trail []string
	do := func(words ...string) int {
		if !ok {
			return 0
		}
		r, result := c.do(table, words...)
		ok, trail = result == succeeded, append(trail, fmt.Sprintf("%v %s %s = %s", c.now(), words[0], words[1], r.Text))
		return int(r.Int())
	}
	add := func(n int) {
		words := []string{kind.add, key}
		for i := range n * kind.words {
			words = append(words, fmt.Sprint(size+i/kind.words))
		}
		do(words...)
		size += n
	}
	add(1 + c.rand.IntN(70))
	ttl := c.rand.between(c.think, 3*c.think)
	do("pexpire", key, fmt.Sprint(ttl.Milliseconds()))
	deadline := c.now() + ttl + clockError
	persisted := c.rand.oneIn(4) || do("persist", key) == 1
	if persisted = persisted && do("pttl", key) == -1; !persisted {
		size = 0
	}
	c.sleep(deadline - c.now())
	switch c.rand.IntN(3) {
	case 0:
		do("del", key)
		size = 0
	case 1:
		if persisted {
			do("rename", key, key+"renamed")
			key += "renamed"
		}
	}
	add(1 + c.rand.IntN(3))
	if count := do(kind.count, key); ok && count != size {
		c.fail("serial", "%s has %d elements, want %d, after %q", key, count, size, trail)
	}
	do("unlink", key)
	if ok {
		c.Counts["collections"]++
	}
}
