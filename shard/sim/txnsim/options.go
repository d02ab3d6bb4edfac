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

// Weather selects the faults of a run.
type Weather string

// The kinds of weather.
const (
	Calm      Weather = "calm"
	Failovers Weather = "failovers" // one at a time, and no other fault
	Storm     Weather = "storm"
)

// Options are what a seed draws before a run starts. Rates are per mille, and apply to storms.
type Options struct {
	Seed    uint64
	Weather Weather
	Bank    bool      // the workload; otherwise list-append
	Crowd   bool      // only transfers, so many at a time that the directory of slots grows
	Trace   io.Writer // nil: none
	Only    string    // the one checker that looks; "": all

	Partitions, Splits, Keys, Clients int
	// Rounds is the greatest number of times that a transaction reads more under its locks.
	Rounds int

	Length   int64 // of the time with faults
	Think    int64 // longest pause of a client
	Latency  int64 // longest usual time of a message or a commit
	Patience int64 // of a client, and of its request for locks
	Stale    int64 // greatest age of a route
	Skew     int64 // greatest lead of a clock
	Gap      int64 // longest pause between faults

	Loss, Repeat, Delay int // of messages
	Trouble             int // steps that fail or are slow, and memory that is refused
	Aimed               int // mutations with records that meet a failover
	// Refusals has hosts report some timestamps as skewed.
	Refusals bool

	// Epoch is the interval at which a record expires that half of the operations depend on; 0: none.
	Epoch int64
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
		Seed: seed, Weather: Storm, Bank: r.IntN(2) == 0,
		Partitions: pick(1, 2, 2, 3, 4, 4, 8), Splits: pick(0, 0, 1, 2), Keys: pick(3, 6, 12, 24), Clients: pick(3, 6, 12),
		Length: 2 * second, Think: ms(20, 60, 200), Latency: ms(1, 3, 10), Patience: ms(300, 1000), Stale: ms(0, 200, 1000),
		Skew: ms(0, 20, 2000), Gap: ms(100, 400, 2000),
		Loss: pick(0, 5, 40), Repeat: pick(0, 20, 300), Delay: pick(0, 10, 60), Trouble: pick(0, 5, 40), Aimed: pick(0, 10, 60),
		Refusals: r.IntN(10) == 0,
	}
	// This generator gives no further reads to the known seeds of the planted bugs.
	o.Rounds = max(0, rand.New(rand.NewPCG(seed, 0x1e1b)).IntN(9)-5)
	o.Epoch, o.Reservations, o.Extended = ms(0, 0, 5, 40), r.IntN(3) == 0, r.IntN(4) > 0
	if o.Epoch != 0 { // otherwise a short epoch starves all writes
		o.Extended, o.LateReads = true, r.IntN(2) == 0
	}
	if o.Partitions == 3 { // only a power of two can be split
		o.Splits = 0
	}
	switch seed % 8 {
	case 0:
		o.Weather, o.Length, o.Think, o.Latency, o.Patience, o.Stale = Calm, 300*millisecond, ms(1, 10), millisecond, 5*second, 0
	case 1:
		o.Weather, o.Splits, o.Clients, o.Latency, o.Patience, o.Stale = Failovers, 0, 6, millisecond, 5*second, 200*millisecond
	}
	if seed%32 == 2 {
		o.Crowd, o.Bank, o.Partitions, o.Keys, o.Clients = true, true, 2, 300, 40
		o.Length, o.Think, o.Gap = 150*millisecond, 5*millisecond, 100*millisecond
	}
	return o
}
