package scenario

import (
	"fmt"
	"slices"
	"time"

	"pegasus/perf"
)

// The gate's loads on aged keys add and remove one element of a key through which many jobs have
// passed. The working tree is compared with the base, and also with itself on a fresh key, because
// a base that is slow on aged keys would let any regression pass.

// agedJobs is the number of jobs that pass through a key before it is measured. From 20,000
// tombstones on, two for each job in a sorted set, a store compacts the key at an unpredictable
// time, which would hide their cost.
var agedJobs = 6000

const (
	// agedThreshold is the share by which a job may cost more on an aged key than on a fresh one.
	agedThreshold = 0.5
	// agedWorkers is the number of connections to each server. One server has the primary of a key,
	// so the share of relayed commands does not depend on which.
	agedWorkers = 4
	// agedShare divides the gate's duration. A duration, unlike a number of jobs, bounds the time
	// that a slow base takes.
	agedShare = 4
	// agedRoundJobs is the range of job IDs that is reserved for each round.
	agedRoundJobs = 1_000_000_000

	freshCPU = "fresh key, server cpu us/op" // in sample.extra
)

func agedLoads(s *session) (loads []load) {
	for _, set := range perf.JobSets {
		name := fmt.Sprintf("Redis %s, aged by %d jobs", set.Type, agedJobs)
		loads = append(loads, load{name: name, preload: true, measure: func(t *target, c perf.Config) *sample {
			redis, key := perf.RedisTarget{Address: t.served.redis[0]}, set.Key()
			if c.Preload {
				s.check(set.Age(s.ctx, redis, key, agedJobs))
			}
			c.Preload, c.Duration = false, c.Duration/agedShare
			c.Conns, c.Depth, c.Work = 1, agedWorkers*len(t.served.redis), perf.Jobs(uint64(s.round+1)*agedRoundJobs)
			jobsOn := func(key string) *sample {
				add, remove := set.Job(key)
				c.Driver = &perf.RedisPool{Addresses: t.served.redis, Database: "0", Command: add, Then: [][]string{remove}, Timeout: time.Minute}
				return gateRun(s, t, name, c)
			}
			m := jobsOn(key)
			if t.name == gateHeadName {
				fresh := fmt.Sprint(key, s.round)
				s.check(set.Age(s.ctx, redis, fresh, 0))
				m.extra[freshCPU] = serverCPU(jobsOn(fresh))
			}
			return m
		}})
	}
	return loads
}

// judgeAged compares the rounds on an aged key with those on a fresh one. The cost of tombstones
// varies with every compaction, which is no noise: a key that is too slow in all rounds fails.
func judgeAged(r *result) (perf.Verdict, error) {
	fresh := func(m *sample) float64 { return m.extra[freshCPU] }
	v, err := perf.Judge(r.values(fresh), r.values(serverCPU), agedThreshold)
	v.Slower = v.Slower || slices.Min(r.values(func(m *sample) float64 { return serverCPU(m) / fresh(m) })) > 1+agedThreshold
	return v, err
}
