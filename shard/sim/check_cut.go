package sim

import "pegasus/netcore/proto"

// maxBarrierWait is the promised limit of a backup's pause.
const maxBarrierWait = 100 * millisecond

// cutChecker checks backups against the true times of the writes. A backup has every write that
// was acknowledged before it was requested, or before a write in it reached its server (cut). No
// write waits long for a barrier (cut-pause).
type cutChecker struct {
	s      *Sim
	writes []timedWrite
}

type timedWrite struct {
	part           int
	decree         proto.Decree
	arrived, acked int64
}

func (c *cutChecker) acknowledged(part int, decree proto.Decree, req *request) {
	if c.s.o.Backups {
		c.writes = append(c.writes, timedWrite{part, decree, req.arrived, c.s.q.now})
	}
}

func (c *cutChecker) check(backup int64) {
	provider := c.s.provider
	has := func(w timedWrite) bool { return w.decree <= provider.published[backedUpPart{backup, w.part}].decree }
	latest := timedWrite{part: -1, arrived: provider.asked[backup]}
	for _, w := range c.writes {
		if has(w) && w.arrived > latest.arrived {
			latest = w
		}
	}
	for _, w := range c.writes {
		if !has(w) && w.acked < latest.arrived {
			c.s.fail("cut", w.part, "backup %d lacks decree %d, acknowledged %d µs before decree %d of partition %d arrived (-1: the request)",
				backup, w.decree, (latest.arrived-w.acked)/microsecond, latest.decree, latest.part)
		}
	}
}

// waited checks a write that leaves a gate. A paused process is excused.
func (c *cutChecker) waited(r *replica, req *request) {
	if took := c.s.q.now - req.arrived; took > maxBarrierWait && r.n.pausedUntil < req.arrived && !r.n.asleep {
		c.s.fail("cut-pause", r.part, "a write has waited %d ms for a backup", took/millisecond)
	}
}
