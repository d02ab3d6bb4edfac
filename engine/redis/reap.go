package redis

import (
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// Reap is the internal command that does a step of the work that is due in a partition:
//
//	reap FROM
//
// It skips the entries before the time FROM. keystore.Tx.NextDue says when to run it again.
const Reap = "reap"

func init() { register([]Command{{Name: Reap, Arity: 2, Write: true, run: reap}}) }

// ReapArgs returns the argument of a REDIS_WRITE that runs Reap.
func ReapArgs(from int64) []byte {
	req := proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte(Reap), formatInt(from))}
	return req.AppendArgs(nil)
}

func reap(c *call) {
	if from, ok := c.intAt(1); ok {
		c.Out.Int(int64(c.Tx.Reap(from)))
	}
}
