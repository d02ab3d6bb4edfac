package dupsim

// link is one direction of the link between two clusters. The zero value is a healthy link.
type link struct {
	cuts       int   // It counts the overlapping cuts; any cut drops new messages.
	extraDelay int64 // A message is delayed by half to all of this many nanoseconds.
}

// transmit sends a message to another cluster: deliver runs once, twice or never, and messages
// overtake each other.
func (r *run) transmit(from, to *site, deliver func()) {
	l := &r.links[from.index][to.index]
	if l.cuts > 0 || r.faultsActive && r.rng.IntN(1000) < r.o.LossRate {
		return
	}
	for range 1 + r.rng.IntN(50)/49 {
		d := r.o.LinkLatency + r.rng.Int64N(r.o.LinkLatency/2+1) + l.extraDelay/2 + r.rng.Int64N(l.extraDelay/2+1)
		if r.rng.IntN(50) == 0 {
			d += r.rng.Int64N(3 * second)
		}
		r.world.After(d, deliver)
	}
}

// injectLinkFaults keeps injecting faults into the links between clusters.
func (r *run) injectLinkFaults() {
	if !r.faultsActive {
		return
	}
	from, to := r.rng.IntN(len(r.sites)), r.rng.IntN(len(r.sites))
	if from != to {
		there, back := &r.links[from][to], &r.links[to][from]
		switch r.rng.IntN(4) {
		case 0:
			there.extraDelay = r.rng.Int64N(3 * second)
			r.undoAfter(r.rng.Int64N(10*second), func() { there.extraDelay = 0 })
		case 1:
			there.cuts++
			r.undoAfter(r.rng.Int64N(r.o.MaxCutTime), func() { there.cuts-- })
		default:
			there.cuts, back.cuts = there.cuts+1, back.cuts+1
			r.undoAfter(r.rng.Int64N(r.o.MaxCutTime), func() { there.cuts, back.cuts = there.cuts-1, back.cuts-1 })
		}
	}
	r.world.After(r.o.FaultInterval/2+r.rng.Int64N(r.o.FaultInterval), r.injectLinkFaults)
}

// undoAfter undoes a fault after a delay, unless the end of the storm has healed it.
func (r *run) undoAfter(d int64, undo func()) {
	r.world.After(d, func() {
		if r.faultsActive {
			undo()
		}
	})
}
