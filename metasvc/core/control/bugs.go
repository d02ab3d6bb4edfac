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
)

// VersionBugs lists the bugs of the cluster version.
var VersionBugs = []Bug{FinalizeWithOld, FinalizeWithoutAbsent, FinalizeUnconfirmed, AdmitOldRelease, ForgetFinalization}

// Bugs lists all others.
var Bugs = []Bug{
	AdmitOtherName, AdmitOtherCluster, AdmitClone, KeepStaleRegister, GrantWhileAhead, ReconcileWithoutGap,
	GrantBeforeReports, AloneWithoutGap, SkipWithoutClock,
}
