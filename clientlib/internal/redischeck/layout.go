package redischeck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
)

// joinsKeys reports whether a command can use several keys atomically, and whether it must.
func joinsKeys(c *redis.Command) (can, must bool) {
	k := c.Keys
	must = k.Counted && k.Last > 0 || !k.Counted && k.Last > k.First
	several := c.MovableKeys() || k.Last != k.First
	return c.Name == "exec" || c.Route == redis.ToKeys && c.Split == redis.Whole && several, must
}

func runsScript(c *redis.Command) bool { return c.Group == redis.ScriptGroup && c.Keys.Counted }

const needsSingle = "needs a table with " + proto.EnvRedisLayout + "=" + proto.LayoutSingle

func (all *findings) layout(f *Facts, t Target) {
	if f.Cluster { // Redis Cluster has the restrictions of the default layout
		return
	}
	// The statistics do not tell databases apart, so they concern every table.
	spread, byTag := false, len(t.Tables) == 0
	for _, table := range t.Tables {
		spread = spread || table.Layout == proto.LayoutSpread
		byTag = byTag || table.Layout != proto.LayoutSpread && table.Layout != proto.LayoutSingle
	}
	for _, name := range slices.Sorted(maps.Keys(f.Commands)) {
		c := supported(name)
		if c == nil {
			continue
		}
		calls, why := f.Commands[name].Calls, f.sizeDoubt(c)
		if spread && why != "" {
			all.add(Warning, "layout", shown(name), "%s if a call across hash tags exceeds the size limits; %s; calls: %d", needsSingle, why, calls)
		}
		const advice = needsSingle + " or " + proto.LayoutSpread
		switch can, must := joinsKeys(c); {
		case !can || !byTag:
		case must && f.Scanned > 0 && f.Tagged == 0:
			all.add(Problem, "layout", shown(name), "%s, because no key has a hash tag; calls: %d", advice, calls)
		default:
			all.add(Warning, "layout", shown(name), "%s, unless the keys of each call share a hash tag; calls: %d", advice, calls)
		}
	}
}

// Undecided is the layout of a workload whose known facts allow no conclusion.
const Undecided = "undecided"

// Conclude returns the layout that the observed workload needs, and a sentence with the reason.
func Conclude(f *Facts) (layout, reason string) {
	var doubts []string
	var writes int64 // this check sends none, so they are those of an application
	for _, name := range slices.Sorted(maps.Keys(f.Commands)) {
		c := supported(name)
		if c == nil {
			continue
		}
		if c.Write && c.Route == redis.ToKeys {
			writes += f.Commands[name].Calls
		}
		if why := f.sizeDoubt(c); why != "" {
			doubts = append(doubts, fmt.Sprintf("%s (%s)", shown(name), why))
		}
	}
	switch {
	case f.Cluster:
		return proto.LayoutSlots, "slots suits the cluster-mode clients of a Redis Cluster"
	case f.Replica:
		return Undecided, "single works; a replica does not see all commands, so check its master"
	case len(doubts) > 0:
		return Undecided, "single works; calls across hash tags may exceed the size limits of spread: " + strings.Join(doubts, ", ") +
			". To find out, run the application on single: `set_layout TABLE spread` then objects to such calls"
	case writes == 0:
		return Undecided, "single works; the command statistics have no writes, so check again when the application has run"
	}
	const format = "spread suffices for the commands in the statistics, which include %d writes, even with the largest keys"
	if f.Sample != nil {
		return proto.LayoutSpread, fmt.Sprintf(format+", unless a call has more arguments than the monitored ones", writes)
	}
	return proto.LayoutSpread, fmt.Sprintf(format, writes)
}
