package serversim

import (
	"context"

	"pegasus/shard/sim/simcluster"
)

const replacements = "replacement of a meta server"

// replaceMeta replaces a meta server, which may be dead. The first one stays, so that a server that
// is cut off meanwhile still knows a member.
func (f *injector) replaceMeta() {
	c := f.cluster
	if len(c.Metas) != 3 { // another replacement is under way
		return
	}
	// The first one would need an empty disk afterwards; see conf/docs/operate/meta-servers.md.
	if !c.Metas[0].Running() && f.Counts[replacements] > 0 {
		return
	}
	f.with(c.Metas[1:], func(old *simcluster.Server) {
		defer f.disturb(outage|delay, replacements, old.Name)()
		if f.rand.oneIn(2) {
			f.control(old.Kill)
		}
		successor := c.NewMeta()
		f.taken[successor] = true
		f.control(successor.Start)
		f.must("progress", "the replacement of "+old.Name, recoveryTime, func(ctx context.Context) error {
			return c.ReplaceMeta(ctx, old, successor)
		})
		if old.Running() {
			f.control(old.Kill)
		}
		c.RetireMeta(old)
		f.taken[successor] = false
	})
}
