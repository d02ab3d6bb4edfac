package redis

import (
	"testing"

	"pegasus/engine/redis/keystore"
)

// A deadline that was rounded up must not be reported as a longer TTL once the key is extended.
func TestExtendingKeepsTheReportedTTL(t *testing.T) {
	b := newClockedBench(t)
	b.plant("{k}large", keystore.KindSet, wantLargeCount+1, 0)
	b.script(`
		wait 100
		hset k a 1 b 2 => :2
		expire k 100 => :1
		rename k {k}large => +OK
		ttl {k}large => :100
		hset k a 1 b 2 => :2
		expire k 100 => :1
		hexpire k 10 fields 1 a => *1 :1
		ttl k => :100
		pttl k => :100000
		pexpire k 1234 => :1
		pttl k => :1234`)
}
