package txnsim

import (
	"io"
	"math/rand/v2"
)

// Virtual durations, in nanoseconds.
const (
	millisecond int64 = 1e6
	second            = 1000 * millisecond
)

// FaultMode selects the faults of a run.
type FaultMode string

// The fault modes.
const (
	NoFaults          FaultMode = "calm"
	IsolatedFailovers FaultMode = "failovers" // one at a time, and no other fault
	Storm             FaultMode = "storm"
)

// Options are the parameters of a run, which Draw derives from a seed. Durations are nanoseconds of
// virtual time. Rates are per mille, and apply only during a Storm.
type Options struct {
	Seed   uint64
	Faults FaultMode
	Bank   bool // It selects the bank workload instead of list-append.
	// ManyTransfers runs only transfers, so many at a time that the directory of slots grows.
	ManyTransfers bool
	Trace         io.Writer // It gets the events of the primaries, unless it is nil.
	OnlyChecker   string    // Unless it is empty, all other checkers are off.

	// The table begins with Partitions partitions, and doubles them Splits times.
	Partitions, Splits, Keys, Clients int
	// MaxReadRounds is the greatest number of times that a transaction reads more under its locks.
	MaxReadRounds int
	// FurtherLocks has those reads take their locks, and some transactions lock whole partitions.
	FurtherLocks bool

	FaultDuration    int64 // Faults are injected for this long from the start.
	MaxThinkTime     int64 // It bounds the pause of a client between operations.
	Latency          int64 // It scales the usual time of a message and of a commit.
	Timeout          int64 // It bounds a lock wait; a client waits 0.5 to 1.5 times as long.
	MaxRouteAge      int64 // Senders may route by a partition map that is this old.
	MaxSkew          int64 // The clock of a primary is ahead by at most this much.
	MaxFaultInterval int64

	LossRate, DuplicateRate, DelayRate int // These rates apply to messages.
	// StepFaultRate scales how often steps fail or are slow, and memory is refused.
	StepFaultRate int
	// TargetedFailoverRate is the rate of mutations with transaction records that meet a failover.
	TargetedFailoverRate int
	// ReportSkew has hosts report some timestamps as skewed.
	ReportSkew bool

	// ExpiryInterval is the interval at which a record expires that half of the operations depend
	// on. With 0, nothing expires.
	ExpiryInterval int64
	// LateReads has all operations depend on it, and some reads check expiry after their admission.
	LateReads bool
	// Reservations has some clients reserve their keys, and Extended is txn.Options.Extended.
	Reservations, Extended bool
}

// Draw returns the options of a seed.
func Draw(seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0x7a0))
	pick := func(of ...int) int { return of[r.IntN(len(of))] }
	ms := func(of ...int) int64 { return int64(pick(of...)) * millisecond }
	o := Options{
		Seed: seed, Faults: Storm, Bank: r.IntN(2) == 0,
		Partitions: pick(1, 2, 2, 3, 4, 4, 8), Splits: pick(0, 0, 1, 2), Keys: pick(3, 6, 12, 24), Clients: pick(3, 6, 12),
		FaultDuration: 2 * second, MaxThinkTime: ms(20, 60, 200), Latency: ms(1, 3, 10), Timeout: ms(300, 1000), MaxRouteAge: ms(0, 200, 1000),
		MaxSkew: ms(0, 20, 2000), MaxFaultInterval: ms(100, 400, 2000),
		LossRate: pick(0, 5, 40), DuplicateRate: pick(0, 20, 300), DelayRate: pick(0, 10, 60), StepFaultRate: pick(0, 5, 40), TargetedFailoverRate: pick(0, 10, 60),
		ReportSkew: r.IntN(10) == 0,
	}
	// This generator gives no further reads to the known seeds of the planted bugs.
	o.MaxReadRounds = max(0, rand.New(rand.NewPCG(seed, 0x1e1b)).IntN(9)-5)
	o.ExpiryInterval, o.Reservations, o.Extended = ms(0, 0, 5, 40), r.IntN(3) == 0, r.IntN(4) > 0
	if o.ExpiryInterval != 0 { // otherwise a short interval starves all writes
		o.Extended, o.LateReads = true, r.IntN(2) == 0
	}
	o.FurtherLocks = o.Extended && o.MaxReadRounds > 0 && r.IntN(4) > 0
	if o.Partitions == 3 { // only a power of two can be split
		o.Splits = 0
	}
	switch seed % 8 {
	case 0:
		o.Faults, o.FaultDuration, o.MaxThinkTime, o.Latency, o.Timeout, o.MaxRouteAge = NoFaults, 300*millisecond, ms(1, 10), millisecond, 5*second, 0
	case 1:
		o.Faults, o.Splits, o.Clients, o.Latency, o.Timeout, o.MaxRouteAge = IsolatedFailovers, 0, 6, millisecond, 5*second, 200*millisecond
	}
	if seed%32 == 2 {
		o.ManyTransfers, o.Bank, o.Partitions, o.Keys, o.Clients = true, true, 2, 300, 40
		o.FaultDuration, o.MaxThinkTime, o.MaxFaultInterval = 150*millisecond, 5*millisecond, 100*millisecond
	}
	return o
}
