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

func sorts(c *redis.Command) bool { return c.Name == "sort" || c.Name == "sort_ro" }

// waitsForAnyKey excludes the blocking moves, which wait only for the first of their two keys.
func waitsForAnyKey(c *redis.Command) bool {
	_, moves := joinsKeys(c)
	return c.Has(redis.Blocking) && !moves
}

// doubt is a command in the statistics that the spread layout refuses for some arguments.
type doubt struct{ command, why string }

// doubts omits the commands in the sample, whose arguments are known.
func (f *Facts) doubts() (all []doubt) {
	names := slices.Sorted(maps.Keys(f.Commands))
	wholeTable := slices.ContainsFunc(names, func(name string) bool {
		c := supported(name)
		return c != nil && c.Route == redis.ToTable && name != "scan" // an earlier check has sent SCAN
	})
	for _, name := range names {
		switch c := supported(name); {
		case c == nil || f.Sample != nil && f.Sample.Calls[name] > 0:
		case runsScript(c):
			all = append(all, doubt{name, usesUndeclaredKey + ", or " + usesWholeTable})
		case waitsForAnyKey(c):
			all = append(all, doubt{name, blocksAcrossTags})
		case sorts(c):
			all = append(all, doubt{name, sortsByOtherTags})
		case name == "exec" && wholeTable:
			all = append(all, doubt{name, usesWholeTable})
		}
	}
	return all
}

func (f *Facts) refusals() []Refusal {
	if f.Sample == nil {
		return nil
	}
	return f.Sample.Refusals
}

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
	refused := map[string]bool{}
	for _, r := range f.refusals() {
		if !t.allows(r) {
			refused[r.Command] = true
			all.add(Problem, "layout", shown(r.Command), "%s, because it %s, such as %s in database %d; monitored calls: %d",
				needsSingle, r.Why, r.Example, r.DB, r.Count)
		}
	}
	if spread {
		for _, d := range f.doubts() {
			all.add(Warning, "layout", shown(d.command), "%s if a call %s; calls: %d", needsSingle, d.why, f.Commands[d.command].Calls)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Commands)) {
		c := supported(name)
		if c == nil || !byTag || refused[name] {
			continue
		}
		const advice = needsSingle + " or " + proto.LayoutSpread
		switch can, must := joinsKeys(c); {
		case can && must && f.Scanned > 0 && f.Tagged == 0:
			all.add(Problem, "layout", shown(name), "%s, because no key has a hash tag; calls: %d", advice, f.Commands[name].Calls)
		case can:
			all.add(Warning, "layout", shown(name), "%s, unless the keys of each call share a hash tag; calls: %d", advice, f.Commands[name].Calls)
		}
	}
}

// allows reports whether the table of a database executes calls that the spread layout refuses.
func (t Target) allows(r Refusal) bool {
	layout := t.Tables[r.DB].Layout
	// The other layouts split such a command by key.
	return layout == proto.LayoutSingle || layout != proto.LayoutSpread && redis.FindPublic([]byte(r.Command)).Split == redis.FirstHit
}

// Undecided is the layout of a workload whose known facts allow no conclusion.
const Undecided = "undecided"

// Conclude returns the layout that the observed workload needs, and a sentence with the reason.
func Conclude(f *Facts) (layout, reason string) {
	var refused, doubted []string
	for _, r := range f.refusals() {
		refused = append(refused, shown(r.Command))
	}
	for _, d := range f.doubts() {
		doubted = append(doubted, shown(d.command))
	}
	slices.Sort(refused)
	switch {
	case f.Cluster:
		return proto.LayoutSlots, "slots suits the cluster-mode clients of a Redis Cluster"
	case len(refused) > 0:
		return proto.LayoutSingle, "single is needed, because spread refuses monitored calls of " + strings.Join(slices.Compact(refused), ", ")
	case len(doubted) > 0:
		remedy := "--monitor 1m examines their arguments"
		if f.Sample != nil {
			remedy = "they were not called while the server was monitored"
		}
		return Undecided, fmt.Sprintf("single works; spread may refuse calls of %s; %s", strings.Join(doubted, ", "), remedy)
	case len(f.Commands) == 0:
		return Undecided, "single works; the server reports no command statistics"
	case f.Sample != nil:
		return proto.LayoutSpread, "spread suffices for the commands in the statistics and the monitored calls"
	}
	return proto.LayoutSpread, "spread suffices for the commands in the statistics"
}
