package redis

import (
	"testing"

	"pegasus/engine/redis/keystore"
)

// Any write starts the conversion of a large plain key, whose records keep the old expiry until then.
func TestOldExpiryLimitsAConvertingKey(t *testing.T) {
	b := newClockedBench(t)
	b.plant("k", keystore.KindSet, wantConvertedPerSecond+1, testNow+1)
	b.script(`
		sadd k new => :1
		persist k => -` + expiresTooSoon + `
		expire k 100 => -` + expiresTooSoon + `
		reap
		persist k => :1
		wait 2000
		sismember k ` + element(wantConvertedPerSecond) + ` => :1`)
}
