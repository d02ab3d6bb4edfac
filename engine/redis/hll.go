package redis

import (
	"bytes"

	"pegasus/engine/redis/keystore"
)

func init() { register(hllCommands) }

var hllCommands = []Command{
	{Name: "pfadd", Arity: -2, Cost: PerElement, Write: true, Keys: one, Group: "hyperloglog", run: pfadd, writeOnly: true},
	{Name: "pfcount", Arity: -2, Cost: PerElement, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "hyperloglog", run: pfcount, Note: "does not store the count in the string"},
	{Name: "pfmerge", Arity: -2, Cost: Linear, Write: true, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "hyperloglog", run: pfmerge},
}

// costSketch is the cost of a pass over the registers of a HyperLogLog.
const costSketch = 25

// fewAdditions is the number of elements up to which PFADD reads only parts of a dense string.
const fewAdditions = 8

// hll is a key that is a HyperLogLog or absent.
type hll struct {
	keystore.Str
	header [hllHeader]byte
}

// asHLL opens such a key. If ok is false, an error was replied.
func (c *call) asHLL(name []byte) (k hll, ok bool) {
	if k.Str, ok = c.asString(name); !ok || k.Kind() == keystore.KindNone {
		return k, ok
	}
	k.ReadAt(k.header[:], 0)
	if k.Len() > keystore.MaxString || !isHLL(k.header[:], k.Len()) {
		c.fail("WRONGTYPE Key is not a valid HyperLogLog string value.")
		return k, false
	}
	return k, true
}

func (k *hll) isDense() bool { return k.Kind() != keystore.KindNone && k.header[4] == hllDense }

// addInPlace adds elements to a dense string, and reports whether it has changed. The string is
// then stored in chunks, so that a register costs one of them.
func (k *hll) addInPlace(elements [][]byte) (changed bool) {
	for _, element := range elements {
		var group denseGroup
		at, rank := registerOf(element)
		k.ReadAt(group[:], groupOffset(at))
		if !group.raise(at, rank) {
			continue
		}
		if !changed {
			k.Prepare(hllDenseSize)
		}
		changed = true
		k.WriteAt(bytes.Clone(group[:]), groupOffset(at))
	}
	last := k.header[hllHeader-1]
	if changed {
		if last&hllStale == 0 {
			k.WriteAt([]byte{last | hllStale}, hllHeader-1)
		}
		k.Save()
	}
	return changed
}

// store replaces the value. A string in chunks keeps those that have not changed.
func (k *hll) store(h *sketch) {
	if !k.isDense() || !k.IsChunked() {
		k.SetValue(h.encode())
		return
	}
	k.Prepare(hllDenseSize)
	k.WriteAt(h.encode(), 0)
	k.Save()
}

// mergeHLLs adds an open key and the named ones to h. If it returns false, an error was replied.
func (c *call) mergeHLLs(h *sketch, k hll, others [][]byte) (ok bool) {
	for i := 0; ; i++ {
		c.Charge(costSketch)
		if k.Kind() != keystore.KindNone && !h.merge(k.Bytes()) {
			c.fail("INVALIDOBJ Corrupted HLL object detected")
			return false
		}
		if i == len(others) {
			return true
		}
		if k, ok = c.asHLL(others[i]); !ok {
			return false
		}
	}
}

func pfadd(c *call) {
	k, ok := c.asHLL(c.words[1])
	if !ok {
		return
	}
	elements := c.words[2:]
	if k.isDense() && len(elements) <= fewAdditions {
		c.Out.Yes(k.addInPlace(elements))
		return
	}
	var h sketch
	if !c.mergeHLLs(&h, k, nil) {
		return
	}
	changed := k.Kind() == keystore.KindNone
	for _, element := range elements {
		changed = h.add(element) || changed
	}
	if changed {
		k.store(&h)
	}
	c.Out.Yes(changed)
}

func pfcount(c *call) {
	k, ok := c.asHLL(c.words[1])
	if !ok {
		return
	}
	if n, ok := cachedCount(k.header[:]); ok && len(c.words) == 2 { // an absent key has the count 0
		c.Out.Int(n)
		return
	}
	var h sketch
	if c.mergeHLLs(&h, k, c.words[2:]) {
		c.Out.Int(h.count())
	}
}

func pfmerge(c *call) {
	var h sketch
	if k, ok := c.asHLL(c.words[1]); ok && c.mergeHLLs(&h, k, c.words[2:]) {
		k.store(&h)
		c.Out.Status("OK")
	}
}
