//go:build !holdpoints

package holdpoint

// Held reports whether the caller must leave out the step.
func (Point) Held() bool { return false }
