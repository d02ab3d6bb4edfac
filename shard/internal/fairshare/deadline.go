package fairshare

import "time"

// UnknownTimeout is assumed for a client that does not send its timeout.
const UnknownTimeout = 10 * time.Second

// MaxWait bounds the time that a read spends in one queue, whatever its timeout, so that the queues
// are empty soon after an overload.
const MaxWait = 4 * time.Second

// Deadline returns the time after which a request that arrived at a time is no longer started. A
// fifth of the timeout is left for the execution and the reply.
func Deadline(arrived int64, timeoutMS int32) int64 {
	timeout := UnknownTimeout
	if timeoutMS > 0 {
		timeout = time.Duration(timeoutMS) * time.Millisecond
	}
	return arrived + int64(timeout-timeout/5)
}
