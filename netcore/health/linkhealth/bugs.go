package linkhealth

// Bug names a rule that builds with the tag pacbugs can break on purpose, to prove that the
// simulator would notice.
type Bug string

// The bugs. Each one breaks the rule that its comment states.
const (
	// KeepSilentConnections breaks the rule that a silent peer is redialled.
	KeepSilentConnections Bug = "keep-silent-connections"
	// NeverProbe breaks the rule that some beacons are full-size probes.
	NeverProbe Bug = "never-probe"
	// ForgetOutages breaks the rule that repeated outages make a link unstable.
	ForgetOutages Bug = "forget-outages"
	// IgnorePeaks breaks the rule that frequent bursts of delay make a link slow.
	IgnorePeaks Bug = "ignore-peaks"
	// IgnoreLoss breaks the rule that many retransmissions make a link lossy.
	IgnoreLoss Bug = "ignore-loss"
	// SlowWithoutFloor breaks the rule that a few milliseconds are no fault.
	SlowWithoutFloor Bug = "slow-without-floor"
	// SlowWithoutComparison breaks the rule that a slow link is slower than the other links.
	SlowWithoutComparison Bug = "slow-without-comparison"
	// BlamePeersForPause breaks the rule that a pause of this process is not a delay of its peers.
	BlamePeersForPause Bug = "blame-peers-for-pause"
)

// Bugs lists them.
var Bugs = []Bug{
	KeepSilentConnections, NeverProbe, ForgetOutages, IgnorePeaks, IgnoreLoss, SlowWithoutFloor, SlowWithoutComparison, BlamePeersForPause,
}
