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

// The kinds of weather.
const (
	NoFaults          FaultMode = "calm"
	IsolatedFailovers FaultMode = "failovers" // one at a time, and no other fault
	Storm             FaultMode = "storm"
)

// Options are what a seed draws before a run starts. Rates are per mille, and apply to storms.
type Options struct {
	Seed          uint64
	Faults        FaultMode
	Bank          bool      // the workload; otherwise list-append
	ManyTransfers bool      // only transfers, so many at a time that the directory of slots grows
	Trace         io.Writer // nil: none
	OnlyChecker   string    // the one checker that looks; "": all

	Partitions, Splits, Keys, Clients int
	// MaxReadRounds is the greatest number of times that a transaction reads more under its locks.
	MaxReadRounds int

	FaultDuration    int64 // of the time with faults
	MaxThinkTime     int64 // longest pause of a client
	Latency          int64 // longest usual time of a message or a commit
	Timeout          int64 // of a client, and of its request for locks
	MaxRouteAge      int64 // greatest age of a route
	MaxSkew          int64 // greatest lead of a clock
	MaxFaultInterval int64 // longest pause between faults

	LossRate, DuplicateRate, DelayRate int // of messages
	StepFaultRate                      int // steps that fail or are slow, and memory that is refused
	TargetedFailoverRate               int // mutations with records that meet a failover
	// ReportSkew has hosts report some timestamps as skewed.
	ReportSkew bool

	// ExpiryInterval is the interval at which a record expires that half of the operations depend on; 0: none.
	ExpiryInterval int64
	// LateReads has all operations depend on it, and some reads judge expiry after their admission.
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
	if o.ExpiryInterval != 0 { // otherwise a short epoch starves all writes
		o.Extended, o.LateReads = true, r.IntN(2) == 0
	}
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
