package consensus

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"regexp"
	"strings"
	"testing"
)

// rule identifies a sentence of the package comment by its first words, and lists the bugs that
// break it. TestPlantedBugs of package sim plants each of them and must find it. A sentence that no
// bug can break has a reason instead.
type rule struct {
	begins string
	bugs   []Bug
	why    string
}

const (
	explains = "it explains, or says what a word means"
	compiles = "the compiler or the import arrows see to it"
)

var rules = []rule{
	{"Package consensus is PacificA", nil, explains},
	{"It reads no clock", nil, compiles},
	{"It imports proto, invariant and plantedbug only", nil, compiles},
	{"A group is one primary", nil, explains},
	{"Who they are is written in meta's register", []Bug{BlindRegister}, ""},
	{"Data never passes through meta", nil, explains},
	{"The primary numbers mutations", []Bug{SendOnce, SkipNack}, ""},
	{"A mutation is committed once", []Bug{CommitWithoutOne, CommitBeforeOwnSync, AckBeforeSync, SyncOfReplaced, WriteWithTooFew}, ""},
	{"The commit point rides on later prepares", []Bug{PointUntold, AppliedNeverFalls}, ""},
	{"So committed(secondary) is a prefix", []Bug{SkipReprepare, CommitBeyondLog, PromoteBehind}, ""},
	{"A member never acts under a lower ballot", []Bug{
		NoBallotCheck, AnswerOfOldBallot, ReadThoughOutdated, IgnoreRefusal, HandOverServes, AckBeforeBallot, BallotInMemory, QuestionProves,
	}, ""},
	{"What it had prepared under lower ballots", []Bug{DropTail, VerifiedForEver, LogAgain, KeepConflictTail, LearnerTrustsPoint}, ""},
	{"To drop more would be wrong", []Bug{DropTail}, ""},
	{"That a commit point covers such a mutation", []Bug{MemberByHearsay}, ""},
	{"Reads are answered by the primary", []Bug{HandOverServes}, ""},
	{"It has to know that nobody took its place", []Bug{
		ServeAfterLease, OneLeaseEnough, LeaseIsEnough, NoTermBump, GranterForgets, ReadBeforeFound, CacheOverStep, LeaseFromReceipt, LeaseOfEarlierLife,
	}, ""},
	{"A secondary takes the place of its primary", []Bug{AccuseEarly, PongThoughAsked, DeadHoldNothing, TrustClocks}, ""},
	{"A secondary that becomes primary without having asked", []Bug{ForgetPromise, IgnorePromises, ReleaseAtOnce, PromiseForEver, MuteWhenReplaced}, ""},
	{"This outlives a replica that is closed", []Bug{PromiseCloses, LateConfigure}, ""},
	{"While a change of the configuration is asked for", []Bug{
		CountLearnerLate, RemoveBeforeAnswer, ForgetAsked, ChangeOfMind, LearnerWithoutLease, DroppedWithoutLease, GiveUpHandOver, ServeWhenRefused,
	}, ""},
	{"After a restart nothing that was in memory counts", []Bug{ReuseDecree, NoHoldAfterRestart, GranterForgets, AccuseAtStart}, ""},
	{"A replica without a ballot on disk", []Bug{ConfirmUnwritten}, ""},
	{"Who is to become a member learns first", []Bug{PromoteBehind}, ""},
	{"What a learner has acknowledged may be why", []Bug{InstallAgain, InviteAgain, AcksForgotten}, ""},
	{"A primary that waits for a former one promotes nobody", []Bug{PromoteInHold}, ""},
	{"A secondary's log has every committed write", nil, explains},
	{"The lease counts from its request", []Bug{
		ReadLeaseFromReceipt, ReadLeaseTrustsClocks, ReadLeaseOfOtherID, ReadLeaseAcrossBallots, ReleaseAnyReadLease,
	}, ""},
	{"It is accepted only by a secondary", []Bug{ReadLeaseWhileBehind}, ""},
	{"Package localread has the rules", nil, explains},
	{"The primary grants a read lease only if", []Bug{GrantWithoutLease, GrantUnannounced}, ""},
	{"It asks for no change", []Bug{AskDuringReadLease, SplitDuringReadLease, GrantWhileAsking}, ""},
	{"It revokes them", nil, "it only shortens the wait, which readlease_test.go measures"},
	{"A change that the primary has not asked for", []Bug{ForgetOwnReadLeases}, ""},
	{"A successor that waits for the end", []Bug{GrantWithoutLease}, ""},
	{"One that learns from a message", []Bug{ReleaseEndsReadLeases}, ""},
	{"Answer a read at a secondary", []Bug{ReadAfterReadLease}, ""},
	{"A learner stays invited", nil, "testdata/group/55_learner_before_its_lease plays it"},

	{"A disk that was restored from a snapshot", []Bug{ServeUncompared, TrustWithoutBallot}, ""},
	{"As a secondary it is trusted", []Bug{TrustAtFirstPing}, ""},
	{"If the commit point is beyond its log", []Bug{TrustRolledBackTail, StayRolledBack}, ""},
	{"As a primary it takes a new ballot", []Bug{ReuseForgottenBallot}, ""},
	{"It then serves nothing", []Bug{WriteWhileComparing, CompareCommittedOnly}, ""},
	{"Its own log must be durable", []Bug{ResumeBeforeLogged}, ""},
	{"Until a member has answered", nil, "testdata/group/57_rolled_back_primary_keeps_its_member plays it"},
	{"A member that does not answer", nil, explains},
	{"So the primary and its members durably record", []Bug{ResumeUnrecorded, ResumeBeforeDurable, ResumeBeforeMembers}, ""},
	{"Learners store", []Bug{LineageUntold, LearnBeforeLineage, LearnUninvited, InvitedWhileInstalling, ApplyBeforeLineage, InstallBeforeLineage, FollowedIsBallot}, ""},
	{"A replica that left before a resumption", span(LearnOverFork, QuarantineSkipsForget), ""},
	{"Its uncommitted mutations beyond", span(LearnOverUndecided, DiscardUndecided), ""},

	{"Once the cluster version allows it", []Bug{ChecksumBeforeFinalize}, ""},
	{"The store keeps that of its decree", []Bug{CheckpointWithoutChecksum}, ""},
	{"A log that does not continue", []Bug{ReplayOtherHistory}, ""},
	{"A follower compares every prepare", []Bug{FollowOtherHistory}, ""},
	{"It applies its tail only", []Bug{ApplyUncompared}, ""},
	{"If its committed history differs", []Bug{KeepLongerBranch, OverwriteShorterBranch}, ""},
	{"The primary in turn counts", []Bug{CountOtherHistory}, ""},
	{"So members with different histories", nil, explains},
	{"Of the members that a restarted primary hears", []Bug{LongestHistoryWins}, ""},
	{"A trusted member that differs", []Bug{OutrankTrusted}, ""},
	{"Resumptions still decide", []Bug{ResumeByPosition}, ""},
	{"Beside an intact member", nil, explains},
	{"If a deposed primary still runs", nil, explains},
	{"And a write that was committed", nil, explains},

	{"Meta state from a snapshot", nil, explains},
	{"Where meta cannot rule that out", nil, "package core of metasvc has the rule and its bugs"},
	{"A primary under such a ballot", []Bug{TrustAcrossGap}, ""},
	{"A configuration that gives a known ballot", nil, "testdata/alone/two_primaries.txt plays it"},

	{"A write needs every member", []Bug{KeepDeadMember, KeepSlowMember, DropNeededMember}, ""},
	{"A past delay is no reason", []Bug{RemoveForPastDelay}, ""},
	{"A member that reaches too few others", []Bug{IsolatedActs}, ""},
	{"A hand-over that cannot complete", []Bug{EndlessHandOver}, ""},
	{"Commits wait for a learner", []Bug{LearnerBlocksWrites}, ""},
	{"A learner that is lost", []Bug{KeepDeadLearner, EndlessCheckpoints, LearnersUnreported, KeepLearnerPin}, ""},
	{"A checkpoint that could not be made", []Bug{CheckpointOnce}, ""},
	{"A learner that meta has proposed as a standby", []Bug{PromoteStandby, WithholdNeededStandby}, ""},
	{"It is given up when another node", []Bug{KeepReplacedStandby}, ""},
	{"Meta itself may exchange", []Bug{IgnorePromises}, ""},
	{"A deposed primary keeps telling", nil, "deposed_test.go and a fixed scenario seed test it"},
	{"A member that keeps a new primary", []Bug{LearnerWaitsForHungMember}, ""},

	{"The primary of a partition that is split marks a decree", []Bug{MarkEarly}, ""},
	{"Until every member has made its replica of the child", []Bug{WriteBehindMark, MakeElsewhere, ClearLate}, ""},
	{"Only then the register is asked", []Bug{RegisterEarly, OldChild}, ""},
	{"From that ask on the parent serves no keys", []Bug{ServeBoth, GiveUpChild}, ""},
	{"See package split", nil, explains},

	{"Package driver decides what becomes", []Bug{ReplaceInUse}, ""},
	{"The log forgets a replica that closes", []Bug{ForgetFirst, ForgetUnsaved, KeepNoTail}, ""},
	{"A new replica is made", []Bug{MakeAtOnce}, ""},
	{"What was beside a store stays", []Bug{DropKeptFirst, RegainTwice}, ""},
	{"A replica that cannot be opened without its log", []Bug{CloseWithoutLog}, ""},
	{"What the log says while a replica moves", []Bug{DeafWhileMoving, ForgetRecall}, ""},
	{"Every step of a task", span(LoadSkipsOpenStore, SkipGone), ""},
	{"Create a Replica when the store is open", []Bug{ApplyTail}, ""},
	{"Restored.Ballot is the highest ballot", []Bug{ForgetBallot}, ""},
	{"Then Attach it", []Bug{MembersUnsaid}, ""},
	{"Give every Event the time", []Bug{ClockSleeps}, ""},
	{"A tick is due every", []Bug{SpareTicks}, ""},
	{"Before EventConfigure with a new ballot", []Bug{ConfigureFirst, BallotSavedEarly}, ""},
	{"Append: write the mutation", []Bug{SyncSavedEarly}, ""},
	{"A mutation whose decree was appended before", []Bug{KeepReplaced}, ""},
	{"Report EventLogSynced", []Bug{SyncSavedEarly}, ""},
	{"Commit: answer the tokens", nil, explains},
	{"That may come later", []Bug{ReadUnsettled}, ""},
	{"Rejects: answer the tokens", nil, explains},
	{"With ErrTimeout the operation may", []Bug{FinalTimeout}, ""},
	{"Sends: encode the message", []Bug{EncodeLate}, ""},
	{"Messages may be lost", []Bug{SendOnce, SkipNack, AnswerOfOldBallot}, ""},
	{"Asks: send to meta", nil, explains},
	{"What meta said to an earlier process", nil, explains},
	{"Whatever it answers with a configuration", []Bug{BallotFalls}, ""},
	{"The replica repeats what is not answered", []Bug{AskOnce}, ""},
	{"ReadLog, SendCheckpoint", nil, explains},
	{"While Install is under way", []Bug{FollowWhileInstalling}, ""},
	{"A learner acknowledges what it has got", []Bug{ForgetNothing}, ""},
	{"Answer a read only if MayRead says so", []Bug{JudgeReadFirst, OldClock}, ""},
	{"Answer messages for partitions that are not held", []Bug{NeverAbsent}, ""},
	{"A ReplLearnInvite for one that is unknown", []Bug{InviteAgain}, ""},
	{"One that failed makes room", []Bug{AcksForgotten, BeginAnewAtOnce, HeedAnybody, ReleaseCounted, DiscardCounted}, ""},
	{"Say Leases.Died when", []Bug{DeadHoldNothing}, ""},
	{"When the process stood still", []Bug{BlameOthers}, ""},

	{"Put the delay of the disks", []Bug{StallUntold, StallKeepsLeases, StallEndless}, ""},
	{"Call Leases.Pause then", []Bug{StallAccuses}, ""},
	{"Make no checkpoint", []Bug{CopyUnverified}, ""},

	{"They are asserted after every Step", []Bug{CommitBeyondLog, CommitWithoutOne, LearnWithHole, CheckpointKeepsTail, BallotFalls}, ""},
	{"A new primary may have committed less", []Bug{ReadBeforeFound}, ""},
}

