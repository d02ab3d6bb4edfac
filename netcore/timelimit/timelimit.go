// Package timelimit holds the fixed time limits of requests on a replica server. They are not
// configurable. Test harnesses lengthen them, so that no verdict depends on the machine's speed.
package timelimit

import (
	"fmt"
	"time"
)

// Limits are the times after which a replica server gives up a request.
type Limits struct {
	// Script bounds the scripts of a Redis command or transaction together.
	Script time.Duration
	// Queue bounds the time that a read spends in one queue, regardless of its timeout, so that the
	// queues are empty soon after an overload. It does not apply to writes, or in a lane to a read
	// or scan that has begun; those wait until their timeout.
	Queue time.Duration
	// Reply is the timeout of a request of the Redis port, including retries.
	Reply time.Duration
	// Failover replaces Reply for a request that may be waiting for a new primary, if the cluster
	// has write IDs. It covers the loss of the meta leader together with the primary.
	Failover time.Duration
	// Client is assumed as the timeout of a native client that sends none.
	Client time.Duration
	// Relay bounds the wait for the reply to a relayed request, also if its client sends no timeout.
	Relay time.Duration
	// ScanWait bounds the wait of a scan for a change of the group. It outlasts the removal of a
	// silent secondary with the default grace period.
	ScanWait time.Duration
}

// Default returns the limits of a production server.
func Default() Limits { return Lengthened(0) }

// Lengthened adds the same time to every default, which keeps their order.
func Lengthened(extra time.Duration) Limits {
	return Limits{
		Script:   3*time.Second + extra,
		Queue:    4*time.Second + extra,
		Reply:    5*time.Second + extra,
		Failover: 10*time.Second + extra,
		Client:   10*time.Second + extra,
		Relay:    30*time.Second + extra,
		ScanWait: 3*time.Second + extra,
	}
}

// Timeout returns the timeout of a request, given the milliseconds in its header.
func (l *Limits) Timeout(timeoutMS int32) time.Duration {
	if timeoutMS > 0 {
		return time.Duration(timeoutMS) * time.Millisecond
	}
	return l.Client
}

// EnvExtra names the variable with which tests lengthen the limits of a daemon, such as "1m".
const EnvExtra = "PEGASUS_TEST_EXTRA_TIME"

// maxExtra keeps every limit within the 32-bit milliseconds of a request's header.
const maxExtra = 24 * time.Hour

// Parse returns the limits for a value of EnvExtra, which may be empty.
func Parse(text string) (Limits, error) {
	if text == "" {
		return Default(), nil
	}
	extra, err := time.ParseDuration(text)
	if err != nil || extra < 0 || extra > maxExtra {
		return Limits{}, fmt.Errorf("%s=%q: want a duration between 0s and %v", EnvExtra, text, maxExtra)
	}
	return Lengthened(extra), nil
}
