package route

// Bug names a rule that builds with the tag pacbugs can break on purpose, to prove that the
// simulator would notice.
type Bug string

// The bugs. Each one breaks the rule that its comment states.
const (
	// ForgetDoubt breaks the rule that a write stays in doubt after a later refusal.
	ForgetDoubt Bug = "client-forgets-doubt"
	// DropIDInDoubt breaks the rule that a write in doubt is never sent without its ID.
	DropIDInDoubt Bug = "client-drops-id-in-doubt"
	// AckAcrossGap breaks the rule that an acknowledgement covers only writes that have ended.
	AckAcrossGap Bug = "client-acks-across-gap"
	// AcceptEarlyReply breaks the duty of a client that sets WriteID.InOrder.
	AcceptEarlyReply Bug = "client-accepts-early-reply"
)

// Bugs lists them.
var Bugs = []Bug{ForgetDoubt, DropIDInDoubt, AckAcrossGap, AcceptEarlyReply}
