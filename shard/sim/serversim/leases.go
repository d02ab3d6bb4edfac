package serversim

import (
	"fmt"
	"time"
)

// leaseScript appends only while the lease is alive.
const leaseScript = "if redis.call('exists', KEYS[1]) == 0 then return {0, 0} end return {1, redis.call('append', KEYS[2], ARGV[1])}"

// writeTime is about the time of a write without faults.
func (w *world) writeTime() time.Duration {
	return w.cluster.SyncTime + 4*(w.cluster.Links.Latency+w.cluster.Links.Turn)
}

// startLeaseHolders adds clients that use the lease of one table around its deadline.
func startLeaseHolders(w *world) {
	table := w.newRandom().IntN(sharedTables)
	for range 4 {
		p := w.newPipeliner(w.newRandom())
		w.spawn(&w.clients, func(random) {
			defer p.hangUp()
			for w.goesOn(p.untilDeadline(table), draining) {
				if p.use(table) {
					p.holdLease()
				}
				p.follow()
			}
		})
	}
}

func (p *pipeliner) untilDeadline(table int) time.Duration {
	pause := p.rand.between(p.writeTime()/4, p.writeTime())
	if l := p.history.leases[table]; l != nil {
		pause = max(pause, l.renewed+l.ttl-p.now()+p.rand.between(-2*p.writeTime(), p.writeTime()))
	}
	return pause
}

func (p *pipeliner) holdLease() {
	p.replaceLease()
	p.target = p.table
	q := p.newRequest(false, p.useLease())
	if p.rand.oneIn(4) {
		q = p.newRequest(true, p.append(), p.useLease())
	}
	p.execute([]*request{q}, stays)
}

func (p *pipeliner) useLease() command {
	l := p.history.leases[p.target]
	if l == nil || p.countsLocalReads {
		return p.get()
	}
	return p.useOf(l)
}

func (p *pipeliner) useOf(l *lease) command {
	s := &step{action: probeLease, key: l.key, lease: l}
	switch n := p.rand.IntN(20); {
	case n < 6:
		s.action = renewLease
		return command{[]string{"pexpire", l.key, fmt.Sprint(l.ttl.Milliseconds())}, []*step{s}}
	case n < 7:
		s.action = deleteLease
		return command{[]string{"del", l.key}, []*step{s}}
	case n < 11:
		a := p.appendStep(appendString, p.sequences(stringNames, 1)[0])
		return command{[]string{"eval", leaseScript, "2", l.key, a.key, a.element}, []*step{s, a}}
	}
	return probeOf(l, pick(p.rand, "get", "exists"))
}

func probeOf(l *lease, name string) command {
	return command{[]string{name, l.key}, []*step{{action: probeLease, key: l.key, lease: l}}}
}

// replaceLease gives the table a new lease, unless the last one may still be in use.
func (p *pipeliner) replaceLease() {
	if l := p.history.leases[p.table]; l != nil && p.now() < l.renewed+l.ttl*3/2 {
		return
	}
	if l := p.newLease(p.rand.between(p.writeTime()*3, p.writeTime()*3+p.think)); l != nil {
		p.history.leases[l.table] = l
	}
}

// newLease creates a lease in the selected table, or returns nil.
func (p *pipeliner) newLease(ttl time.Duration) *lease {
	l := &lease{table: p.table, key: "lease" + p.unique(), ttl: ttl.Truncate(time.Millisecond)}
	q := p.newRequest(false, command{[]string{"set", l.key, "v", "px", fmt.Sprint(l.ttl.Milliseconds())}, []*step{{key: l.key}}})
	p.execute([]*request{q}, stays)
	l.created, l.renewed = q.operation, q.call.at
	if q.outcome != succeeded {
		return nil
	}
	return l
}
