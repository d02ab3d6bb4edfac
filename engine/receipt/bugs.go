package receipt

// Bug names a rule that builds with the tag pacbugs can break on purpose, to prove that the
// simulator would notice.
type Bug string

// The bugs. Each one breaks the rule that its comment states.
const (
	// SecondaryIgnoresReceipts breaks the rule that every replica keeps the committed receipts.
	SecondaryIgnoresReceipts Bug = "secondary-ignores-receipts"
	// CheckBeforeInherited breaks the rule that a new primary first commits its inherited mutations.
	CheckBeforeInherited Bug = "check-before-inherited"
	// IgnoreAttemptInFlight breaks the rule that a repeat waits for an attempt that is in flight.
	IgnoreAttemptInFlight Bug = "ignore-attempt-in-flight"
	// IgnoreUser breaks the rule that a receipt belongs to a user.
	IgnoreUser Bug = "ignore-user"
	// IgnoreOrder breaks the rule that a write waits for its predecessor.
	IgnoreOrder Bug = "ignore-order"
	// AckDoesNotFence breaks the rule that an acknowledged write is not executed any more.
	AckDoesNotFence Bug = "ack-does-not-fence"
	// AcceptFutureID breaks the rule that an ID is at most MaxLead ahead.
	AcceptFutureID Bug = "accept-future-id"
	// EvictionKeepsHorizon breaks the rule that dropping a client raises the horizon.
	EvictionKeepsHorizon Bug = "eviction-keeps-horizon"
	// TrimKeepsHorizon breaks the rule that dropping a client's records raises its own horizon.
	TrimKeepsHorizon Bug = "trim-keeps-horizon"
	// RestoreWithoutHorizon breaks the rule that a snapshot includes the horizon.
	RestoreWithoutHorizon Bug = "restore-without-horizon"
	// KeepRejectedReceipts breaks the rule that a rejected mutation leaves no receipts.
	KeepRejectedReceipts Bug = "keep-rejected-receipts"
	// RepeatWithoutReceipt breaks the rule that a repeat needs a mutation even without an effect.
	RepeatWithoutReceipt Bug = "repeat-without-receipt"
	// ChainLocalAnswers breaks the rule that the successor of a local answer needs a mutation.
	ChainLocalAnswers Bug = "chain-local-answers"
	// KeepPredecessorLocal breaks the rule that a local receipt is replicated with its successor.
	KeepPredecessorLocal Bug = "keep-predecessor-local"
	// KeepSupersededLocal breaks the rule that a second evaluation drops the later local receipts.
	KeepSupersededLocal Bug = "keep-superseded-local"

	// CopyKeepsHorizon breaks the driver's duty to call Forget for a store without a snapshot.
	CopyKeepsHorizon Bug = "copy-keeps-horizon"
	// ChildStartsEmpty breaks the driver's duty to treat the child of a split like any other copy.
	ChildStartsEmpty Bug = "child-starts-empty"
	// RestoreOldSnapshot breaks the driver's duty to restore only a snapshot that reaches the store.
	RestoreOldSnapshot Bug = "restore-old-snapshot"
)

// Bugs lists them.
var Bugs = []Bug{
	SecondaryIgnoresReceipts, CheckBeforeInherited, IgnoreAttemptInFlight, IgnoreUser, IgnoreOrder, AckDoesNotFence, AcceptFutureID,
	EvictionKeepsHorizon, TrimKeepsHorizon, RestoreWithoutHorizon, KeepRejectedReceipts, RepeatWithoutReceipt, ChainLocalAnswers,
	KeepPredecessorLocal, KeepSupersededLocal, CopyKeepsHorizon, ChildStartsEmpty, RestoreOldSnapshot,
}
