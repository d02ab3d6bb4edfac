package duplicate

import (
	"fmt"
	"time"
)

// FutureAfter is how far a timestamp may be ahead of the cluster time before it counts as being in
// the future. It is twice the skew that a receiver accepts, which a partition's timestamps then
// follow.
const FutureAfter = 10 * time.Second

// inFuture reports whether a timestamp is in the future at now. Both are in microseconds.
func inFuture(timestamp, now int64) bool { return timestamp > now+FutureAfter.Microseconds() }

// futureError is the timestamp of a write that is not sent, because the receiver would refuse it.
type futureError int64

func (e futureError) Error() string {
	return fmt.Sprintf("writes wait until %s, because their timestamps are in the future: see the problem future_timestamps",
		time.UnixMicro(int64(e)).UTC().Format(time.RFC3339))
}
