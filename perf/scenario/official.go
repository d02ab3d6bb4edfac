package scenario

import (
	"errors"
	"fmt"
	"os/exec"

	"pegasus/perf"
)

// callerLoads returns a load for each operation of --ops and each number of --callers.
func callerLoads(s *session, measure func(*target, perf.Config) *sample) (loads []load) {
	for _, kind := range s.kinds {
		for _, callers := range s.callers {
			loads = append(loads, load{name: kind.String(), measure: measure, set: func(c *perf.Config) {
				c.Conns, c.Depth, c.Work.Mix = 1, callers, perf.Mix{kind: 1}
			}})
		}
	}
	return loads
}

// clientsStages compares the two Go clients on one cluster. Each measurement is a process of its
// own, so that neither client pays for the other's garbage.
func clientsStages(s *session) []stage {
	const official, ours = "official", "clientlib"
	both := func() (targets []*target) {
		for _, t := range s.givenCluster()() {
			s.preload(t.config)
			t.config.Warmup = t.config.Duration / 4
			targets = append(targets, &target{name: official, config: t.config}, &target{name: ours, config: t.config})
		}
		return targets
	}
	return []stage{{contenders: []contender{both}, loads: callerLoads(s, func(t *target, c perf.Config) *sample {
		profile := ""
		for kind := range c.Work.Mix {
			if s.profile != "" {
				profile = fmt.Sprintf("%s-%v-%d-%s", s.profile, kind, c.Depth, t.name)
			}
		}
		return s.performInChild(self(), t.name == official, c, profile)
	})}}
}

// officialStages measures a cluster and the floor with the official client.
func officialStages(s *session) []stage {
	st := stage{loads: callerLoads(s, nil), before: func(t *target) {
		c := &t.config
		if t.name == floorName {
			c.Driver = s.program.Official(floorName, c.Metas, c.Table)
			return
		}
		if fill := *c; fill.Preload {
			fill.Depth = fillDepth
			s.preload(fill)
		}
		c.Driver = s.program.Official("pegasus", c.Metas, c.Table)
	}}
	s.config.Progress = nil
	if s.metas != "" {
		st.contenders = append(st.contenders, s.givenCluster())
		if s.withRedis && !s.json {
			st.script = func(t *target) { compareWithRedis(s, t) }
		}
	}
	if s.withFloor {
		st.contenders = append(st.contenders, floorContender(s, floorName, nil))
	}
	return []stage{st}
}

// compareWithRedis measures, in turn, gets by one caller and those of redis-benchmark -c 1.
func compareWithRedis(s *session, t *target) {
	const rounds, ops = 5, 30_000
	redis, err := s.redisServer("Redis", perf.StartRedis)
	if errors.Is(err, exec.ErrNotFound) {
		s.footnote(noRedis)
		return
	}
	get := perf.RedisLoad{Command: perf.RedisCommands[0], Conns: 1, Pipeline: 1, Records: 100_000, ValueSize: 100}
	if !s.check(err) || !s.check(redis.redis.Fill(s.ctx, get)) {
		return
	}
	c := closed(t, perf.Get, 1, 1)
	c.Preload, c.Duration = false, c.Duration/2
	var ours, theirs result
	for range rounds {
		ours.rounds, theirs.rounds = append(ours.rounds, s.perform(c)), append(theirs.rounds, redisBenchmark(s, redis.redis, get, ops))
	}
	s.footnote(fmt.Sprintf("get by 1 caller: p50 %.0f us; redis-benchmark -c 1 GET in the same run: p50 %.0f us; the median of the ratios of %d rounds is %.2f",
		perf.MedianOf(ours.values(p50)), perf.MedianOf(theirs.values(p50)), rounds, ours.ratio(&theirs, p50)))
}

const noRedis = "not compared with Redis: Debian's package redis-server brings it"
