package shard

import (
	"pegasus/engine/redis/script"
	"pegasus/engine/rrdb"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/session"
)

// maxKernelUnsent limits the socket memory of a slow reader, which the budget does not see and a
// control group counts.
const maxKernelUnsent = 256 << 10

// newScriptClaim is rrdb.Env.NewClaim.
func (p *partition) newScriptClaim() rrdb.Claim {
	c := p.shard.opts.Limits.memory.Claim(membudget.Scripts, p.account.Owner)
	return &c
}

// inputClaim is the memory for the input of a connection.
type inputClaim struct {
	membudget.Claim
	state  *session.State
	owners *fairshare.Owners
}

// newInputClaim is loop.Config.InputMemory.
func (l *Limits) newInputClaim(s *loop.Session) loop.InputClaim {
	st, ok := s.State.(*session.State)
	if !ok { // this server has dialled it
		c := l.memory.Claim(membudget.Input, nil)
		return &c
	}
	return &inputClaim{Claim: l.memory.Claim(membudget.Input, &st.Memory), state: st, owners: l.memory.Owners()}
}

// Resize first gives a native connection to its user, who may have logged in since the last call. A
// Redis connection follows its user and table by itself.
func (c *inputClaim) Resize(bytes int) bool {
	st := c.state
	if st.Front == nil && (st.Memory.Tenant() == nil || st.Memory.Name().User != st.User()) {
		st.Memory.MoveTo(c.owners.Clients(st.User(), ""))
	}
	return c.Claim.Resize(bytes)
}

// repliesByTenant returns the memory of the replies that the clients of a loop have not read.
func (sh *Shard) repliesByTenant() map[fairshare.Name]int64 {
	held := map[fairshare.Name]int64{}
	sh.loop.EachSession(func(s *loop.Session) {
		st, ok := s.State.(*session.State)
		if ok && !st.Relays && st.Dialect != proto.DialectPeer {
			held[fairshare.Name{User: st.User(), Selected: st.Memory.Name().Selected}] += int64(st.ReplyBytes(s))
		}
	})
	return held
}

// maxMemory is rrdb.Env.MaxMemory.
func (l *Limits) maxMemory() int {
	if l.memory == nil {
		return 0
	}
	return int(l.memory.Limit())
}

// countCompiledScripts keeps the cache of compiled scripts within its share of a budget.
func (u *upkeep) countCompiledScripts(b *membudget.Budget) {
	u.compiled.Clear()
	u.compiled = b.Account(membudget.Scripts, nil)
	u.compiled.Force(script.LimitCache(b.ScriptCacheLimit()))
}
