package clustertime

// Bug names a rule that builds with the tag pacbugs can break on purpose, to prove that the
// simulator would notice.
type Bug string

// The bugs. Each one breaks the rule that its comment states.
const (
	// TrustLocalClock breaks the rule that the time is carried on the monotonic clock.
	TrustLocalClock Bug = "trust-local-clock"
	// FollowEstimate breaks the rule that a provisional time does not replace a confirmed one.
	FollowEstimate Bug = "follow-estimate"
	// IgnoreDelay breaks the rule that a late answer gives only a range of times.
	IgnoreDelay Bug = "ignore-delay"
	// ConfirmLateAnswer breaks the rule that a late answer cannot give the first confirmed time.
	ConfirmLateAnswer Bug = "confirm-late-answer"
	// NeverDispute breaks the rule that a step of only the leader's time is refused at first.
	NeverDispute Bug = "never-dispute"
	// DisputeForever breaks the rule that a lasting step of the leader's time is followed.
	DisputeForever Bug = "dispute-forever"
	// ForgetTimeline breaks the rule that followers take the leader's timeline.
	ForgetTimeline Bug = "forget-timeline"

	// LeaderTrustsOwnClock breaks the rule that the leader's clock has only one vote.
	LeaderTrustsOwnClock Bug = "leader-trusts-own-clock"
	// MajorityOfHeard breaks the rule that silent servers count in the size of a majority.
	MajorityOfHeard Bug = "majority-of-heard"
	// VotePerServer breaks the rule that the servers of a host share one vote.
	VotePerServer Bug = "vote-per-server"
	// KeepOldVotes breaks the rule that votes expire.
	KeepOldVotes Bug = "keep-old-votes"
	// MajorityWithoutAgreement breaks the rule that the clocks of a majority must agree.
	MajorityWithoutAgreement Bug = "majority-without-agreement"
	// NoNewTimeline breaks the rule that a confirmed jump begins a timeline.
	NoNewTimeline Bug = "no-new-timeline"
	// TimelineSpansJump breaks that rule for a jump while the meta servers were down.
	TimelineSpansJump Bug = "timeline-spans-jump"
	// RestartBeginsTimeline breaks the rule that a timeline outlasts a restart of the meta servers.
	RestartBeginsTimeline Bug = "restart-begins-timeline"
	// ConfirmEstimate breaks the rule that an estimate from a minority is only provisional.
	ConfirmEstimate Bug = "confirm-estimate"
	// IgnoreCarriedTime breaks the rule that a restarted leader takes the time that others carried.
	IgnoreCarriedTime Bug = "ignore-carried-time"
	// ConfirmUnsupported breaks the rule that a wall clock must support such a time.
	ConfirmUnsupported Bug = "confirm-unsupported"
)

// Bugs lists them.
var Bugs = []Bug{
	TrustLocalClock, FollowEstimate, IgnoreDelay, ConfirmLateAnswer, NeverDispute, DisputeForever,
	ForgetTimeline, LeaderTrustsOwnClock, MajorityOfHeard, VotePerServer, KeepOldVotes, MajorityWithoutAgreement,
	NoNewTimeline, TimelineSpansJump, RestartBeginsTimeline, ConfirmEstimate, IgnoreCarriedTime,
	ConfirmUnsupported,
}
