package order

// Bug names a rule that builds with the tag pacbugs can break on purpose, to prove that the tests
// would notice.
type Bug string

// The bugs. Each one breaks the rule that its comment states.
const (
	// CrossWithoutWaiting breaks the rule that a write across hash keys follows all earlier writes.
	CrossWithoutWaiting Bug = "port-crosses-tags-without-waiting"
	// SignalWithoutWaiting breaks that rule for the writes that a consumer may wait for.
	SignalWithoutWaiting Bug = "port-signals-without-waiting"
	// OvertakeCrossing breaks the rule that a command waits for an earlier request across hash keys
	// that has its hash key.
	OvertakeCrossing Bug = "port-overtakes-crossing"
	// OvertakeScript breaks the rule that a command waits for a request that may use any key.
	OvertakeScript Bug = "port-overtakes-script"
	// ScriptWithoutWaiting breaks the rule that such a request follows those on undeclared keys.
	ScriptWithoutWaiting Bug = "port-runs-script-without-waiting"
)

// Bugs lists them.
var Bugs = []Bug{CrossWithoutWaiting, SignalWithoutWaiting, OvertakeCrossing, OvertakeScript, ScriptWithoutWaiting}
