package redis

import (
	"bytes"
	"cmp"
	"slices"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

func init() { register(setCommands) }

var setCommands = []Command{
	{Name: "sadd", Arity: -3, Cost: PerElement, Write: true, writeOnly: true, Keys: one, Flags: Signals, Group: "sets", run: sadd, names: names(2, 1)},
	{Name: "srem", Arity: -3, Cost: PerElement, Write: true, writeOnly: true, Keys: one, Group: "sets", run: srem, names: names(2, 1)},
	{Name: "sismember", Arity: 3, Cost: Constant, Keys: one, Group: "sets", run: sismember, names: names(2, 1)},
	{Name: "smismember", Arity: -3, Cost: PerElement, Keys: one, Group: "sets", run: smismember, names: names(2, 1)},
	{Name: "smembers", Arity: 2, Cost: LinearRead, Keys: one, Group: "sets", run: smembers},
	{Name: "scard", Arity: 2, Cost: Constant, Keys: one, Group: "sets", run: scard},
	{Name: "srandmember", Arity: -2, Cost: PerElement, Except: drawsByScan, MaxWords: 3, Keys: one, Group: "sets", run: srandmember},
	{Name: "spop", Arity: -2, Cost: PerElement, MaxWords: 3, Write: true, Keys: one, Flags: Consumes, Group: "sets", run: spop},
	{Name: "smove", Arity: 4, Cost: Constant, Write: true, Keys: Keys{First: 1, Last: 2, Step: 1}, Flags: Signals, Group: "sets", run: smove},
	{Name: "sinter", Arity: -2, Cost: LinearRead, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "sets", run: sinter},
	{Name: "sunion", Arity: -2, Cost: LinearRead, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "sets", run: sunion},
	{Name: "sdiff", Arity: -2, Cost: LinearRead, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "sets", run: sdiff},
	{Name: "sinterstore", Arity: -3, Cost: Linear, Write: true, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "sets", run: sinterstore},
	{Name: "sunionstore", Arity: -3, Cost: Linear, Write: true, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "sets", run: sunionstore},
	{Name: "sdiffstore", Arity: -3, Cost: Linear, Write: true, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "sets", run: sdiffstore},
	{Name: "sintercard", Arity: -3, Cost: LinearRead, Keys: Keys{First: 1, Counted: true}, Group: "sets", run: sintercard},
	{Name: "sscan", Arity: -3, Cost: PerElement, Except: longScanStep, Keys: one, Group: "sets", run: sscan},
}

func sadd(c *call) {
	k, ok := c.asSet(c.words[1])
	if !ok {
		return
	}
	c.Out.Int(k.Add(c.words[2:]))
}

func srem(c *call) {
	if k, ok := c.asSet(c.words[1]); ok {
		c.Out.Int(k.Remove(c.words[2:]))
	}
}

func scard(c *call) {
	if k, ok := c.asSet(c.words[1]); ok {
		c.Out.Int(k.Count())
	}
}

func sismember(c *call) {
	if k, ok := c.asSet(c.words[1]); ok {
		c.Out.Yes(k.Has(c.words[2]))
	}
}

func smismember(c *call) {
	k, ok := c.asSet(c.words[1])
	if !ok {
		return
	}
	c.Out.Array(len(c.words) - 2)
	for _, name := range c.words[2:] {
		c.Out.Yes(k.Has(name))
	}
}

func (c *call) tellMembers(names [][]byte) {
	c.Out.Set(len(names))
	for _, name := range names {
		c.Out.Bulk(name)
	}
}

func smembers(c *call) {
	if k, ok := c.asSet(c.words[1]); ok {
		c.tellMembers(k.Members())
	}
}

func srandmember(c *call) {
	if k, ok := c.asSet(c.words[1]); ok {
		c.random(k.Key, "", nil)
	}
}

func spop(c *call) {
	n, many, ok := c.popCount()
	if !ok {
		return
	}
	k, ok := c.asSet(c.words[1])
	if !ok {
		return
	}
	names := k.Pop(n)
	switch {
	case many:
		c.tellMembers(names)
	case len(names) == 0:
		c.Out.Null()
	default:
		c.Out.Bulk(names[0])
	}
}

func smove(c *call) {
	from, ok := c.asSet(c.words[1])
	if !ok {
		return
	}
	if from.Kind() == keystore.KindNone {
		c.Out.Int(0)
		return
	}
	to, ok := c.asSet(c.words[2])
	if !ok {
		return
	}
	name := c.words[3:]
	if !from.Has(name[0]) {
		c.Out.Int(0)
		return
	}
	if !bytes.Equal(c.words[1], c.words[2]) {
		from.Remove(name)
		to.Add(name)
	}
	c.Out.Int(1)
}

func sinter(c *call) { c.combine(c.words[1:], intersection) }
func sunion(c *call) { c.combine(c.words[1:], union) }
func sdiff(c *call)  { c.combine(c.words[1:], difference) }

func sinterstore(c *call) { c.combineTo(intersection) }
func sunionstore(c *call) { c.combineTo(union) }
func sdiffstore(c *call)  { c.combineTo(difference) }

func (c *call) combine(names [][]byte, how func([]keystore.Set) [][]byte) {
	if sets, ok := c.sets(names); ok {
		c.tellMembers(how(sets))
	}
}

func (c *call) sets(names [][]byte) (sets []keystore.Set, ok bool) {
	for _, name := range names {
		k, ok := c.asSet(name)
		if !ok {
			return nil, false
		}
		sets = append(sets, k)
	}
	return sets, true
}

func (c *call) combineTo(how func([]keystore.Set) [][]byte) {
	sets, ok := c.sets(c.words[2:])
	if !ok {
		return
	}
	to := c.Open(c.words[1])
	if to.Kind() == keystore.KindForeign {
		c.fail(notOurs)
		return
	}
	members := how(sets)
	to.Exists() // recognizes the fields of native clients, which have no head
	to.Clear()
	to.Set().Fill(members)
	c.Out.Int(int64(len(members)))
}

func intersection(sets []keystore.Set) [][]byte { return commonMembers(sets, 0) }

// commonMembers returns members that all sets have, at most limit of them unless that is 0.
func commonMembers(sets []keystore.Set, limit int64) (members [][]byte) {
	least := slices.MinFunc(sets, func(a, b keystore.Set) int { return cmp.Compare(a.Count(), b.Count()) })
	if least.Kind() == keystore.KindNone {
		return nil
	}
	if limit == 0 || limit >= least.Count() {
		members = least.Members()
		for _, s := range sets {
			if s != least {
				kept := members[:0]
				s.Match(len(members), func(i int) []byte { return members[i] }, func(i int, _ []byte) { kept = append(kept, members[i]) })
				members = kept
			}
		}
		return members
	}
	least.Elements(func(name []byte, _ engine.Value) bool {
		if !slices.ContainsFunc(sets, func(s keystore.Set) bool { return s != least && !s.Has(name) }) {
			members = append(members, name)
		}
		return int64(len(members)) < limit
	})
	return members
}

func union(sets []keystore.Set) (members [][]byte) {
	seen := map[string]bool{}
	for _, s := range sets {
		for _, name := range s.Members() {
			if !seen[string(name)] {
				seen[string(name)] = true
				members = append(members, name)
			}
		}
	}
	return members
}

func difference(sets []keystore.Set) [][]byte {
	members := sets[0].Members()
	removed := make([]bool, len(members))
	for _, s := range sets[1:] {
		s.Match(len(members), func(i int) []byte { return members[i] }, func(i int, _ []byte) { removed[i] = true })
	}
	return except(members, removed)
}

// except deletes the marked items of a slice.
func except[T any](all []T, marked []bool) []T {
	kept := all[:0]
	for i, item := range all {
		if !marked[i] {
			kept = append(kept, item)
		}
	}
	return kept
}

func sintercard(c *call) {
	n, _ := strictInt(c.words[1]) // EachKey has read it
	names, rest := c.words[2:2+n], c.words[2+n:]
	limit, ok := c.limitOf(rest)
	if !ok {
		return
	}
	if sets, ok := c.sets(names); ok {
		c.Out.Int(int64(len(commonMembers(sets, limit))))
	}
}

// limitOf reads the option LIMIT; 0: there is none.
func (c *call) limitOf(words [][]byte) (limit int64, ok bool) {
	if len(words) == 0 {
		return 0, true
	}
	if len(words) != 2 || !bytes.EqualFold(words[0], []byte("LIMIT")) {
		c.fail(syntaxError)
		return 0, false
	}
	if limit, ok = strictInt(words[1]); !ok || limit < 0 {
		c.fail("ERR LIMIT can't be negative")
		return 0, false
	}
	return limit, true
}

func sscan(c *call) { c.scanned(keystore.KindSet, func([]byte) []byte { return nil }) }
