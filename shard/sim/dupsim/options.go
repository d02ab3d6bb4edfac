package dupsim

import (
	"fmt"
	"math/rand/v2"

	"pegasus/shard/sim"
)

// Virtual durations, in nanoseconds of true time.
const (
	microsecond int64 = 1000
	millisecond       = 1000 * microsecond
	second            = 1000 * millisecond
)

// Options are what a seed draws before a run starts.
type Options struct {
	Seed                  uint64
	Clusters              []sim.Options
	DataBeforeDuplication bool  // the first cluster has data before the others hear of it
	HashKeys              int   // hash keys in use at a time
	MaxValueBytes         int   // bytes of a value, at most
	ThinkTime             int64 // mean pause of a client between writes
	MaxSkew               int64 // how much clocks differ, at most
	LinkLatency           int64 // latency between clusters
	LossRate              int   // per mille of them, while faults strike
	FaultInterval         int64 // mean pause between two faults of that link
	MaxCutTime            int64 // how long it is cut, at most
	RetainedSegments      int   // of the log that are kept for others
	RestoreAfter          int64 // when in the storm the second cluster loses the writes of the others; 0: never
	// ClockSteps sets the clocks of single servers wrong; see withClockSteps.
	ClockSteps bool
	// Redis adds Redis clients and reapers; see withRedis.
	Redis bool
	// Unguarded makes senders omit guards, like earlier releases and Apache Pegasus.
	Unguarded bool
	// RoundBytes and Request bound what is sent at a time, in bytes.
	RoundBytes, RequestBytes int
	OnlyChecker              string // the one checker that looks; "": all
}

// Draw returns the options of a seed.
func Draw(seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0xd0b))
	pick := func(of ...int64) int64 { return of[r.IntN(len(of))] }
	o := Options{
		Seed: seed, DataBeforeDuplication: r.IntN(3) == 0, HashKeys: int(pick(4, 12, 40)), MaxValueBytes: int(pick(20, 200)), ThinkTime: pick(10, 30) * millisecond,
		MaxSkew: pick(1, 200, 1500) * millisecond, LinkLatency: pick(1, 10, 60) * millisecond, LossRate: int(pick(0, 10, 200)),
		FaultInterval: pick(1, 4, 10) * second, MaxCutTime: pick(1, 8, 25) * second, RetainedSegments: int(pick(4, 8, 20)),
		RoundBytes: int(pick(1, 4, 16)) << 10, RequestBytes: int(pick(1000, 2500)),
	}
	storm := pick(8, 12, 20) * second
	for i := range 2 + int(pick(0, 0, 0, 1)) {
		c := sim.Draw(seed<<2 | uint64(i))
		c.Clients, c.Storm, c.SegmentSize, c.Pending = 0, storm, pick(12, 20)<<10, 8<<10
		c.On[sim.FaultCorrupt] = false // only the simulator's own runs wait for the repairs
		o.Clusters = append(o.Clusters, c)
	}
	if r.IntN(3) == 0 {
		o.RestoreAfter = 1 + r.Int64N(storm/2)
		o.Clusters[1].Splits = 0 // restore needs all partitions at rest
	}
	o.withClockSteps(seed%4 == 3) // draws nothing, so the other seeds keep their runs
	if seed%5 == 4 {
		o.withRedis()
	}
	return o
}

// withRedis adds Redis keys. The model of the reaper knows no splits, and that of a restore removes
// parts of keys, which no snapshot does.
func (o *Options) withRedis() {
	o.Redis, o.RestoreAfter = true, 0
	for i := range o.Clusters {
		o.Clusters[i].Splits = 0
		o.Clusters[i].MaxLarge = 64 << 10 // the reaper's steps have their real size, unlike the log
	}
}

// String says in a few lines what was drawn.
func (o Options) String() string {
	text := fmt.Sprintf("seed %d: %d keys with values of %d bytes, a write every %d ms; clocks differ by %d ms; %d ms to another cluster, loss %d‰, "+
		"a fault every %d s, cut for %d s; %d segments are kept; rounds of %d bytes, requests of %d; early %v; restore after %d ms; clock steps %v; Redis %v",
		o.Seed, o.HashKeys, o.MaxValueBytes, o.ThinkTime/millisecond, o.MaxSkew/millisecond, o.LinkLatency/millisecond, o.LossRate,
		o.FaultInterval/second, o.MaxCutTime/second, o.RetainedSegments, o.RoundBytes, o.RequestBytes, o.DataBeforeDuplication, o.RestoreAfter/millisecond, o.ClockSteps, o.Redis)
	for _, c := range o.Clusters {
		text += "\n" + c.String()
	}
	return text
}
