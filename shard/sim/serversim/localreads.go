package serversim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/secondaryread"
)

// localReadStream keeps these settings from changing the others of a seed.
const localReadStream = crowdingStream + 1

// zones leave the fourth server a member of its own zone in the partitions that it lacks.
var zones = []string{"a", "b", "c", "a"}

// localReads are the settings of a run whose tables have proto.EnvLocalReads.
type localReads struct {
	switched bool // An operator turns the setting off and on.
	stalls   bool // Stores stall briefly, besides the faults of the seed.
	readFrom clientlib.ReadFrom
	zone     string // of the Go clients
}

func (s *settings) drawLocalReads(r random) {
	if r.oneIn(2) {
		return
	}
	s.local = &localReads{switched: r.oneIn(3), stalls: len(s.faults) > 0 && r.oneIn(3), readFrom: clientlib.ReadFromAll}
	if r.oneIn(2) {
		s.cluster.Zones = zones
		s.local.readFrom, s.local.zone = pick(r, clientlib.ReadFromAll, clientlib.ReadFromNearest), pick(r, zones...)
	}
}

func (l *localReads) String() string {
	if l == nil {
		return "off"
	}
	return fmt.Sprintf("%+v", *l)
}

// startLocalReads adds what the other workloads lack: enough reads to keep read leases running, and
// deadlines beyond the horizon of such a lease.
func startLocalReads(w *world) {
	if w.local == nil {
		return
	}
	table := w.openNative()
	for i := range 2 {
		w.spawn(&w.clients, func(r random) {
			w.compareMembers(r, &native{w, fmt.Sprint("comparer", i), r, table, 200 * time.Millisecond})
		})
		w.spawn(&w.clients, w.holdLongLeases)
	}
	if w.local.switched {
		w.spawn(&w.troublemakers, w.switchLocalReads)
	}
	if w.local.stalls {
		w.spawn(&w.troublemakers, func(r random) {
			for w.stormGoesOn(r.between(0, 2*time.Second)) {
				s := pick(r, w.cluster.Replicas...)
				end, heal := w.disturb(outage|delay|shedding, "stalled stores", s.Name), s.Disk.StallStores()
				w.sleep(r.between(10*time.Millisecond, 500*time.Millisecond))
				heal()
				end()
			}
		})
	}
}

// compareMembers reads the keys of a recent operation through several servers in a row, so that
// a member that lags behind another one shows.
func (w *world) compareMembers(r random, n *native) {
	var readers []*pipeliner
	for range w.cluster.Replicas {
		p := &pipeliner{client: w.newClient(n.name, r, writer)}
		p.timeout, p.onConnect = n.timeout, func() bool { return p.send("readonly") }
		readers = append(readers, p)
		defer p.hangUp()
	}
	for w.goesOn(r.between(0, w.think/2), draining) {
		table, reads := w.recentKeys(r)
		for _, i := range r.Perm(len(readers))[:min(3, 3*len(reads))] {
			p, read := readers[i], pick(r, reads...)()
			p.address = w.cluster.Replicas[i].RedisAddress()
			if a := read.steps[0].action; table == nativeTable && (a == readString || a == readRegister) && r.oneIn(4) {
				n.read(read.steps[0])
			} else if p.use(table) {
				p.target = table
				p.execute([]*request{p.newRequest(false, read)}, stays)
			}
		}
	}
}

// recentKeys returns the reads of the keys that one of the latest operations has written, or the
// read of a lease.
func (w *world) recentKeys(r random) (table int, reads []func() command) {
	all := w.history.operations
	writes := slices.DeleteFunc(slices.Clone(all[max(len(all)-40, 0):]), func(o *operation) bool { return !o.writes() })
	probe := func(l *lease) func() command {
		return func() command { return probeOf(l, pick(r, "get", "exists")) }
	}
	if long := w.history.longLeases; len(long) > 0 && (len(writes) == 0 || r.oneIn(5)) {
		l := pick(r, long[max(len(long)-3, 0):]...)
		return l.table, append(reads, probe(l))
	}
	if len(writes) == 0 {
		return 0, nil
	}
	o := writes[len(writes)-1-r.IntN(1+r.IntN(len(writes)))]
	for _, s := range o.steps {
		if s.lease != nil && s.lease.table == o.table {
			reads = append(reads, probe(s.lease))
		} else if s.element != "" {
			reads = append(reads, func() command { return readOf(s) })
		}
	}
	return o.table, reads
}

