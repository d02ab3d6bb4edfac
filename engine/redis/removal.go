package redis

import (
	"strings"

	"pegasus/netcore/proto"
)

// removals are the write commands that can only remove data, at once or by an expiry. A full disk
// still accepts them.
var removals = func() map[string]bool {
	set := map[string]bool{flushKeys: true, Wipe: true}
	for name := range strings.FieldsSeq(`
		del unlink getdel delex delifeq expire pexpire expireat pexpireat
		hdel hgetdel hexpire hpexpire hexpireat hpexpireat srem spop
		lpop rpop lmpop blpop brpop blmpop ltrim lrem
		zrem zpopmin zpopmax zmpop bzpopmin bzpopmax bzmpop zremrangebyrank zremrangebyscore zremrangebylex
		xdel xdelex xtrim xack xackdel`) {
		set[name] = true
	}
	return set
}()

// MayAdd reports whether a command may store new data when it is called with these words. c may be
// nil. A script that can write may, because its commands are not known in advance.
func (c *Command) MayAdd(words [][]byte) bool {
	switch {
	case c == nil || !c.AcceptsArity(len(words)) || !c.Writes(words):
		return false
	case c.Name == FirstOf:
		c = Find(words[1])
	case c.Name == IfStill:
		c = Find(words[4])
	case c.Name == "xgroup":
		return !isWord(words[1], "destroy") && !isWord(words[1], "delconsumer")
	}
	return c == nil || !removals[c.Name]
}

// OnlyRemoves reports whether a REDIS_WRITE can be parsed, and none of its commands may add data.
func (in *Inspector) OnlyRemoves(args []byte) bool {
	var req proto.RedisRequest
	adds := req.DecodeArgs(args) != nil
	parsed := in.each(req.Commands, func(cmd *Command, words [][]byte) { adds = adds || cmd.MayAdd(words) })
	return parsed && !adds
}
