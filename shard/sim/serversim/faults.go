package serversim

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"pegasus/shard/sim/simcluster"
)

// effect is a set of the ways in which a fault or an operation disturbs clients.
type effect uint8

const (
	outage   effect = 1 << iota // a partition may not serve
	delay                       // a request may be held on its way, for any time
	shedding                    // servers refuse requests as busy
	fullDisk
	missingTable
	reshaping // a split, a merge or a change of the layout
)

// disturbance is a fault or an operation.
type disturbance struct {
	effects  effect
	from, to time.Duration
}

type disturbances []*disturbance

// during reports whether a disturbance with one of some effects overlaps a time.
func (all disturbances) during(from, to time.Duration, effects effect) bool {
	return slices.ContainsFunc(all, func(d *disturbance) bool { return d.effects&effects != 0 && d.from <= to && from <= d.to })
}

// disturb records a disturbance until the returned function is called.
func (w *world) disturb(effects effect, name string, subjects ...any) (end func()) {
	d := &disturbance{effects, w.now(), forever}
	w.disturbances = append(w.disturbances, d)
	w.Counts[name]++
	w.note("%s %v", name, subjects)
	return func() {
		d.to = w.now()
		w.note("end of %s %v", name, subjects)
	}
}

// injector causes one fault after the other.
type injector struct {
	*world
	rand random
	// taken has the servers that an injector has stopped or will stop.
	taken map[*simcluster.Server]bool
}

var allFaults = []func(*injector){
	(*injector).kill, (*injector).kill, (*injector).powerOff, (*injector).restart, (*injector).pause, (*injector).isolate,
	(*injector).cutLink, (*injector).slowLinks, (*injector).slowDisk, (*injector).fillDisk, (*injector).loseMeta, (*injector).loseTwo,
	(*injector).stallStores, (*injector).loseReplicas,
}

func startFaults(w *world) {
	if len(w.faults) == 0 {
		return
	}
	taken := map[*simcluster.Server]bool{}
	for range pick(w.newRandom(), 1, 1, 2) {
		w.spawn(&w.troublemakers, func(r random) {
			for f := (&injector{w, r, taken}); w.stormGoesOn(r.between(0, 2*time.Second)); {
				pick(r, w.faults...)(f)
			}
		})
	}
}

func (w *world) stormGoesOn(pause time.Duration) bool {
	w.sleep(pause)
	return w.phase == storming && w.Failure == nil
}

// last lets a fault last: shorter than a lease, about as long, until after the failover, or beyond
// the time limits of requests.
func (f *injector) last() {
	f.sleep(f.rand.between(50*time.Millisecond, pick[time.Duration](f.rand, 1, 1, 4, 4, 7, 7, 20)*time.Second))
}

// with runs a fault on one of some servers, unless another injector has it.
func (f *injector) with(servers []*simcluster.Server, fault func(*simcluster.Server)) {
	if s := pick(f.rand, servers...); !f.taken[s] {
		f.taken[s] = true
		fault(s)
		f.taken[s] = false
	}
}

// control ends or starts a server.
func (f *injector) control(step func() error) {
	var err error
	f.wait(func() { err = step() })
	if err != nil {
		f.fail("progress", "%v", err)
	}
}

func (f *injector) takeDown(s *simcluster.Server, effects effect, name string, end func() error) {
	defer f.disturb(effects, name, s.Name)()
	f.control(end)
	f.last()
	f.control(s.Start)
}

func (f *injector) kill() {
	f.with(f.cluster.Replicas, func(s *simcluster.Server) { f.takeDown(s, outage, "kill", s.Kill) })
}

func (f *injector) powerOff() {
	f.with(f.cluster.Replicas, func(s *simcluster.Server) {
		f.takeDown(s, outage, "power loss", func() error { return s.PowerOff(f.rand.Rand) })
	})
}

func (f *injector) restart() {
	f.with(f.cluster.Replicas, func(s *simcluster.Server) {
		f.takeDown(s, outage, "restart", func() error {
			_ = s.Stop() // the error names the requests that other faults have kept it from finishing
			return nil
		})
	})
}

func (f *injector) loseMeta() {
	f.with(f.cluster.Metas, func(s *simcluster.Server) {
		if f.rand.oneIn(2) {
			f.takeDown(s, outage|delay, "kill", s.Kill)
		} else {
			f.hold(outage|delay, "pause", []any{s.Name}, s.Pause())
		}
	})
}

// hold lets a fault that has begun last, and then heals it.
func (f *injector) hold(effects effect, name string, subjects []any, heals ...func()) {
	defer f.disturb(effects, name, subjects...)()
	f.last()
	for _, heal := range heals {
		heal()
	}
}

func (f *injector) pause() {
	f.with(f.cluster.Replicas, func(s *simcluster.Server) { f.hold(outage|delay, "pause", []any{s.Name}, s.Pause()) })
}

