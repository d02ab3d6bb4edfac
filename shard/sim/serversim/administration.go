package serversim

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"pegasus/clientlib/admin"
	"pegasus/shard"
	"pegasus/shard/sim/simcluster"
)

// administrationShare is the inverse of the share of the seeds that have an administrator.
const administrationShare = 8

// startAdministration changes the cluster's own facts during the storm. Restarted servers get a
// redis.tables in another order, which the other checkers would notice if a server followed it.
func startAdministration(w *world) {
	if w.seed%administrationShare != administrationShare-1 {
		return
	}
	var pinned atomic.Bool
	configure, a := w.cluster.Replica, w.cluster.Admin
	w.cluster.Replica = func(o *shard.Options) {
		configure(o)
		if pinned.Load() {
			o.Redis.Tables = slices.Concat(tableNames[1:], tableNames[:1])
		}
	}
	w.spawn(&w.troublemakers, func(r random) {
		pinned.Store(w.call(time.Second, func(ctx context.Context) error { return a.SetRedisDatabases(ctx, tableNames[:]...) }) == nil)
		if len(w.operations) == 0 && r.oneIn(2) { // another operation could return the server
			drainLeavingServer(w, pick(r, w.cluster.Replicas...))
		}
		for w.stormGoesOn(r.between(0, 500*time.Millisecond)) {
			s := pick(r, w.cluster.Replicas...)
			if w.call(time.Second, func(ctx context.Context) error { return a.RemoveNode(ctx, s.Address()) }) != nil {
				continue
			}
			w.Counts["removed servers"]++
			w.note("removal of %s", s.Name)
			if len(w.faults) == 0 {
				w.fail("removal", "%s was removed while it was alive", s.Name)
			}
		}
	})
}

// drainLeavingServer drains a server during its decommission, and then takes it back.
func drainLeavingServer(w *world, s *simcluster.Server) {
	a := w.cluster.Admin
	defer w.disturb(outage, "decommission", s.Name)()
	var modes []admin.NodeMode
	_ = w.call(5*time.Second, func(ctx context.Context) (err error) { // a fault may make any step fail
		if _, err = a.Decommission(ctx, s.Address()); err == nil {
			time.Sleep(2 * time.Second)
			_, _ = a.Drain(ctx, s.Address())
			modes, err = a.NodeModes(ctx)
		}
		return err
	})
	if slices.ContainsFunc(modes, func(m admin.NodeMode) bool { return m.Address == s.Address() && m.Mode != "leaving" }) {
		w.fail("decommission", "a drain has ended the decommission of %s: %v", s.Name, modes)
	}
	w.must("progress", "the return of "+s.Name, recoveryTime, func(ctx context.Context) error { return a.Return(ctx, s.Address()) })
}
