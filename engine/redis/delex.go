package redis

import "pegasus/engine/redis/keystore"

func init() {
	register([]Command{
		{Name: "delex", Arity: -2, Cost: Constant, Except: readsString | deletesAtOnce, Write: true, writeOnly: true, ReadsWith: delexReads, Keys: one, Flags: Signals, Group: "strings", run: delex, Note: "IFEQ and IFNE only"},
		{Name: "delifeq", Arity: 3, Cost: Constant, Except: readsString, Write: true, Keys: one, Flags: Signals, Group: "strings", run: delifeq},
	})
}

// delifeq is Valkey's form of DELEX with IFEQ.
func delifeq(c *call) { c.deleteIf(c.words[2], true, wrongType) }

// delex deletes a key, with a condition only if its string is or is not the given one.
func delex(c *call) {
	if len(c.words) == 2 {
		del(c)
		return
	}
	if len(c.words) != 4 {
		c.fail(c.cmd.ArityError(c.words[0]))
		return
	}
	wantEqual := isWord(c.words[2], "ifeq")
	if !wantEqual && !isWord(c.words[2], "ifne") {
		c.fail("ERR Invalid condition. Use IFEQ or IFNE")
		return
	}
	c.deleteIf(c.words[3], wantEqual, "ERR Key should be of string type if conditions are specified")
}

func (c *call) deleteIf(value []byte, wantEqual bool, notString string) {
	switch k := c.Open(c.words[1]); {
	case !k.Exists():
		c.Out.Int(0)
	case k.Kind() != keystore.KindString:
		c.fail(notString)
	case k.Str().Equals(value) == wantEqual:
		k.Clear()
		c.Out.Int(1)
	default:
		c.Out.Int(0)
	}
}