// hosts returns the addresses of all servers, and maybe that of the clients.
func (f *injector) hosts() (all []netip.Addr) {
	for _, s := range slices.Concat(f.cluster.Replicas, f.cluster.Metas) {
		all = append(all, s.IP)
	}
	if f.rand.oneIn(2) {
		all = append(all, simcluster.ClientIP)
	}
	return all
}

func (f *injector) isolate() {
	s, network := pick(f.rand, f.cluster.Replicas...), f.cluster.Network
	var heals []func()
	for _, other := range f.hosts() {
		if other != s.IP {
			heals = append(heals, network.Cut(s.IP, other), network.Cut(other, s.IP))
		}
	}
	f.hold(outage|delay, "isolation", []any{s.Name}, heals...)
}

// silenceNames leaves the lookups of running processes unanswered while a server is lost, so that
// the failover needs new connections. The server returns after the name servers.
func (f *injector) silenceNames() {
	f.with(f.cluster.Replicas, func(s *simcluster.Server) {
		var heals []func()
		for _, host := range f.hosts() {
			heals = append(heals, f.cluster.Network.SilenceNames(host))
		}
		defer f.disturb(outage, "kill", s.Name)()
		f.control(s.Kill)
		f.hold(outage, "silent name servers", nil, heals...)
		f.control(s.Start)
	})
}

func (f *injector) cutLink() {
	ends := some(f.rand, 2, f.hosts())
	f.hold(outage|delay, "lost link", []any{ends}, f.cluster.Network.Cut(ends[0], ends[1]))
}

func (f *injector) slowLinks() {
	s, by := pick(f.rand, f.cluster.Replicas...), pick(f.rand, 20*time.Millisecond, 100*time.Millisecond, 400*time.Millisecond)
	var heals []func()
	for _, other := range some(f.rand, 2, f.hosts()) {
		heals = append(heals, f.cluster.Network.Slow(other, s.IP, by))
	}
	f.hold(outage|delay, "slow links", []any{s.Name, by}, heals...)
}

func (f *injector) slowDisk() {
	s, by := pick(f.rand, f.cluster.Replicas...), pick(f.rand, 30*time.Millisecond, 200*time.Millisecond, 3*time.Second)
	f.hold(outage|delay, "slow disk", []any{s.Name, by}, s.Disk.Slow(by))
}

func (f *injector) fillDisk() {
	f.with(f.cluster.Replicas, func(s *simcluster.Server) { f.hold(outage|delay|fullDisk, "full disk", []any{s.Name}, s.Disk.Fill()) })
}

func (f *injector) stallStores() {
	s := pick(f.rand, f.cluster.Replicas...)
	f.hold(outage|delay|shedding, "stalled stores", []any{s.Name}, s.Disk.StallStores())
}

// loseReplicas deletes replicas of a server, but only while the others have all data.
func (f *injector) loseReplicas() {
	if len(f.disturbances) > 0 {
		f.kill()
		return
	}
	f.with(f.cluster.Replicas, func(s *simcluster.Server) {
		f.takeDown(s, outage, "loss of replicas", func() error { return errors.Join(s.Kill(), s.Disk.DeleteReplicas(f.rand.Rand)) })
	})
}

// lastServerTime bounds the wait for reads on the last server.
const lastServerTime = 30 * time.Second

// loseTwo kills two of three servers. If nothing else has happened, the last one has all data, and
// must serve it.
func (f *injector) loseTwo() {
	servers := some(f.rand, 3, f.cluster.Replicas)
	if slices.ContainsFunc(servers, func(s *simcluster.Server) bool { return f.taken[s] }) {
		return
	}
	first := len(f.disturbances) == 0 && len(f.cluster.Replicas) == 3
	end := f.disturb(outage|delay, "loss of two servers", servers[0].Name, servers[1].Name)
	for _, s := range servers {
		f.taken[s] = true
	}
	for _, s := range servers[:2] {
		f.control(s.Kill)
	}
	if first {
		f.awaitReads(servers[2])
	} else {
		f.last()
	}
	for _, s := range servers[:2] {
		f.control(s.Start)
	}
	for _, s := range servers {
		f.taken[s] = false
	}
	end()
}

// awaitReads lists all keys through a server, unless another disturbance comes first.
func (f *injector) awaitReads(last *simcluster.Server) {
	c := f.newClient("prober", f.rand, writer)
	defer c.hangUp()
	for table := range sharedTables {
		for end := f.now() + lastServerTime; len(f.disturbances) == 1 && f.Failure == nil; f.sleep(time.Second) {
			c.address = last.RedisAddress()
			if _, result := c.do(table, "keys", "*"); result == succeeded {
				f.Counts["reads of the last server"]++
				break
			}
			if f.now() > end && len(f.disturbances) == 1 {
				f.fail("progress", "the last server cannot list the keys of %s: %s", tableNames[table], c.lastError)
			}
		}
	}
}
