package sim

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// OnceOptions describe the writes with IDs of a run. The zero value has none.
type OnceOptions struct {
	Pipelines int   // clients that send such writes
	Depth     int   // unfinished writes of each
	Timeout   int64 // of a write
	// Loss is the per mille of attempts whose connection breaks while faults strike.
	Loss        int
	WrongClocks bool // of the pipelines

	Budget    int           // bytes of receipts per node; 0: the default
	MaxAge    time.Duration // of receipts; 0: the default
	Snapshots int           // per cent of the flushes and copies of a store that include receipts
	// CleanFailOvers replaces the storm with single fail-overs, in which every write must succeed.
	CleanFailOvers bool
}

// String returns the options in words, or "" for a run without IDs.
func (o OnceOptions) String() string {
	if o.Pipelines == 0 {
		return ""
	}
	return fmt.Sprintf("; %d pipelines of %d writes, timeout %d s, loss %d‰, wrong clocks %v, receipts of %d bytes for %v, %d%% snapshots",
		o.Pipelines, o.Depth, o.Timeout/second, o.Loss, o.WrongClocks, o.Budget, o.MaxAge, o.Snapshots)
}

// requestBytes is the room that a write needs in the log.
func (o *Options) requestBytes() int {
	if o.Once.Pipelines > 0 {
		return 128
	}
	return 64
}

// onceCompanions are the faults that change primaries and replace stores.
var onceCompanions = []Fault{FaultCrash, FaultPowerAll, FaultStepCrash, FaultPause, FaultPartition, FaultHandOver, FaultWipe}

// DrawOnce returns the options of a seed whose storm strikes writes with IDs.
func DrawOnce(seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0x01ce))
	pick := func(of ...int) int { return of[r.IntN(len(of))] }
	o := Draw(seed)
	o.OldRelease, o.Upgrade, o.Clients, o.Think, o.Storm = false, false, 1, int64(pick(20, 60))*millisecond, 20*second
	o.Window, o.Partitions, o.Splits = pick(2, 8, 1024), pick(1, 2), pick(0, 1)
	for _, f := range onceCompanions {
		o.On[f] = r.IntN(3) == 0 || o.On[f]
	}
	o.Once = OnceOptions{
		Pipelines: pick(2, 3, 4), Depth: pick(1, 3, 6), Timeout: int64(pick(1, 5, 15)) * second, Loss: pick(10, 50, 200),
		WrongClocks: r.IntN(3) == 0,
		Budget:      pick(0, 0, 0, 1<<10, 2<<10, 6<<10), MaxAge: time.Duration(pick(0, 0, 0, 300, 2000)) * time.Millisecond,
		Snapshots: pick(0, 50, 100, 100),
	}
	return o
}

// DrawFailOvers returns the options of a seed in which the primaries of a cluster with the default
// limits for receipts fail one at a time, while the table is split.
func DrawFailOvers(seed uint64) Options {
	o := Draw(seed)
	o.On, o.OldRelease, o.Upgrade = [faultCount]bool{}, false, false
	o.Replicas, o.MinWrite, o.Partitions, o.Splits, o.Clients, o.Think = 3, 0, 1+int(seed%2), 1, 1, 40*millisecond
	o.Once = OnceOptions{Pipelines: 3, Depth: 3, Timeout: 30 * second, Loss: 10, Snapshots: 100, CleanFailOvers: true}
	return o
}

// cleanFailOvers is the number of fail-overs in a run of DrawFailOvers.
const cleanFailOvers = 4

// failOver has the primary of a partition fail in one of several ways, and waits for the recovery.
func (s *Sim) failOver() {
	n := s.nodes[s.slot(s.registers.parts[s.home(s.rng.IntN(len(s.hashes)))].now.Primary)]
	switch s.rng.IntN(5) {
	case 0, 1:
		s.kill(n, s.rng.IntN(2) == 0)
	case 2:
		n.steps = 1 + s.rng.IntN(50)
	case 3:
		n.pause(6*second, false)
	case 4:
		s.block(6*second, touching(n))
	}
	s.runFor(7 * second)
	n.steps = 0
	s.awaitRecovery("a fail-over")
}

// failOverRepeatedly takes the place of the storm in a run of DrawFailOvers.
func (s *Sim) failOverRepeatedly() {
	s.storming = true
	splitAt := s.rng.IntN(cleanFailOvers)
	for i := 0; i < cleanFailOvers && s.failure == nil; i++ {
		if i == splitAt {
			s.startSplit()
			s.runFor(s.rng.Int64N(second))
		}
		s.failOver()
	}
	s.heal()
}