// span lists the bugs from first to last.
func span(first, last Bug) (bugs []Bug) {
	for b := first; b <= last; b++ {
		bugs = append(bugs, b)
	}
	return bugs
}

// elsewhere are rules that a comment states beside the code that keeps them.
var elsewhere = []struct {
	file, says string
	bugs       []Bug
}{
	{"reconfigure.go", "is a planned change of the primary: stop, let everything in flight commit, ask", []Bug{WriteInHandOver, ReadInHandOver}},
}

// TestEveryRuleHasItsBug: a sentence that is new in the package comment needs an entry, and so does
// a bug.
func TestEveryRuleHasItsBug(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "doc.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	used := map[Bug]bool{}
	stated := sentences(file.Doc)
	for _, r := range rules {
		found := 0
		for i, s := range stated {
			if strings.HasPrefix(s, r.begins) {
				stated[i] = ""
				found++
			}
		}
		if found != 1 {
			t.Errorf("%d sentences begin with %q", found, r.begins)
		}
		if (len(r.bugs) == 0) == (r.why == "") {
			t.Errorf("%q needs bugs that break it, or a reason why none can", r.begins)
		}
		for _, b := range r.bugs {
			used[b] = true
		}
	}
	for _, s := range stated {
		if s != "" {
			t.Errorf("no bug is planted that breaks the rule %q", s)
		}
	}
	for _, r := range elsewhere {
		text, err := os.ReadFile(r.file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(flat(strings.ReplaceAll(string(text), "//", " ")), r.says) {
			t.Errorf("%s does not say %q", r.file, r.says)
		}
		for _, b := range r.bugs {
			used[b] = true
		}
	}
	for b := NoBug + 1; b < NumBugs; b++ {
		if !used[b] {
			t.Errorf("%v breaks no rule that is written down", b)
		}
		if b.String() == "" {
			t.Errorf("bug %d has no name", b)
		}
	}
}

func flat(s string) string { return strings.Join(strings.Fields(s), " ") }

var (
	headings    = regexp.MustCompile(`(?m)^#.*$|^ +\d+\. `)
	sentenceEnd = regexp.MustCompile(`[.:] [A-Z]`)
)

// sentences splits a comment. What a list says before a colon belongs to what follows.
func sentences(doc *ast.CommentGroup) (out []string) {
	text := headings.ReplaceAllString(doc.Text(), "\n")
	for _, paragraph := range strings.Split(text, "\n\n") {
		for rest := flat(paragraph); rest != ""; {
			end := len(rest)
			for _, at := range sentenceEnd.FindAllStringIndex(rest, -1) {
				if rest[at[0]] == '.' {
					end = at[0] + 1
					break
				}
			}
			out = append(out, rest[:end])
			rest = strings.TrimSpace(rest[end:])
		}
	}
	return out
}
