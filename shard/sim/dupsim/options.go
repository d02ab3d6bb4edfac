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

// Options are the parameters of a run, which Draw derives from a seed. Durations are nanoseconds of
// virtual time. The storm is the phase in which faults are injected.
type Options struct {
	Seed     uint64
	Clusters []sim.Options
	// DataBeforeDuplication has the first cluster write before the duplications are added.
	DataBeforeDuplication bool
	HashKeys              int   // Clients share this many hash keys at a time.
	MaxValueBytes         int   // It bounds the padding of a value.
	ThinkTime             int64 // A client pauses this long between writes, on average.
	MaxSkew               int64 // Without ClockSteps, a clock is off by at most this much.
	LinkLatency           int64 // A message to another cluster takes at least this long.
	LossRate              int   // The storm loses this many in 1,000 of those messages.
	FaultInterval         int64 // This is the mean time between attempts to disturb a link.
	MaxCutTime            int64
	RetainedSegments      int // A log keeps at most this many segments for other clusters.
	// RestoreAfter is the time into the storm from which the second cluster may be restored, and so
	// lose the writes of the others. With 0 it never is.
	RestoreAfter int64
	// ClockSteps sets the clocks of single servers wrong by any amount.
	ClockSteps bool
	// Redis adds Redis clients and reapers.
	Redis bool
	// Unguarded makes senders omit guards, like earlier releases and Apache Pegasus.
	Unguarded bool
	// RoundBytes and RequestBytes bound the size of a round and of each of its requests.
	RoundBytes, RequestBytes int
	// OnlyChecker, unless empty, turns off all other checkers of this package except live.
	OnlyChecker string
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
		o.Clusters[1].Splits = 0 // site.restore needs all partitions at rest
	}
	o.withClockSteps(seed%4 == 3) // draws nothing, so the other seeds keep their runs
	if seed%5 == 4 {
		o.withRedis()
	}
	return o
}

// withRedis adds Redis keys. It turns off splits, which the model of the reaper lacks, and the
// restore, whose model removes parts of keys as no snapshot does.
func (o *Options) withRedis() {
	o.Redis, o.RestoreAfter = true, 0
	for i := range o.Clusters {
		o.Clusters[i].Splits = 0
		o.Clusters[i].MaxLarge = 64 << 10 // the reaper's steps have their real size, unlike the log
	}
}

// String describes the options in a few lines.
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
