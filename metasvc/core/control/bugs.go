package control

// Bug names a rule that builds with the tag pacbugs can break on purpose, to prove that the
// simulator would notice. In all other builds Planted is the constant false.
type Bug string

// The bugs. Each one breaks the rule that its comment states.
const (
	// A server with another cluster_name is refused.
	AdmitOtherName Bug = "admit-other-name"
	// A server with the data of another cluster is refused.
	AdmitOtherCluster Bug = "admit-other-cluster"
	// A second process with one node ID is refused.
	AdmitClone Bug = "admit-clone"
	// A register that is older than a replica is replaced.
	KeepStaleRegister Bug = "keep-stale-register"
	// Until then it does not change.
	GrantWhileAhead Bug = "grant-while-ahead"
	// Its replacement skips ballots.
	ReconcileWithoutGap Bug = "reconcile-without-gap"
	// It also skips the ballots that the lost state had skipped to.
	SkipWithoutClock Bug = "skip-without-clock"
	// After a start of all meta servers, no register changes before the servers have reported.
	GrantBeforeReports Bug = "grant-before-reports"
	// A member that continues alone without having been confirmed by another skips ballots.
	AloneWithoutGap Bug = "alone-without-gap"

	// The cluster version rises only if no server runs an older release.
	FinalizeWithOld Bug = "finalize-with-old"
	// Nor does it rise while a server is down.
	FinalizeWithoutAbsent Bug = "finalize-without-absent"
	// A server counts as running only if it has sent a heartbeat since the command.
	FinalizeUnconfirmed Bug = "finalize-unconfirmed"
	// Afterwards a server of an older release is refused.
	AdmitOldRelease Bug = "admit-old-release"
	// Meta state from before a finalization gets the version back from the servers.
	ForgetFinalization Bug = "forget-finalization"

	// The automatic freeze does not stop a fail-over.
	FreezeStopsFailOver Bug = "freeze-stops-fail-over"
	// It stops the copying of replicas.
	CopyWhileFrozen Bug = "copy-while-frozen"
	// A server that its peers hear is not dead.
	DeadIfLeaderDeaf Bug = "dead-if-leader-deaf"
	// A server that most of its peers report is put on probation.
	NoProbation Bug = "no-probation"
	// Probation can be switched off.
	ProbationAlwaysOn Bug = "probation-always-on"
	// A single peer's report is no reason for it.
	ProbationByOnePeer Bug = "probation-by-one-peer"
	// It affects only a minority of the servers.
	ProbationForMajority Bug = "probation-for-majority"
	// It leaves a partition enough members to write.
	ProbationBelowMinimum Bug = "probation-below-minimum"
	// A server on probation gives up its primaries.
	KeepSlowPrimary Bug = "keep-slow-primary"
	// They are taken from it if it gets no proposals.
	NeverExchangePrimary Bug = "never-exchange-primary"
	// It keeps catching up.
	NoStandby Bug = "no-standby"
	// It must be sound for a term before it is readmitted.
	ReadmitAtOnce Bug = "readmit-at-once"
	// The term grows with each relapse.
	TermDoesNotGrow Bug = "term-does-not-grow"
	// The term ends.
	NeverReadmit Bug = "never-readmit"
	// A link that both ends report is avoided.
	IgnoreBadLinks Bug = "ignore-bad-links"

	// A backup's write barrier is released only when all primaries hold.
	ReleaseBeforeAllHold Bug = "release-before-all-hold"
)

// BackupBugs lists the bugs of consistent backups.
var BackupBugs = []Bug{ReleaseBeforeAllHold}

// NetworkBugs lists the bugs that show under partial network faults.
var NetworkBugs = []Bug{
	FreezeStopsFailOver, CopyWhileFrozen, DeadIfLeaderDeaf, NoProbation, ProbationAlwaysOn, ProbationByOnePeer, ProbationForMajority,
	ProbationBelowMinimum, KeepSlowPrimary, NeverExchangePrimary, NoStandby, ReadmitAtOnce, TermDoesNotGrow, NeverReadmit, IgnoreBadLinks,
}

// VersionBugs lists the bugs of the cluster version.
var VersionBugs = []Bug{FinalizeWithOld, FinalizeWithoutAbsent, FinalizeUnconfirmed, AdmitOldRelease, ForgetFinalization}

// Bugs lists all others.
var Bugs = []Bug{
	AdmitOtherName, AdmitOtherCluster, AdmitClone, KeepStaleRegister, GrantWhileAhead, ReconcileWithoutGap,
	GrantBeforeReports, AloneWithoutGap, SkipWithoutClock,
}
