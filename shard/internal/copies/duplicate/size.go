package duplicate

import "time"

// A round that times out is repeated from the start, so rounds shrink until the shared link to the
// other cluster carries one within roundTime. That is less than the request timeout, and far more
// than TCP slow start takes on a long link, which should not shrink rounds.
const (
	roundBytes = 8 << 20
	leastBytes = 64 << 10
	roundTime  = 3 * time.Second
)

// nextSize returns the byte limit of the next round from the duration of the last; took is 0 if it
// sent nothing.
func nextSize(size int, took time.Duration) int {
	if took == 0 {
		return size
	}
	fits := float64(size) * float64(roundTime) / float64(took)
	return int(max(leastBytes, min(fits, 2*float64(size), roundBytes)))
}
