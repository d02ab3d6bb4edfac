package shard

import (
	"pegasus/engine/redis/script"
	"pegasus/engine/rrdb"
	"pegasus/shard/internal/limits/membudget"
)

// maxKernelUnsent limits the socket memory of a slow reader, which the budget does not see and a
// control group counts.
const maxKernelUnsent = 256 << 10

// newScriptClaim is rrdb.Env.NewClaim.
func (l *Limits) newScriptClaim() rrdb.Claim {
	c := l.memory.Claim(membudget.Scripts)
	return &c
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
	u.compiled = b.Account(membudget.Scripts)
	u.compiled.Force(script.LimitCache(b.ScriptCacheLimit()))
}
