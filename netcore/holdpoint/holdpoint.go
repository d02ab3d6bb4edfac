// Package holdpoint lets a test keep a server's background step from running, so that a fault or a
// check meets a known state. The points exist only with the build tag holdpoints.
//
// A hold is a file in the server's working directory, so it also applies after a restart. A held
// step is left out until the server tries it again; no event loop waits.
package holdpoint

// Tag is the build tag that enables the points.
const Tag = "holdpoints"

// Point names a step that its server repeats until it succeeds.
type Point string

const (
	// SplitPrepare precedes a member's work for a split. The parent still accepts writes.
	SplitPrepare Point = "split-prepare"
	// SplitRegister precedes the registration of a child that all members have created. Writes wait.
	SplitRegister Point = "split-register"
	// BackupUpload precedes the upload of a partition whose table has been cut.
	BackupUpload Point = "backup-upload"
)

// HoldFile names the file with which a test holds the point.
func (p Point) HoldFile() string { return string(p) + ".hold" }

// ReachedFile names the file that a server creates when it meets the hold.
func (p Point) ReachedFile() string { return string(p) + ".reached" }
