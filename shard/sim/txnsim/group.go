package txnsim

import (
	"slices"

	"pegasus/consensus/txn"
)

const replicas = 3

// group is a replicated partition. Replication is reduced to one committed log and an uncommitted
// tail for each replica. Only the current primary commits, and state is the result of the whole
// log.
type group struct {
	*run
	keyRange txn.Range
	log      []*mutation
	state    *store
	// tails has the uncommitted mutations of each replica, as of the last failover. Each tail
	// continues the log.
	tails          [replicas][]*mutation
	primaryReplica int      // This is the index in tails of the current or next primary.
	primary        *primary // It is nil during a failover and before the first election.

	// Until these times, the group has only one member, delays new commits, and has no lease.
	aloneUntil, stalledUntil, noLeaseUntil int64
}

func (r *run) addGroup(own txn.Range, state *store, log []*mutation) *group {
	g := &group{run: r, keyRange: own, state: state, log: log}
	r.groups = append(r.groups, g)
	return g
}

// commit appends a mutation to the log. It replaces every tail that begins with another.
func (g *group) commit(m *mutation) {
	g.log = append(g.log, m)
	g.state.apply(g.history, m)
	for i, tail := range g.tails {
		g.tails[i] = nil
		if len(tail) > 0 && tail[0] == m {
			g.tails[i] = tail[1:]
		}
	}
}

// elect starts a primary on primaryReplica, which first commits that replica's tail.
func (g *group) elect() {
	p := &primary{run: g.run, g: g, keyRange: g.keyRange, traceID: len(g.routes), view: g.state.clone(), skew: g.upTo(g.o.MaxSkew), routeAge: g.drawRouteAge()}
	if len(g.log) > 0 {
		p.timestamp = g.log[len(g.log)-1].timestamp
	}
	for _, m := range g.tails[g.primaryReplica] {
		p.timestamp = m.timestamp
		p.inherited++
		p.enqueue(m, func(txn.Outcome) { p.inherited-- })
	}
	g.primary = p
	p.open()
	if g.o.ExpiryInterval != 0 { // the other runs show that the protocol itself needs no such mutation
		p.fence()
	}
}

// failover deposes the primary. Each other replica has received a prefix of its mutations.
func (g *group) failover(electionDelay int64) {
	p := g.primary
	if p == nil {
		return
	}
	p.trace("is deposed")
	var proposed []*mutation
	for _, e := range p.queue {
		if e.mutation != nil {
			proposed = append(proposed, e.mutation)
		}
	}
	for i, tail := range g.tails {
		got := proposed
		if i != g.primaryReplica && g.oneIn(2) {
			got = proposed[:g.rng.IntN(len(proposed)+1)]
		}
		if len(got) > len(tail) || !slices.Equal(got, tail[:len(got)]) {
			g.tails[i] = got
		}
	}
	g.primary, g.primaryReplica = nil, (g.primaryReplica+1+g.rng.IntN(replicas-1))%replicas
	g.counts.Failovers++
	if slices.ContainsFunc(g.tails[g.primaryReplica], func(m *mutation) bool { return !slices.Contains(proposed, m) }) {
		g.counts.RevivedTails++
	}
	g.After(electionDelay, g.elect)

	switch g.rng.IntN(4) {
	case 0: // a crash
		p.crashed = true
		p.close()
	case 1: // a hand-over
		p.close()
	case 2:
		p.pausedUntil = g.Now() + g.upTo(3*second)
		fallthrough
	default:
		p.afterUnpaused(g.upTo(3*second), p.close)
	}
}

// split halves the partition, and tries again after a failure.
func (g *group) split(done func()) {
	p, retry := g.primary, func() { g.After(g.upTo(100*millisecond), func() { g.split(done) }) }
	if p == nil {
		retry()
		return
	}
	p.splitting = true
	p.enqueue(p.stamp(&mutation{}), func(o txn.Outcome) { // the split mark
		p.afterUnpaused(g.upTo(20*g.o.Latency), func() {
			if o != txn.Executed || g.primary != p || g.injectFault(200) {
				p.releaseHeld()
				retry()
				return
			}
			upper := txn.Range{Index: g.keyRange.Index + g.keyRange.Count, Count: 2 * g.keyRange.Count}
			g.keyRange.Count, p.keyRange.Count = upper.Count, upper.Count
			g.commit(p.stamp(&mutation{}))
			g.After(g.upTo(20*g.o.Latency), g.addGroup(upper, g.state.clone(), slices.Clone(g.log)).elect)
			p.open()
			p.releaseHeld()
			g.counts.Splits++
			done()
		})
	})
}
