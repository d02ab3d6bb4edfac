package cut

// Bug names a rule that builds with the tag pacbugs can break on purpose, to show that the
// simulator notices.
type Bug string

// Each bug breaks the rule in its comment.
const (
	// AdmitDuringHold breaks the rule that writes wait during a hold.
	AdmitDuringHold Bug = "admit-during-hold"
	// AcceptBrokenHold breaks the rule that a broken hold spoils its cut.
	AcceptBrokenHold Bug = "accept-broken-hold"
	// WaitForRelease breaks the rule that a waiting write ends a slow barrier.
	WaitForRelease Bug = "wait-for-release"
)

// Bugs lists them.
var Bugs = []Bug{AdmitDuringHold, AcceptBrokenHold, WaitForRelease}
