package crosstag

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/engine"
)

// The rig has no background work, so a key lasts only by the writes of its transactions.
func TestPersistedKeysOutliveTheirOldExpiry(t *testing.T) {
	const members = 9000
	r := newRig(t)
	r.do("SADD a 0", "EXPIRE a 15", "SADD b 0", "EXPIRE b 15")
	r.do("SADD a"+numbered("%d", members), "SADD b"+numbered("%d", members))
	for _, name := range []string{"c", "d"} { // as releases without extended heads store a set
		var batch engine.BatchBuilder
		put := func(sort, value string) {
			r.envs[0].Put(&batch, engine.AppendKey(nil, []byte(name), []byte(sort)), []byte(value), r.envs[0].NowEpoch+15)
		}
		put("\x00h", fmt.Sprint("set ", members))
		for i := range members {
			put(fmt.Sprint(i), "")
		}
		store := r.stores[partitionOf(name)]
		if err := store.Apply(store.AppliedDecree()+1, batch.Bytes()); err != nil {
			t.Fatal(err)
		}
	}
	replies := r.do("PERSIST a", "EXPIRE c 100") +
		r.run(script("return redis.call('persist', KEYS[1]) + redis.call('persist', KEYS[2])", "b", "d"), false)
	if want := "*2\r\n:1\r\n:1\r\n:2\r\n"; replies != want {
		t.Fatalf("got %q, want %q", replies, want)
	}
	for i := range r.envs {
		r.envs[i].NowEpoch += 20
	}
	for _, name := range []string{"a", "b", "c", "d"} {
		if got := r.direct("SMEMBERS " + name); !strings.HasPrefix(got, fmt.Sprint("*", members, "\r")) {
			t.Errorf("%s: %.20q", name, got)
		}
	}
}
