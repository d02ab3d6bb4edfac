package redissim

import (
	"slices"
	"syscall"
	"time"

	"pegasus/netcore/proto"
)

// faults strikes during the storm.
type faults struct {
	w    *world
	rand random
}

// startFaults draws the kinds of faults of a run. Most runs have few, because a fault that is
// always on hides the bugs that need quiet.
func startFaults(w *world) {
	f := &faults{w, w.newRand()}
	kinds := f.someOf(
		f.killServer, f.hangServer, f.failReplica, f.handOver, f.loseMembers, f.stall, f.breakLink, f.split, f.replace,
	)
	f.schedule(pick(f.rand, time.Second, 3*time.Second, 6*time.Second), kinds)
}

func (f *faults) someOf(kinds ...func()) []func() {
	return slices.DeleteFunc(kinds, func(func()) bool { return f.rand.IntN(2) == 0 })
}

// schedule spreads faults over the storm, at most a gap apart.
func (f *faults) schedule(gap time.Duration, kinds []func()) {
	for at := f.rand.between(0, gap); at < f.w.storm && len(kinds) > 0; at += f.rand.between(0, gap) {
		f.w.after(at, pick(f.rand, kinds...))
	}
}

// beginOutage begins a time in which a partition may not serve, and returns its end.
func (w *world) beginOutage() (end func()) {
	w.outages++
	w.lastOutage = w.now()
	return func() { w.outages-- }
}

// servedSince reports whether all partitions have served from a time on. Routes may be stale.
func (w *world) servedSince(at time.Duration, outagesThen int) bool {
	return outagesThen == 0 && w.lastOutage < at
}

func (w *world) partitions() (all []*partition) {
	for _, t := range w.tables {
		all = append(all, t.partitions...)
	}
	return slices.DeleteFunc(all, func(p *partition) bool { return p == nil })
}

// withPartition runs a fault on a healthy partition, if it draws one.
func (f *faults) withPartition(name string, fault func(*partition)) {
	f.strike(pick(f.rand, f.w.partitions()...), name, fault)
}

func (f *faults) strike(p *partition, name string, fault func(*partition)) {
	if p.healthy() && !p.lacksMembers && !p.table.blocked {
		f.w.note("partition %v on %v: %s", p.env.GPID, p.primary, name)
		fault(p)
	}
}

func (f *faults) failoverTime() time.Duration { return f.rand.between(2*time.Second, 4*time.Second) }

// takeOver gives a partition that has resigned its next primary.
func (f *faults) takeOver(p *partition) {
	p.lead(f.w.liveServer(f.rand, p.primary))
	f.w.note("partition %v is led by %v", p.env.GPID, p.primary)
}

func (f *faults) failOver(p *partition) {
	p.failedOver = f.w.now()
	f.w.Counts.Failovers++
	f.takeOver(p)
}

// failServer takes a server without a port away, until some time after the failover of its
// partitions.
func (f *faults) failServer(name string, fail, recover func(*server)) {
	s := pick(f.rand, f.w.servers[portCount:]...)
	if s.down || s.hung {
		return
	}
	f.w.note("%v %s", s, name)
	end := f.w.beginOutage()
	fail(s)
	f.w.after(f.failoverTime(), func() {
		for _, p := range f.w.partitions() {
			if p.primary == s && !p.resigned {
				p.resign()
				f.failOver(p)
			}
		}
		f.w.after(f.rand.between(0, 3*time.Second), func() {
			f.w.note("%v is back", s)
			recover(s)
			end()
		})
	})
}

func (f *faults) killServer() {
	f.failServer("dies", func(s *server) {
		s.down = true
		f.resetWires(s)
		for _, p := range f.w.partitions() {
			if p.primary == s {
				p.coordination.close()
			}
		}
	}, func(s *server) { s.down = false })
}

func (f *faults) hangServer() {
	f.failServer("hangs", func(s *server) { s.hung = true }, func(s *server) {
		backlog := s.backlog
		s.hung, s.backlog = false, nil
		for _, fn := range backlog {
			fn()
		}
	})
}

func (f *faults) resetWires(to *server) {
	to.resets++
	for _, port := range f.w.servers[:portCount] {
		for _, wire := range port.wires {
			if wire.to == to {
				wire.Drop(syscall.ECONNRESET)
			}
		}
	}
}

func (f *faults) breakLink() {
	s := pick(f.rand, f.w.servers...)
	f.w.note("the links to %v break", s)
	f.resetWires(s)
}

func (f *faults) failReplica() {
	f.withPartition("the replica fails", func(p *partition) {
		end := f.w.beginOutage()
		p.resign()
		f.w.after(f.failoverTime(), func() {
			f.failOver(p)
			end()
		})
	})
}

func (f *faults) handOver() { f.withPartition("the primary moves", f.movePrimary) }

func (f *faults) movePrimary(p *partition) {
	p.resign()
	f.w.after(f.rand.between(0, 20*time.Millisecond), func() { f.takeOver(p) })
}

func (f *faults) loseMembers() {
	f.withPartition("too few members", func(p *partition) {
		end := f.w.beginOutage()
		p.lacksMembers = true
		f.w.after(f.rand.between(time.Second, 15*time.Second), func() {
			p.lacksMembers = false
			end()
		})
	})
}

// stall has a primary wait for the removal of a secondary.
func (f *faults) stall() {
	f.withPartition("a secondary fails", func(p *partition) {
		end := f.w.beginOutage()
		p.stalled = true
		f.w.Counts.Stalls++
		f.w.after(f.failoverTime(), func() {
			p.stalled = false
			end()
		})
	})
}

const maxPartitions = 16

func (f *faults) split() {
	if t := pick(f.rand, f.w.tables...); !t.busy && len(t.partitions) < maxPartitions && t.layout != proto.LayoutSingle {
		f.w.split(t, f.rand)
	}
}

// replace merges a table or changes its layout. In the slot layout the first database would
// redirect its clients.
func (f *faults) replace() {
	t := pick(f.rand, f.w.tables...)
	layout, count := pick(f.rand, t.layout, "", proto.LayoutSingle, proto.LayoutSlots), int32(1)<<f.rand.IntN(3)
	if layout == proto.LayoutSingle {
		count = 1
	}
	if !t.busy && (t.name == walkedTable || layout != proto.LayoutSlots) {
		f.w.replace(t, layout, count, f.rand)
	}
}
