package redis

import (
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// FilterStep is the internal command that runs keystore.Tx.FilterStep, and replies with 1 or 0:
//
//	filterstep FROM TO [RAWKEY ...]
const FilterStep = "filterstep"

func init() {
	register([]Command{{Name: FilterStep, Arity: -3, Write: true, Flags: Background, run: filterStep}})
}

// FilterStepArgs returns the argument of a REDIS_WRITE that runs FilterStep.
func FilterStepArgs(from, to []byte, keys [][]byte) []byte {
	words := append([][]byte{[]byte(FilterStep), from, to}, keys...)
	req := proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)}
	return req.AppendArgs(nil)
}

func filterStep(c *call) {
	if c.Tx.FilterStep(c.words[1], c.words[2], c.words[3:]) {
		c.Out.Int(1)
	} else {
		c.Out.Int(0)
	}
}
