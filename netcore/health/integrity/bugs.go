package integrity

// Bug is a deliberate mistake that tests plant to prove that they would notice it. Bugs exist only
// in builds with the tag pacbugs.
type Bug uint8

// The bugs of the digest, the comparison, the repair and the scrub.
const (
	IgnoreValue  Bug = iota // the digest leaves out values
	IgnoreExpiry            // the digest leaves out expiry times
	IgnoreKey               // the digest leaves out keys

	CompareAnyDecree // snapshots of different decrees are compared
	IgnoreClocks     // a member that is ahead of the common time is compared
	TrustPrimary     // the primary wins against any number of members
	AcceptTie        // half of the members count as a majority
	ForgetTie        // a tie is not compared again when a missing member returns

	ReplaceLastCopy // a damaged member is quarantined although no member is intact
	TrustUnverified // a member is rebuilt from a primary whose files were not verified

	SkipLastFile   // a scrub ends one file early
	ResumeTooFar   // a resumed scrub skips the file at which it was interrupted
	ForgetProgress // a scrub starts over after a restart
	ForgetDamage   // a restart clears known damage
)
