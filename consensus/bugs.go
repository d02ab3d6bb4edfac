package consensus

import "pegasus/netcore/plantedbug"

// Bug names a mistake that can be built into the protocol on purpose, to prove that the simulator would find it. They exist in
// builds with the tag pacbugs only; in all others every question "bug(x)" is the constant no.
type Bug uint8

// The bugs. Each one breaks the rule that its comment states.
const (
	NoBug                 Bug = iota
	AckBeforeSync             // a secondary acknowledges only what is durable
	AckBeforeBallot           // nothing is acknowledged under a ballot that a restart would forget
	BallotInMemory            // a ballot that a message brought becomes durable
	CommitWithoutOne          // a commit needs every secondary
	CommitBeforeOwnSync       // a commit needs the primary's own log
	CommitBeyondLog           // nothing is applied that is not in the own log
	SyncOfReplaced            // the sync of a record says nothing of the one that replaced it
	SendOnce                  // what is not acknowledged is sent again
	PointUntold               // members hear of a commit point that no prepare carried
	AppliedNeverFalls         // a member that restarted is told again what is committed
	WriteWithTooFew           // a group that is too small takes no writes
	ServeAfterLease           // reads need a valid lease
	OneLeaseEnough            // every member's lease is needed, not one of them
	LeaseIsEnough             // a lease is not enough, the member must have confirmed the primary in its term
	LearnerWithoutLease       // the lease of a learner counts from when its promotion is asked for
	DroppedWithoutLease       // the lease of a member counts until meta has removed it
	ReadBeforeFound           // a new primary answers reads when all it found is committed
	ReadThoughOutdated        // who has heard of a higher ballot answers no reads
	CacheOverStep             // what was found out about reads holds until the next step
	LeaseFromReceipt          // a lease is counted from when its beacon was sent
	LeaseOfEarlierLife        // a lease is granted to a process and not to the next one
	TrustClocks               // what was granted ends on the slowest clock
	DeadHoldNothing           // the leases of a dead node count until they end
	NoTermBump                // a lapse of a lease opens a new term
	GranterForgets            // a granter that started anew opens a new term
	AccuseAtStart             // a node accuses nobody for one grace
	BlameOthers               // the time in which a process stood still speaks against nobody
	AccuseEarly               // a secondary asks for the place of its primary when all its leases have ended
	PongThoughAsked           // who asked to replace a primary does not confirm it
	ForgetPromise             // who becomes primary without having asked waits for whom it had confirmed
	IgnorePromises            // a primary does nothing while a former one may still read
	ReleaseAtOnce             // a former primary is no danger when it knows a higher ballot
	LateConfigure             // a replica that begins empty ignores the configurations of the one before it
	PromiseCloses             // a replica that is closed and opened by one process goes on to wait for whom it had confirmed
	PromiseForEver            // a former primary is no danger when its leases have ended
	NoHoldAfterRestart        // after a restart a new primary waits until leases that are forgotten have ended
	NoBallotCheck             // a secondary refuses lower ballots
	AnswerOfOldBallot         // a primary takes answers to its own ballot only
	IgnoreRefusal             // a primary that hears of a higher ballot asks for the configuration
	MuteWhenReplaced          // a former primary tells its successor that it knows
	BallotFalls               // an older configuration is ignored
	SkipReprepare             // a new primary prepares its window again before it takes it for committed
	ReuseDecree               // a restarted primary takes a new ballot before it acts
	DropTail                  // what was prepared under a lower ballot is kept
	VerifiedForEver           // a tail of a lower ballot is the new primary's only when that has confirmed it
	LogAgain                  // a prepare of the same mutation leaves what follows it
	KeepConflictTail          // a prepare of another mutation replaces everything behind it
	SkipNack                  // a secondary takes prepares in order without holes
	CountLearnerLate          // a learner's acknowledgement counts from when its promotion is asked for
	RemoveBeforeAnswer        // a member counts until meta has removed it
	ForgetAsked               // a learner whose promotion was asked for counts until the register says otherwise
	ChangeOfMind              // what was asked for and is not wanted any more may still be granted
	AskOnce                   // an ask without an answer is repeated
	HandOverServes            // a primary that was replaced stops to serve
	WriteInHandOver           // a primary that hands over takes no writes
	ReadInHandOver            // a primary that hands over answers no reads
	GiveUpHandOver            // a hand-over that was asked for cannot be given up
	ServeWhenRefused          // after a refused hand-over the ballot has to move
	LearnWithHole             // a learner takes what follows what it has
	LearnerTrustsPoint        // a learner trusts only what it was sent
	MemberByHearsay           // so does a secondary of which only a primary has said that it is one
	QuestionProves            // a learner has proved nothing by its question
	InviteAgain               // a learner that lost its replica begins anew under a new ballot
	PromoteBehind             // a learner is promoted when it has everything committed
	FollowWhileInstalling     // while a checkpoint is installed nothing is followed
	CheckpointKeepsTail       // a checkpoint replaces the tail too
	InstallAgain              // a checkpoint takes back nothing that a learner has acknowledged
	PromoteInHold             // a primary that waits for a former one promotes nobody
	ConfirmUnwritten          // a replica without a ballot on disk confirms no primary
	AcksForgotten             // a replica that failed may be counted on for what it acknowledged before a restart

	// Of availability. These lose nothing; they stall writes, reads or a rebuild.
	KeepDeadMember      // a secondary that is lost is removed
	KeepSlowMember      // a secondary that is much slower than the others is removed
	RemoveForPastDelay  // it is removed only while a write waits for it
	DropNeededMember    // a slow secondary stays when the group could not write without it
	IsolatedActs        // a member that is cut off leaves the register to the others
	EndlessHandOver     // a hand-over that cannot complete is given up
	LearnerBlocksWrites // commits wait for a learner for a short time only
	KeepDeadLearner     // a learner that is lost is given up
	EndlessCheckpoints  // a learner that cannot install checkpoints is given up
	CheckpointOnce      // a checkpoint that could not be made is tried again
	LearnersUnreported  // meta is told when a learner is given up
	KeepLearnerPin      // the log is released when a learner is given up

	// Of probation.
	PromoteStandby            // a standby is not promoted, and no commit waits for it
	WithholdNeededStandby     // unless the group has too few members to write
	KeepReplacedStandby       // it is given up when the group is complete
	LearnerWaitsForHungMember // a member that keeps a new primary from feeding a learner is removed

	// Of package driver.
	BeginAnewAtOnce // a replica that failed makes room for an empty one under a ballot in which it has acknowledged nothing
	HeedAnybody     // the ballot of an invitation says nothing of what one that could not be opened has acknowledged
	ReleaseCounted  // one that failed is given up when its group has gone on without it, and nobody counts on it
	DiscardCounted  // one that meta does not need is thrown away when nobody counts on it
	CloseWithoutLog // a replica that needs its log to be opened does not close before it has it
	DeafWhileMoving // what the log says while a replica moves is told when it is back
	ReplaceInUse    // a store is replaced when nobody uses it

	// Of the steps of package driver.
	ForgetNothing // the log forgets a replica before a checkpoint takes the place of its store
	ForgetFirst   // it forgets a replica that closes when all of that is in the store or beside it
	ForgetUnsaved // it forgets one that failed when its records are in another place
	MakeAtOnce    // a new store is made when the log has durably forgotten the one before it
	RegainTwice   // it forgets a replica whose disk is back if all that it has lies beside the store
	DropKeptFirst // what was kept beside a store stays until the log has it durably

	// Each of these leaves one step out of one task of package driver.
	LoadSkipsOpenStore
	MakeSkipsOpenStore
	RecoverSkipsOpenStore
	RegainSkipsOpenStore
	TakeBackSkipsAppend
	TakeBackSkipsSync
	TakeBackSkipsDropKept
	SetAsideSkipsPutAway
	SetAsideSkipsForget
	SalvageSkipsSaveLog
	SalvageSkipsForget
	MoveSkipsPlaceCopy
	InstallSkipsSync
	InstallSkipsSwapStore
	CloseSkipsSync
	CloseSkipsShutStore
	CloseSkipsForget

	// Each of these leaves out one duty of driver.Host.
	SkipStep        // the replica is given the configuration
	SkipWriteRecord // a ballot is written before it counts as durable
	SkipPrepare     // open scanners are closed before a task takes the store
	SkipDo          // the next step of a task is started
	SkipServe       // a replica is put back into service after a task
	SkipFailed      // a replica that failed in a task is reported
	SkipGone        // a replica that has closed is forgotten

	// Of drivers and of meta, as package walk models them.
	ForgetBallot     // the highest durable ballot is restored
	ApplyTail        // the replayed log is applied up to the commit point found there, and not beyond
	MembersUnsaid    // the replica is told how many members the table wants
	EncodeLate       // a message is encoded before the next step
	ConfigureFirst   // a new ballot is durable before the configuration counts
	BallotSavedEarly // a ballot is reported durable when it is
	SyncSavedEarly   // a record is reported durable when it is
	KeepNoTail       // what is not decided is kept when a replica closes
	KeepReplaced     // a record that replaces another one replaces everything behind it
	ReadUnsettled    // who reads the store finds all that is committed
	FinalTimeout     // after a time-out an operation may have an effect
	JudgeReadFirst   // the right to read is judged when the read has finished
	OldClock         // the right to read is judged by a fresh reading of the clock
	ClockSleeps      // the clock goes on while the machine sleeps
	SpareTicks       // a calm replica is ticked when the leases stand otherwise
	NeverAbsent      // who is asked about a partition that it does not hold says so
	BlindRegister    // the register changes only for who knows its ballot

	// Of disks that were rolled back.
	ServeUncompared        // a restarted replica compares its log with its members' before it leads
	CompareCommittedOnly   // the comparison includes what is not known to be committed
	WriteWhileComparing    // it takes no writes meanwhile
	TrustAtFirstPing       // a secondary is trusted when it has all that its primary had prepared
	ReuseForgottenBallot   // a restarted primary takes a new ballot also when its disk has an older one
	TrustRolledBackTail    // a secondary that lacks committed decrees does not apply its tail
	StayRolledBack         // it has itself removed at once
	ResumeBeforeLogged     // it serves when all that it has is in its own log
	ResumeUnrecorded       // a primary that resumes records where
	ResumeBeforeDurable    // that record is durable before it serves
	ResumeBeforeMembers    // also on the disks of its members
	LineageUntold          // its members get the record
	LearnBeforeLineage     // a learner has it on disk before it learns
	LearnUninvited         // a restored learner that has lost its invitation needs another
	InvitedWhileInstalling // a checkpoint that is being installed may hold lost writes too
	ApplyBeforeLineage     // nothing is applied under a ballot before that is stored
	InstallBeforeLineage   // nor is a checkpoint installed
	FollowedIsBallot       // a ballot that a replica only heard of says nothing about its history
	LearnOverFork          // a replica with writes that its group lost is quarantined and does not learn
	DiscardFork            // nor is it discarded
	QuarantineSkipsSaveLog // its log is saved beside its store,
	QuarantineSkipsPutAway // its directory is moved aside,
	QuarantineSkipsForget  // and the log forgets it
	LearnOverUndecided     // uncommitted mutations beyond a resumption are saved before a replica learns
	LearnWhileSaving       // it waits until they are durable
	LearnAfterFailedSave   // also after a failed attempt
	ServeWhileSaving       // a deposed primary stops serving meanwhile
	DiscardUndecided       // they are saved before it is discarded

	// Of history checksums.
	TrustWithoutBallot        // a replica from a disk is unchecked even if it has no ballot
	ChecksumBeforeFinalize    // no checksum is sent before the cluster version allows it
	FollowOtherHistory        // a replica follows no primary whose history differs from its own
	CountOtherHistory         // a primary counts no member whose history differs from its own
	ApplyUncompared           // a commit point covers only the part of a tail that has been compared
	KeepLongerBranch          // a member that has committed more than its primary holds is quarantined
	OverwriteShorterBranch    // so is one that was restored to an abandoned branch and is far behind
	ResumeByPosition          // a resumption also reveals lost writes below its decree
	LongestHistoryWins        // of two histories the one with the later ballot leads
	OutrankTrusted            // a member that is known to be current leads instead of a primary that differs
	CheckpointWithoutChecksum // a checkpoint brings its checksum
	ReplayOtherHistory        // a log is replayed only onto the store that it continues

	// Of splits, see package split.
	MarkEarly       // the mark is put when no write is on its way
	WriteBehindMark // writes wait while the child is made
	MakeElsewhere   // a member makes the child of exactly what is committed up to the mark
	ClearLate       // what was ordered before a child was made does not touch it
	RegisterEarly   // the register is asked when every member has its replica of the child
	ServeBoth       // the parent serves no keys of a child that it has asked for
	GiveUpChild     // a refused child may still be granted until the ballot has moved
	OldChild        // the register takes in no child of an older ballot

	// Of package driver, in whole clusters.
	ForgetRecall // what the register says of a replica that closes counts when it has closed

	// Of a register that was rolled back.
	TrustAcrossGap // a primary whose ballot has skipped others records a resumption

	// Of disks that stall or are corrupt.
	StallKeepsLeases // a node whose disk alone is stalled ends its leases
	StallEndless     // it takes them up again when the disk responds
	StallUntold      // lease messages say how slow the sender's disk is
	StallAccuses     // a node with a slow disk accuses nobody
	CopyUnverified   // a store is verified before it is copied

	// Of read leases.
	ReadAfterReadLease     // a secondary answers reads only during its read lease
	ReadLeaseFromReceipt   // a read lease counts from the request
	ReadLeaseTrustsClocks  // the primary allows for a slower clock of the holder
	ReadLeaseOfOtherID     // a grant counts only for the ID that was not released
	ReadLeaseAcrossBallots // a read lease ends with its ballot
	ReadLeaseWhileBehind   // its holder has had all that the primary had prepared
	GrantWithoutLease      // a read lease ends before the primary's own leases
	GrantUnannounced       // every member expects read leases before the first grant
	GrantWhileAsking       // no read lease is granted while a change may happen
	AskDuringReadLease     // a change is asked for when all read leases have ended
	ReleaseAnyReadLease    // a release ends only the lease with its ID
	ForgetOwnReadLeases    // a primary's read leases outlive a change that meta made
	ReleaseEndsReadLeases  // a successor waits for its predecessor's read leases
	SplitDuringReadLease   // a split is marked when all read leases have ended

	NumBugs
)

