package redisserver

import (
	"slices"
	"time"
)

// A pop of several keys takes an element only in a request that also tries all earlier keys, and
// times out only after one request has found all keys empty. Such a request may be a transaction,
// in which every partition replicates an intent. So a probe, which reads the types of the keys and
// writes no log, first finds out how many keys the pop must include.

// maxYieldPause ends the doubling pauses in which a command leaves the element of an earlier key to
// that key's waiters. Two commands with opposite priorities would otherwise wait for each other.
const maxYieldPause = 32 * time.Millisecond

// attemptPlan says that an attempt is for keyWaits[from:to].
type attemptPlan struct {
	from, to int
	isProbe  bool
}

// planAttempt plans the next attempt. ready is the first key that needs one.
func (b *blockedCommand) planAttempt(ready int) attemptPlan {
	n := len(b.keyWaits)
	switch {
	case b.attemptCoversAllKeys, b.hasOneTag && !b.allKeysWereEmpty:
		return attemptPlan{to: n}
	case !b.hasOneTag && !b.layout.Spread: // no request can combine the keys
		return attemptPlan{from: ready, to: ready + 1}
	case b.popLimit > 0:
		return attemptPlan{to: b.popLimit}
	case ready == 0, n == 2 && !b.allKeysWereEmpty: // a probe would save nothing
		return attemptPlan{to: ready + 1}
	}
	for !b.keyWaits[n-1].needsAttempt {
		n--
	}
	return attemptPlan{to: n, isProbe: true}
}

// handleProbeResult takes the replies to TYPE. Another type is an error until the command waits.
func (b *blockedCommand) handleProbeResult(types []string) {
	waits, want := b.allKeysWereEmpty, "+"+b.queueName
	first := slices.IndexFunc(types, func(t string) bool { return t == want || !waits && t != "+none" })
	for i, t := range types {
		if first < 0 || waits && t != want {
			b.markTried(i)
		}
	}
	if waits && first >= 0 && !b.keyWaits[first].needsAttempt && b.yieldPause < maxYieldPause {
		b.yieldPause = max(2*b.yieldPause, time.Millisecond)
		b.attempt.dueAt = b.conn.host.Now() + int64(b.yieldPause)
	} else {
		b.popLimit = first + 1
	}
}

// markTried records that the latest attempt has found nothing in a key. A key that became ready
// meanwhile needs a later attempt.
func (b *blockedCommand) markTried(i int) {
	if w := &b.keyWaits[i]; w.isInAttempt {
		w.needsAttempt, w.wasTried, b.changedKeys = false, true, append(b.changedKeys, i)
	}
}
