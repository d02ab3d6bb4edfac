package txn

// Bug names a rule that builds with the tag pacbugs can break on purpose, to show that the
// simulator notices.
type Bug string

// Each bug breaks the rule in its comment.
const (
	// ServeBeforeLoad breaks the rule that a new primary first loads its intents and decisions.
	ServeBeforeLoad Bug = "serve-before-load"
	// StaleDirectory breaks the rule that the directory covers every slot in use.
	StaleDirectory Bug = "stale-directory"
	// ReadsIgnoreIntents breaks the rule that a read waits for the intents of its keys.
	ReadsIgnoreIntents Bug = "reads-ignore-intents"
	// WritesIgnoreLocks breaks the rule that a write waits for the locks of its keys.
	WritesIgnoreLocks Bug = "writes-ignore-locks"
	// UnknownKeysIgnoreLocks breaks the rule that a write of unknown keys waits for all locks.
	UnknownKeysIgnoreLocks Bug = "unknown-keys-ignore-locks"
	// OvertakeWaitingWrites breaks the rule that the writes of a client keep their order.
	OvertakeWaitingWrites Bug = "overtake-waiting-writes"
	// WaitOutOfOrder breaks the rule that a coordinator waits only while it locks no later
	// partition.
	WaitOutOfOrder Bug = "wait-out-of-order"
	// OvertakeInOneOfSeveral breaks the rule that only a claim that waits in one queue advances.
	OvertakeInOneOfSeveral Bug = "overtake-in-one-of-several"
	// LockWithoutLease breaks the rule that a home requests locks only while it has the lease.
	LockWithoutLease Bug = "lock-without-lease"
	// ProbeFindsIntent breaks the rule that a probe finds only a request in progress.
	ProbeFindsIntent Bug = "probe-finds-intent"
	// LockAnyCount breaks the rule that a request for locks has the count of its partition.
	LockAnyCount Bug = "lock-any-count"
	// IgnoreToken breaks the rule that a prepare or confirmation names the present grant.
	IgnoreToken Bug = "ignore-token"
	// SkipConfirmation breaks the rule that a transaction without writes confirms its locks.
	SkipConfirmation Bug = "skip-confirmation"
	// ConfirmWithoutLease breaks the rule that a confirmation needs the lease.
	ConfirmWithoutLease Bug = "confirm-without-lease"
	// ReadLocksInMemory breaks the rule that partitions that are only read prepare too.
	ReadLocksInMemory Bug = "read-locks-in-memory"
	// IntentsExpire breaks the rule that an intent ends only with the home's answer.
	IntentsExpire Bug = "intents-expire"
	// KeepOrphanedLocks breaks the rule that a lock ends when its coordinator is gone.
	KeepOrphanedLocks Bug = "keep-orphaned-locks"
	// KeepLateGrants breaks the rule that a grant to an ended attempt is released at once.
	KeepLateGrants Bug = "keep-late-grants"
	// OutliveClient breaks the rule that a transaction that waits for locks ends with its client.
	OutliveClient Bug = "outlive-client"
	// CommitAfterExpiry breaks the rule that a transaction is decided before its reads expire.
	CommitAfterExpiry Bug = "commit-after-expiry"
	// UnguardedHome breaks the rule that reads wait for such a decision at the home too.
	UnguardedHome Bug = "unguarded-home"
	// LateReadsIgnoreExpiry breaks the rule that an overdue transaction voids the reads in progress.
	LateReadsIgnoreExpiry Bug = "late-reads-ignore-expiry"
	// KeepReservations breaks the rule that a reservation ends by itself.
	KeepReservations Bug = "keep-reservations"
	// WaitForFurtherLocks breaks the rule that a lock out of order does not wait.
	WaitForFurtherLocks Bug = "wait-for-further-locks"
	// IgnoreFurtherConflict breaks the rule that a further lock that is taken ends the attempt.
	IgnoreFurtherConflict Bug = "ignore-further-conflict"
	// FurtherLocksInMemory breaks the rule that an intent has the further locks too.
	FurtherLocksInMemory Bug = "further-locks-in-memory"
	// LockAfterExpiry breaks the rule that all locks precede the expiry of a record found alive.
	LockAfterExpiry Bug = "lock-after-expiry"
	// WritesIgnoreWholeLock breaks the rule that a write waits for the lock of its whole partition.
	WritesIgnoreWholeLock Bug = "writes-ignore-whole-lock"
	// ReadsIgnoreWholeLock breaks the rule that a read waits for an intent with that lock.
	ReadsIgnoreWholeLock Bug = "reads-ignore-whole-lock"
	// ForgetWholeLock breaks the rule that a new primary takes that lock again for its intent.
	ForgetWholeLock Bug = "forget-whole-lock"
	// AbortRunning breaks the rule that a running attempt is not reported as aborted.
	AbortRunning Bug = "abort-running"
	// AbortAfterDecision breaks the rule that a closing home aborts no attempt that it is deciding.
	AbortAfterDecision Bug = "abort-after-decision"
	// AbortWithoutFence breaks the rule that a missing decision is reported only after a mutation.
	AbortWithoutFence Bug = "abort-without-fence"
	// AcknowledgeWithoutFence breaks the same rule for a missing intent.
	AcknowledgeWithoutFence Bug = "acknowledge-without-fence"
	// UnknownIsRejected breaks the rule that a step with an unknown outcome closes the Partition.
	UnknownIsRejected Bug = "unknown-is-rejected"
	// ForgetEarly breaks the rule that a decision stays until all participants have applied it.
	ForgetEarly Bug = "forget-early"
	// ForgetOtherHalf breaks that rule for the other half of a participant that was split.
	ForgetOtherHalf Bug = "forget-other-half"
	// IgnoreTimestamps breaks the rule that timestamps follow the order of the protocol's steps.
	IgnoreTimestamps Bug = "ignore-timestamps"
	// IgnoreSkewedTimestamps breaks that rule for a clock that jumps after the prepare.
	IgnoreSkewedTimestamps Bug = "ignore-skewed-timestamps"
)

