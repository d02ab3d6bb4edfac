package dupsim

import (
	"fmt"
	"maps"
	"slices"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/shard/sim"
)

// settleKeys runs until no reaper has work in the next minute, and their writes are duplicated.
func (r *run) settleKeys() bool {
	for range 40 {
		if !r.runFor(5*second) || !r.drain() {
			return false
		}
		if !slices.ContainsFunc(r.sites, (*site).hasDueWork) {
			return true
		}
	}
	r.fail("live", "the background work on Redis keys does not end")
	return false
}

// hasDueWork reports whether a cluster has an entry in a due index for the next minute.
func (s *site) hasDueWork() bool {
	primaries, ok := s.primaries()
	return !ok || slices.ContainsFunc(primaries, func(p *partition) bool {
		due, err := keystore.FirstDue(p.Store(), p.FreshEnv(), 0)
		return err != nil || due != 0 && due < p.server.wallTime().Micros/1000+60_000
	})
}

// checkKeys checks that all clusters have the same Redis keys, that these are well formed, and that
// no reaper has deleted a stream which a client had made persistent.
func (r *run) checkKeys() {
	var first map[string]record
	for _, s := range r.sites {
		live := map[string]record{}
		primaries, _ := s.primaries()
		for _, p := range primaries {
			p.checkKeys(live)
		}
		if first == nil {
			first = live
		}
		all := maps.Clone(first)
		maps.Copy(all, live)
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if first[key] != live[key] {
				r.fail("keys", "%q: cluster 1 has %v, cluster %d has %v", key, first[key], s.id, live[key])
			}
		}
	}
}

// checkKeys checks the keys of a partition, and adds their records without an expiry to live.
func (p *partition) checkKeys(live map[string]record) {
	s, w := p.server.site, p.newRedisWork()
	sim.EachRow(p.Store(), func(key, value []byte) {
		if v, err := engine.ParseValue(engine.DataV1, value); err == nil && v.Expire == 0 && isRedis(key) {
			live[string(key)] = parseRecord(value)
		}
	})
	names := slices.Sorted(maps.Keys(s.run.streams.entries))
	for i := range redisKeys {
		names = append(names, fmt.Sprint("r", i))
	}
	for _, name := range names {
		if !p.ownsHash(proto.KeyHash([]byte(name))) {
			continue
		}
		w.Begin([]byte(name))
		if problems := w.Check([]byte(name)); len(problems) > 0 {
			s.run.fail("keys", "%s in cluster %d: %q", name, s.id, problems)
		}
		if got, want := w.Open([]byte(name)).Stream().Length, s.run.streams.entries[name]; got < want {
			s.run.fail("keys", "%s has %d entries in cluster %d, and had %d when it became persistent", name, got, s.id, want)
		}
	}
}
