//go:build holdpoints

package holdpoint

import "os"

// Held reports whether the caller must leave out the step.
func (p Point) Held() bool {
	if _, err := os.Stat(p.HoldFile()); err != nil {
		return false
	}
	_ = os.WriteFile(p.ReachedFile(), nil, 0o644) // the next attempt writes it again
	return true
}
