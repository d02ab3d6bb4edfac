package redisserver

import (
	"strings"
	"testing"
	"time"
)

// Matching runs on the event loop of the subscriber.
func TestChannelQueryIsBounded(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.client("subscribe short")
	for i := range 20 {
		w.client("subscribe " + strings.Repeat("a", 60_000+i))
	}
	cheap, costly := w.client("pubsub channels s*t"), w.client("pubsub channels *"+strings.Repeat("?a", 500)+"b*")
	w.pass(time.Second)
	cheap.got("*1 $5 short")
	costly.got("-ERR matching the channels against this pattern takes too long")
}
