package backup

import (
	"cmp"

	"pegasus/consensus/cut"
	"pegasus/netcore/proto"
)

// gate drives a cut.Gate for a replica.
type gate struct {
	cut.Gate
	replica Replica
}

// Barrier holds or releases the writes of the shard's partitions, and answers the meta leader.
func (c *Checkpoints) Barrier(o proto.BarrierOrder) {
	answer := proto.BarrierState{Barrier: o.Barrier, Failed: []int32{}}
	for _, part := range o.Parts {
		key, step := sendKey{proto.GPID{App: o.Barrier.App, Part: part}, o.Barrier.BackupID}, c.hold
		if o.Barrier.Release {
			step = c.release
		}
		if err := step(key, o.Barrier.Cut); err != nil {
			answer.Failed, answer.Reason = append(answer.Failed, part), cmp.Or(answer.Reason, err.Error())
		} else {
			answer.Passed++
		}
	}
	c.Host.TellBarrier(answer)
}

func (c *Checkpoints) hold(key sendKey, id int64) error {
	b := c.usable(key)
	if b == nil {
		return errCutLost
	}
	if len(c.gates) == 0 {
		c.gates = map[proto.GPID]*gate{}
		c.Host.After(cut.TickEvery, c.tickGates)
	}
	g := c.gates[key.gpid]
	if g == nil || g.replica != b.replica {
		g = &gate{replica: b.replica}
		c.gates[key.gpid] = g
	}
	defer g.apply()
	return g.Hold(id, g.view(c.Host.Now()))
}

func (c *Checkpoints) release(key sendKey, id int64) error {
	g := c.gates[key.gpid]
	if g == nil {
		return cut.ErrBroken
	}
	defer g.apply()
	decree, err := g.Release(id, g.view(c.Host.Now()))
	b := c.usable(key)
	switch {
	case err != nil:
		return err
	case b == nil:
		return errCutLost
	}
	b.cut, b.cutAt, b.cutTime = id, decree, c.Clock.Now().UnixMilli()
	return nil
}

func (c *Checkpoints) tickGates() {
	now := c.Host.Now()
	for id, g := range c.gates {
		g.Tick(g.view(now))
		g.apply()
		if g.Idle(now) {
			delete(c.gates, id)
		}
	}
	if len(c.gates) > 0 {
		c.Host.After(cut.TickEvery, c.tickGates)
	}
}

// view returns the state of the replica, after breaking a hold whose pause the replica has ended.
func (g *gate) view(now int64) cut.View {
	r := g.replica
	if !r.Open() || !r.WritesPaused() {
		g.Break(now)
	}
	if !r.Open() {
		return cut.View{Now: now}
	}
	return cut.View{Now: now, Reign: r.Reign(), Leased: r.Leased(), Committed: r.Committed(), Waiting: r.WritesWaiting()}
}

// apply passes the state of the gate to the replica.
func (g *gate) apply() {
	if g.Holding() != g.replica.WritesPaused() {
		g.replica.PauseWrites(g.Holding())
	}
}
