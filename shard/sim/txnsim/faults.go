package txnsim

// scheduleFaults starts the faults, splits and restores of a run.
func (r *run) scheduleFaults() {
	if r.o.Faults == Storm {
		r.scheduleStormFault()
	}
	r.splitTable(r.o.Splits)
	for range 4 {
		r.After(r.upTo(r.o.FaultDuration), r.restoreCopy)
	}
}

func (r *run) scheduleStormFault() {
	r.After(r.upTo(r.o.MaxFaultInterval), func() {
		if !r.faultsActive {
			return
		}
		g, until := r.groups[r.rng.IntN(len(r.groups))], r.Now()+r.upTo(500*millisecond)
		switch n := r.rng.IntN(7); {
		case n == 0:
			g.aloneUntil = until
		case n == 1:
			g.stalledUntil = until
		case n == 2:
			g.noLeaseUntil = until
		case n == 3 && g.primary != nil:
			g.primary.pausedUntil = until
		default:
			g.failover(r.upTo(100 * millisecond))
		}
		r.scheduleStormFault()
	})
}

// maybeFailOverBefore may depose a primary before its mutation is due. A failover at a random time
// would rarely meet a mutation in flight.
func (r *run) maybeFailOverBefore(g *group, due int64) {
	wait := r.upTo(due - r.Now())
	switch {
	case r.injectFault(r.o.TargetedFailoverRate):
		gap := r.upTo(10 * r.o.Latency)
		r.After(wait, func() { g.failover(gap) })
		if r.oneIn(2) { // a second failover can bring a tail back, unless a mutation commits first
			later := wait + gap + r.upTo(400*millisecond)
			if r.oneIn(2) {
				g.aloneUntil = r.Now() + later
			}
			r.After(later, func() { g.failover(gap) })
		}
	case r.o.Faults == IsolatedFailovers && r.faultsActive && r.Now() >= r.recoveryDeadline && r.oneIn(8):
		gap := r.upTo(500 * millisecond)
		r.recoveryDeadline = r.Now() + wait + gap + second
		r.After(wait, func() { g.failover(gap) })
		r.After(r.recoveryDeadline-r.Now()-probeTime, r.probeAllKeys)
	}
}

// probeTime suffices for a write that queues behind all clients.
const probeTime = 200 * millisecond

// probeAllKeys checks that every key can be written by the end of the second after a failover.
func (r *run) probeAllKeys() {
	for key := range int32(r.o.Keys) {
		written := false
		r.activeClients++
		r.perform(op{changes: []change{{key: key}}}, func() {
			written = true
			r.activeClients--
		})
		r.After(probeTime, func() {
			if !written {
				r.fail("live", "key %d is not usable a second after the failover", key)
			}
		})
	}
}

// splitTable doubles the partition count a number of times, partition by partition.
func (r *run) splitTable(times int) {
	if times == 0 {
		return
	}
	left := len(r.groups)
	for _, g := range r.groups {
		r.After(r.upTo(r.o.FaultDuration/int64(r.o.Splits)), func() {
			g.split(func() {
				if left--; left == 0 {
					r.splitTable(times - 1)
				}
			})
		})
	}
}
