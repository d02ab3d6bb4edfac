package transactions

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// A walk is a scan, or a read such as KEYS or DBSIZE. It waits for a transaction in doubt only
// if that writes a key that it may return, and then names the key instead of blaming overload.

const (
	// maxDoubtAge is the age of an intent from which walks no longer wait for it. It exceeds a
	// failover.
	maxDoubtAge = 8 * time.Second
	// maxExaminedEffects bounds the work on the loop. A walk waits for a larger intent in any case.
	maxExaminedEffects = 1 << 20
	maxNamedKeys       = 3
	maxNameBytes       = 100
)

// keyFilter reports whether a walk depends on a raw key. nil accepts all keys.
type keyFilter func(raw []byte) bool

// needs implements txn.Access.Needs.
func (f keyFilter) needs(effects []byte) bool {
	return f == nil || len(effects) > maxExaminedEffects || len(f.appendKeyNames(effects, nil)) > 0
}

// appendKeyNames appends the quoted names of the keys that the walk needs, up to one more than are
// shown.
func (f keyFilter) appendKeyNames(effects []byte, names []string) []string {
	keystore.EachEffectKey(effects, func(raw []byte) {
		if len(names) > maxNamedKeys || len(raw) == 0 || engine.IsRedisUpkeep(raw) || f != nil && !f(raw) {
			return
		}
		if quoted := fmt.Sprintf("%.*q", maxNameBytes, keystore.KeyOf(raw)); !slices.Contains(names, quoted) {
			names = append(names, quoted)
		}
	})
	return names
}

// walkDeadline gives a client the reason in time, and soon even if its timeout is long.
func (t *Primary) walkDeadline(d *session.Dest, a *txn.Access) int64 {
	wait := maxDoubtAge
	for _, doubt := range t.state.Awaited(a) {
		wait = min(wait, maxDoubtAge-doubt.Age)
	}
	return min(earlyDeadline(d), t.shard.Loop.Recent()+int64(wait))
}

// explainDoubt answers a walk that has waited in vain, and reports whether it did.
func (t *Primary) explainDoubt(d session.Dest, req *proto.Request, a *txn.Access, filter keyFilter) bool {
	var names, partitions []string
	for _, doubt := range t.state.Awaited(a) {
		names = filter.appendKeyNames(doubt.Effects, names)
		home := proto.GPID{App: req.GPID.App, Part: doubt.Partition}.String()
		if len(partitions) <= maxNamedKeys && !slices.Contains(partitions, home) {
			partitions = append(partitions, home)
		}
	}
	if len(partitions) == 0 {
		return false
	}
	reason := fmt.Sprintf("a transaction on %s is in doubt until partition %s answers; see the shell's health",
		formatList(names), formatList(partitions))
	c, env := session.Call{Dest: d, To: req.ReplyTo()}, t.replica.FreshEnv()
	buf, mark := t.shard.Replies.Begin(&c)
	if req.Code == proto.CodeRedisRead {
		buf = rrdb.AppendCommandReply(buf, env, []byte("-ERR "+reason+"\r\n"), nil)
	} else {
		buf = (&proto.ScanResponse{Error: proto.StorageTryAgain, GPID: env.GPID, Server: env.Server, Reason: []byte(reason)}).AppendResult(buf)
	}
	t.shard.Replies.End(&c, buf, mark)
	return true
}

func formatList(items []string) string {
	switch {
	case len(items) == 0:
		return "a key"
	case len(items) > maxNamedKeys:
		return strings.Join(items[:maxNamedKeys], ", ") + " and others"
	}
	return strings.Join(items, ", ")
}