// The bugs in the server around this package, which the simulator of whole servers finds.
const (
	// IgnoreBrokenWatch breaks the rule that a watch that a participant finds broken aborts.
	IgnoreBrokenWatch Bug = "ignore-broken-watch"
	// KeepPausedEvaluation breaks the rule that the end of an attempt ends its evaluation.
	KeepPausedEvaluation Bug = "keep-paused-evaluation"
	// KeepResults breaks the rule that an aborted attempt releases the memory of its results.
	KeepResults Bug = "keep-results"
	// PublishNeedsIdle breaks the rule that a command without keys waits for no lock.
	PublishNeedsIdle Bug = "publish-needs-idle-partition"
	// ReaperNeedsIdle breaks the rule that expiry locks only the keys that it deletes.
	ReaperNeedsIdle Bug = "reaper-needs-idle-partition"
	// ReadsIgnoreRenewals breaks the rule that a read waits for a write that has found its key alive.
	ReadsIgnoreRenewals Bug = "reads-ignore-renewals"
	// IntentsNeedMembers breaks the rule that a group with too few members still ends intents.
	IntentsNeedMembers Bug = "intents-need-members"
)

// Bugs lists those of this package.
var Bugs = []Bug{
	ServeBeforeLoad, StaleDirectory, ReadsIgnoreIntents, WritesIgnoreLocks, UnknownKeysIgnoreLocks, OvertakeWaitingWrites,
	WaitOutOfOrder, LockAnyCount, IgnoreToken, SkipConfirmation, ConfirmWithoutLease, ReadLocksInMemory, IntentsExpire,
	KeepOrphanedLocks, AbortRunning, AbortAfterDecision, AbortWithoutFence, AcknowledgeWithoutFence, UnknownIsRejected,
	ForgetEarly, ForgetOtherHalf, IgnoreTimestamps, LockWithoutLease, ProbeFindsIntent, KeepLateGrants,
	OvertakeInOneOfSeveral, IgnoreSkewedTimestamps, OutliveClient, CommitAfterExpiry, UnguardedHome,
	LateReadsIgnoreExpiry, KeepReservations, WaitForFurtherLocks, IgnoreFurtherConflict, FurtherLocksInMemory, LockAfterExpiry,
	WritesIgnoreWholeLock, ReadsIgnoreWholeLock, ForgetWholeLock,
}
