package redisserver

// Bug names a rule that builds with the tag pacbugs can break on purpose, to prove that the
// simulator would notice.
type Bug string

// The bugs. Each one breaks the rule that its comment states.
const (
	// WaitOutFailover breaks the rule that an outage stops the connection of a departed client.
	WaitOutFailover Bug = "port-waits-out-failover"
	// DropInputAtHalfClose breaks the rule that all commands before the end of the input are
	// served.
	DropInputAtHalfClose Bug = "port-drops-input-at-half-close"
	// EmptyWithoutRead breaks the rule that a blocking command answers nil only after an empty
	// read.
	EmptyWithoutRead Bug = "port-answers-empty-without-read"
	// TrustRoutes breaks the rule that primaries confirm the share of the keys that a walk reads.
	TrustRoutes Bug = "port-walks-by-stale-routes"
	// KeepCursor breaks the rule that a scan starts over in a table that has replaced its own.
	KeepCursor Bug = "port-keeps-cursor-of-other-table"
	// SpreadAllAtOnce breaks the rule that calls are sent one by one after a change to spread.
	SpreadAllAtOnce Bug = "port-resends-together-after-spread"
	// ResendToSelectedTable breaks the rule that a queued write keeps its table when its batch
	// fails.
	ResendToSelectedTable Bug = "port-resends-to-selected-table"
)

// Bugs lists them.
var Bugs = []Bug{WaitOutFailover, DropInputAtHalfClose, EmptyWithoutRead, TrustRoutes, KeepCursor, SpreadAllAtOnce, ResendToSelectedTable}
