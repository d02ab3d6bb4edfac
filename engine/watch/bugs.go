package watch

// Bug names a rule that builds with the tag pacbugs can break on purpose, to prove that the
// simulator would notice.
type Bug string

// CompareContents breaks the rule that WATCH detects a write, not a difference. A change that is
// undone again then goes unnoticed.
const CompareContents Bug = "watch-compares-contents"
