package redis

import (
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// AtSecondary reports whether a secondary may answer the command: it reads only the keys that it
// names, and needs no state of the primary.
func (c *Command) AtSecondary() bool {
	switch c.Name {
	case "sort_ro", "hscan", "sscan", "zscan": // patterns name other keys, and cursors are remembered
		return false
	}
	return c.Route == ToKeys && !c.Write && c.run != nil && c.Group != "" && c.Group != ScriptGroup &&
		(c.Keys.First > 0 || c.locate != nil)
}

// AtSecondary reports whether a secondary may answer a REDIS_READ.
func AtSecondary(req *proto.RedisRequest) bool {
	if len(req.HashKey) == 0 || req.CrossTag || req.Waiter != 0 || req.Tracker != (proto.Tracker{}) {
		return false
	}
	for rest := req.Commands; len(rest) > 0; rest = rest[resp.Size(rest):] {
		if cmd := firstCommand(rest); cmd == nil || !cmd.AtSecondary() {
			return false
		}
		if !req.Together {
			break
		}
	}
	return true
}

// LiveUntil implements rrdb.Expiring.
func (r *read) LiveUntil() int64 { return r.work.LiveUntil() }
