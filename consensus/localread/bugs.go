package localread

// Bug names a rule that builds with the tag pacbugs can break on purpose, to show that the
// simulators notice.
type Bug string

// Each bug breaks the rule in its comment.
const (
	// IgnoreWindow breaks the rule that a write in the window makes its key dirty.
	IgnoreWindow Bug = "local-read-ignores-window"
	// IgnoreWindowIntents breaks the rule that an intent in the window counts as a write.
	IgnoreWindowIntents Bug = "local-read-ignores-window-intents"
	// IgnoreIntents breaks the rule that a committed intent blocks its keys.
	IgnoreIntents Bug = "local-read-ignores-intents"
	// SkipIntentLoad breaks the rule that the intents in the store count too.
	SkipIntentLoad Bug = "local-read-skips-intent-load"
	// IgnorePartitions breaks the rule that the secondary has the primary's partition count.
	IgnorePartitions Bug = "local-read-ignores-partitions"
	// IgnoreHorizon breaks the rule that the primary judges a deadline up to the horizon.
	IgnoreHorizon Bug = "local-read-ignores-horizon"
	// SettleEarly breaks the rule that no renewal is on its way for a settled deadline.
	SettleEarly Bug = "local-read-settles-early"
	// IgnoreCompactions breaks the rule that a record which may have been dropped is not missed.
	IgnoreCompactions Bug = "local-read-ignores-compactions"
	// IgnoreGuards breaks the rule that no lease runs while a transaction relies on a guard.
	IgnoreGuards Bug = "local-read-ignores-guards"
	// GrantDuringGuard breaks the rule that no lease begins while a transaction relies on a guard.
	GrantDuringGuard Bug = "grant-during-guard"
	// IgnoreClockSteps breaks the rule that the primary keeps to the terms after a clock step.
	IgnoreClockSteps Bug = "primary-ignores-clock-steps"
	// IgnoreBacklog breaks the rule that a stalled primary holds the reads of its backlog's keys.
	IgnoreBacklog Bug = "primary-ignores-backlog"
	// BlockBeforeLeasesEnd breaks the rule that reads count as blocked when no lease runs.
	BlockBeforeLeasesEnd Bug = "block-before-read-leases-end"
)
