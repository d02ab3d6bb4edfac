package secondaryread

// Outcome says that a secondary has answered a read, or why it has left it to the primary.
type Outcome uint8

// The outcomes.
const (
	Answered    Outcome = iota
	NoLease             // It has no read lease, or is still loading its intents.
	Write               // A write to the hash key is in flight.
	Transaction         // An intent locks the hash key.
	Expiry              // A record expires soon, or may have been dropped as expired.
	Store               // Its store lacks committed writes.
	RateLimit           // It has used its share of the table's rate limit.
	Unsupported         // Only a primary answers such a read.
	NumOutcomes
)

var outcomeNames = [NumOutcomes]string{
	"answered", "no_lease", "write", "transaction", "expiry", "store", "rate_limit", "unsupported",
}

// String returns the label of the outcome in metrics.
func (o Outcome) String() string { return outcomeNames[o] }

// Counts has the number of reads with each outcome.
type Counts [NumOutcomes]uint64