// holdLongLeases creates leases that a secondary may find alive, and uses each at any time or just
// before its deadline.
func (w *world) holdLongLeases(r random) {
	p := &pipeliner{client: w.newClient("tenant", r, writer)}
	defer p.hangUp()
	for ; w.goesOn(r.between(0, w.think), draining); p.follow() {
		if !p.use(r.IntN(sharedTables)) {
			continue
		}
		l := p.newLease(r.between(2600*time.Millisecond, 3500*time.Millisecond))
		if l == nil {
			continue
		}
		w.history.longLeases = append(w.history.longLeases, l)
		pause := pick(r, r.between(0, l.ttl), l.renewed+l.ttl-w.now()-r.between(0, 2*w.writeTime()))
		if w.goesOn(pause, draining) && p.use(l.table) {
			p.target = l.table
			p.execute([]*request{p.newRequest(false, p.useOf(l))}, stays)
		}
	}
}

// switchLocalReads is no disturbance: it must not make any request fail.
func (w *world) switchLocalReads(r random) {
	for w.stormGoesOn(r.between(0, time.Second)) {
		name, value := tableNames[r.IntN(sharedTables)], pick(r, "true", "true", "false")
		err := w.call(time.Second, func(ctx context.Context) error {
			return w.cluster.Admin.SetEnvs(ctx, name, map[string]string{proto.EnvLocalReads: value})
		})
		w.note("local reads of %s are set to %s: %v", name, value, err)
		w.Counts["switches of local reads"]++
	}
}

// restoreLocalReads undoes switchLocalReads.
func (w *world) restoreLocalReads(ctx context.Context) (err error) {
	for i := 0; i < sharedTables && err == nil && w.local != nil && w.local.switched; i++ {
		err = w.cluster.Admin.SetEnvs(ctx, tableNames[i], map[string]string{proto.EnvLocalReads: "true"})
	}
	return err
}

// secondaryReads returns the outcomes of the reads at the present secondaries.
func (w *world) secondaryReads() (sum secondaryread.Counts) {
	for _, s := range w.cluster.Replicas {
		if s.Running() {
			w.wait(func() { s.Node.CountSecondaryReads(&sum) })
		}
	}
	return sum
}

// checkLocalShare checks that secondaries answer a fair share of their reads during most of the
// calm phase. It excuses keys that are being written or about to expire, which workloads prefer.
func (w *world) checkLocalShare() {
	if w.local == nil {
		return
	}
	w.countsLocalReads = true
	before := w.secondaryReads()
	w.sleep(calmTime * 3 / 4)
	w.countsLocalReads = false
	outcomes, refusals := map[secondaryread.Outcome]int{}, 0
	for i, after := range w.secondaryReads() {
		outcome, n := secondaryread.Outcome(i), max(int(after)-int(before[i]), 0)
		outcomes[outcome] = n
		w.Counts["calm reads at secondaries"] += n
		w.Counts["calm reads at secondaries: "+outcome.String()] += n
		switch {
		case outcome == secondaryread.Answered, outcome == secondaryread.Write, outcome == secondaryread.Expiry:
		case outcome == secondaryread.NoLease && w.Counts["broadcast caches"] > 0:
		default:
			refusals += n
		}
	}
	// The first reads of a partition find no lease.
	firstReads := 0
	for _, t := range w.tables {
		if t != nil {
			firstReads += 20 + 6*int(t.partitions)
		}
	}
	if refusals-firstReads > outcomes[secondaryread.Answered] {
		w.fail("progress", "the secondaries answer too few reads: %v", outcomes)
	}
}
