package rocks_test

import (
	"testing"

	"pegasus/engine/rocks"
)

// holdableShared has a rate limiter for its hold points, with a limit that no test reaches.
func holdableShared(t *testing.T) *rocks.Shared {
	t.Helper()
	sh, err := rocks.NewShared(rocks.SharedOptions{IOBytesPerSecond: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sh.Close)
	return sh
}
