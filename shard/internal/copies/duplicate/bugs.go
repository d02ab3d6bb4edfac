package duplicate

// Bug names a bug that can be planted in duplications, to prove that the simulator in package
// dupsim finds it. Bugs exist only in builds with the tag pacbugs.
type Bug uint8

// The bugs. Each one breaks the rule that its comment states.
const (
	NoBug                Bug = iota
	GoOnFromCommitted        // a new primary resumes from the confirmed decree, not from its committed one
	ConfirmUnanswered        // only answered requests count as confirmed
	SkipGap                  // a gap in the log triggers a full copy
	LogFromCopyEnd           // after a copy, the log is sent from where the copy began
	ForgetWaiting            // no decree counts as delivered everywhere until all duplications have started
	CopyWithoutDeletions     // a copy includes tombstones
	CopyFromNow              // a copy includes every record that the receiver may lack
	GiveUp                   // failed rounds are retried
	IgnoreWatermark          // a receiver refuses writes if its watermark is older than the sender expects
	ForgetReceipt            // a new primary expects the watermarks of its predecessor
	KeepStream               // watermarks that were found behind stay behind while everything is sent again

	// Bugs of the receiver, as package dupsim models it.
	PlainDeletes    // a deletion leaves a tombstone
	ClockStands     // local writes get later timestamps than duplicated ones
	LastComesWins   // an incoming write that is older than the stored record is dropped
	NewestOfBefore  // a new primary does not know the timestamp of the newest record
	LoserAtOnce     // a write that loses to one in flight is answered when that one commits
	IgnoreConflicts // a receiver defends Redis keys against weak tombstones, and lists conflicts

	NumBugs
)

var bugNames = [NumBugs]string{
	"none",
	"go-on-from-committed",
	"confirm-unanswered",
	"skip-gap",
	"log-from-copy-end",
	"forget-waiting",
	"copy-without-deletions",
	"copy-from-now",
	"give-up",
	"ignore-watermark",
	"forget-receipt",
	"keep-stream",
	"plain-deletes",
	"clock-stands",
	"last-comes-wins",
	"newest-of-before",
	"loser-at-once",
	"ignore-conflicts",
}

// String is the bug's name on command lines.
func (b Bug) String() string {
	if b < NumBugs {
		return bugNames[b]
	}
	return "unknown"
}
