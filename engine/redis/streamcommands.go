package redis

import "pegasus/engine/redis/keystore"

func init() {
	const group = "streams"
	second := Keys{First: 2, Last: 2, Step: 1}
	register([]Command{
		{Name: "xadd", Arity: -5, Cost: PerElement, Write: true, writeOnly: true, Keys: one, Flags: Announces, Group: group, run: xadd},
		{Name: "xlen", Arity: 2, Cost: Constant, Keys: one, Group: group, run: xlen},
		{Name: "xrange", Arity: -4, Cost: PerElement, Keys: one, Group: group, run: xrange},
		{Name: "xrevrange", Arity: -4, Cost: PerElement, Keys: one, Group: group, run: xrevrange},
		{Name: "xdel", Arity: -3, Cost: PerElement, Write: true, writeOnly: true, Keys: one, Group: group, run: xdel},
		{Name: "xtrim", Arity: -4, Cost: PerElement, Write: true, writeOnly: true, Keys: one, Group: group, run: xtrim},
		{Name: "xsetid", Arity: -3, Cost: Constant, Write: true, writeOnly: true, Keys: one, Group: group, run: xsetid},
		{Name: "xread", Arity: -4, Cost: PerElement, locate: locateStreams, Flags: Blocking, Group: group, run: xread, Note: withinTag},
		{Name: "xreadgroup", Arity: -7, Cost: PerElement, Except: passesPending, Write: true, locate: locateStreams, Flags: Blocking, Group: group, run: xread, Note: withinTag + "; at most 5,000 entries per stream"},
		{Name: "xgroup", Arity: -2, Cost: Constant, Write: true, writeOnly: true, Keys: second, Group: group, run: xgroup},
		{Name: "xack", Arity: -4, Cost: PerElement, Write: true, writeOnly: true, Keys: one, Group: group, run: xack},
		{Name: "xpending", Arity: -3, Cost: PerElement, Except: passesPending, Keys: one, Group: group, run: xpending},
		{Name: "xclaim", Arity: -6, Cost: PerElement, Except: passesPending, Write: true, Keys: one, Flags: Consumes, Group: group, run: xclaim},
		{Name: "xautoclaim", Arity: -6, Cost: PerElement, Write: true, Keys: one, Flags: Consumes, Group: group, run: xautoclaim},
		{Name: "xinfo", Arity: -2, Cost: Constant, Keys: second, Group: group, run: xinfo},

		{Name: streamPin, Arity: -4, locate: locateStreams, run: xreadpin},
		{Name: keystore.StreamRestore, Arity: -5, Write: true, writeOnly: true, Keys: one, run: xrestore},
	})
}