var bugNames = [NumBugs]string{
	"none",
	"ack-before-sync",
	"ack-before-ballot",
	"ballot-in-memory",
	"commit-without-one",
	"commit-before-own-sync",
	"commit-beyond-log",
	"sync-of-replaced",
	"send-once",
	"point-untold",
	"applied-never-falls",
	"write-with-too-few",
	"serve-after-lease",
	"one-lease-enough",
	"lease-is-enough",
	"learner-without-lease",
	"dropped-without-lease",
	"read-before-found",
	"read-though-outdated",
	"cache-over-step",
	"lease-from-receipt",
	"lease-of-earlier-life",
	"trust-clocks",
	"dead-hold-nothing",
	"no-term-bump",
	"granter-forgets",
	"accuse-at-start",
	"blame-others",
	"accuse-early",
	"pong-though-asked",
	"forget-promise",
	"ignore-promises",
	"release-at-once",
	"late-configure",
	"promise-closes",
	"promise-for-ever",
	"no-hold-after-restart",
	"no-ballot-check",
	"answer-of-old-ballot",
	"ignore-refusal",
	"mute-when-replaced",
	"ballot-falls",
	"skip-reprepare",
	"reuse-decree",
	"drop-tail",
	"verified-for-ever",
	"log-again",
	"keep-conflict-tail",
	"skip-nack",
	"count-learner-late",
	"remove-before-answer",
	"forget-asked",
	"change-of-mind",
	"ask-once",
	"hand-over-serves",
	"write-in-hand-over",
	"read-in-hand-over",
	"give-up-hand-over",
	"serve-when-refused",
	"learn-with-hole",
	"learner-trusts-point",
	"member-by-hearsay",
	"question-proves",
	"invite-again",
	"promote-behind",
	"follow-while-installing",
	"checkpoint-keeps-tail",
	"install-again",
	"promote-in-hold",
	"confirm-unwritten",
	"acks-forgotten",
	"keep-dead-member",
	"keep-slow-member",
	"remove-for-past-delay",
	"drop-needed-member",
	"isolated-acts",
	"endless-hand-over",
	"learner-blocks-writes",
	"keep-dead-learner",
	"endless-checkpoints",
	"checkpoint-once",
	"learners-unreported",
	"keep-learner-pin",
	"promote-standby",
	"withhold-needed-standby",
	"keep-replaced-standby",
	"learner-waits-for-hung-member",
	"begin-anew-at-once",
	"heed-anybody",
	"release-counted",
	"discard-counted",
	"close-without-log",
	"deaf-while-moving",
	"replace-in-use",
	"forget-nothing",
	"forget-first",
	"forget-unsaved",
	"make-at-once",
	"regain-twice",
	"drop-kept-first",
	"load-skips-open-store",
	"make-skips-open-store",
	"recover-skips-open-store",
	"regain-skips-open-store",
	"take-back-skips-append",
	"take-back-skips-sync",
	"take-back-skips-drop-kept",
	"set-aside-skips-put-away",
	"set-aside-skips-forget",
	"salvage-skips-save-log",
	"salvage-skips-forget",
	"move-skips-place-copy",
	"install-skips-sync",
	"install-skips-swap-store",
	"close-skips-sync",
	"close-skips-shut-store",
	"close-skips-forget",
	"skip-step",
	"skip-write-record",
	"skip-prepare",
	"skip-do",
	"skip-serve",
	"skip-failed",
	"skip-gone",
	"forget-ballot",
	"apply-tail",
	"members-unsaid",
	"encode-late",
	"configure-first",
	"ballot-saved-early",
	"sync-saved-early",
	"keep-no-tail",
	"keep-replaced",
	"read-unsettled",
	"final-timeout",
	"judge-read-first",
	"old-clock",
	"clock-sleeps",
	"spare-ticks",
	"never-absent",
	"blind-register",
	"serve-uncompared",
	"compare-committed-only",
	"write-while-comparing",
	"trust-at-first-ping",
	"reuse-forgotten-ballot",
	"trust-rolled-back-tail",
	"stay-rolled-back",
	"resume-before-logged",
	"resume-unrecorded",
	"resume-before-durable",
	"resume-before-members",
	"lineage-untold",
	"learn-before-lineage",
	"learn-uninvited",
	"invited-while-installing",
	"apply-before-lineage",
	"install-before-lineage",
	"followed-is-ballot",
	"learn-over-fork",
	"discard-fork",
	"quarantine-skips-save-log",
	"quarantine-skips-put-away",
	"quarantine-skips-forget",
	"learn-over-undecided",
	"learn-while-saving",
	"learn-after-failed-save",
	"serve-while-saving",
	"discard-undecided",
	"trust-without-ballot",
	"checksum-before-finalize",
	"follow-other-history",
	"count-other-history",
	"apply-uncompared",
	"keep-longer-branch",
	"overwrite-shorter-branch",
	"resume-by-position",
	"longest-history-wins",
	"outrank-trusted",
	"checkpoint-without-checksum",
	"replay-other-history",
	"mark-early",
	"write-behind-mark",
	"make-elsewhere",
	"clear-late",
	"register-early",
	"serve-both",
	"give-up-child",
	"old-child",
	"forget-recall",
	"trust-across-gap",
	"stall-keeps-leases",
	"stall-endless",
	"stall-untold",
	"stall-accuses",
	"copy-unverified",
	"read-after-read-lease",
	"read-lease-from-receipt",
	"read-lease-trusts-clocks",
	"read-lease-of-other-id",
	"read-lease-across-ballots",
	"read-lease-while-behind",
	"grant-without-lease",
	"grant-unannounced",
	"grant-while-asking",
	"ask-during-read-lease",
	"release-any-read-lease",
	"forget-own-read-leases",
	"release-ends-read-leases",
	"split-during-read-lease",
}

// String is the bug's name on command lines.
func (b Bug) String() string {
	if b < NumBugs {
		return bugNames[b]
	}
	return "unknown"
}

// bug tests the constant first, so that it costs its callers none of their inlining budget.
func bug(b Bug) bool {
	if !plantedbug.Enabled {
		return false
	}
	return plantedbug.Is(b)
}
