package shard

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"pegasus/engine"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest/fixture"
)

// opLoad is records of a bulk load that counts from a moment: 0, behind whatever was written or
// deleted; or the end of time, before which everything was. touched are the keys with a past.
func opLoad(since int64, v string, touched map[string]bool, keys ...string) modelOp {
	var b engine.BatchBuilder
	for _, k := range keys {
		b.Put(fixture.RawKey("h", k), 0, 0, []byte(v))
	}
	args := proto.LoadRequest{Since: since, Records: b.Bytes()}
	return modelOp{"load", proto.CodeBulkLoad, args.AppendArgs, func(there model) string {
		for _, k := range keys {
			if since > 0 || !touched[k] {
				there[k], touched[k] = v, true
			}
		}
		return "OK"
	}}
}

// Wherever records lie, and whatever is in flight, a bulk load replaces what is older than it and
// nothing else.
func TestLoadedRecordsKnowTheirPlace(t *testing.T) {
	t.Parallel()
	rounds := 150
	if testing.Short() || fixture.RaceEnabled {
		rounds = 30
	}
	s := newSolo(t, disk.NewMem(1), "/log", func(o *Options) { o.Limits.MaxMutation = 600 })
	for round := range rounds {
		rng := rand.New(rand.NewPCG(uint64(round), 11))
		keys, touched := []string{"a", "b", "c", "d", "e"}, map[string]bool{}
		note := func(op modelOp, k string) modelOp {
			run := op.run
			op.run = func(m model) string { touched[k] = true; return run(m) }
			return op
		}
		var ops []modelOp
		for i := range 20 + rng.IntN(30) {
			k, v := keys[rng.IntN(len(keys))], strconv.Itoa(i)
			switch rng.IntN(6) {
			case 0:
				ops = append(ops, note(opRemove(k), k))
			case 1:
				ops = append(ops, note(opPut(k, v), k))
			case 2:
				ops = append(ops, note(opIncr(k), k))
			case 3:
				ops = append(ops, opLoad(math.MaxInt64, v, touched, k))
			default:
				ops = append(ops, opLoad(0, v, touched, k, keys[rng.IntN(len(keys))]))
			}
		}
		word := make([]byte, 4*len(ops))
		for i := range word {
			word[i] = "ooOOOlrd"[rng.IntN(8)]
		}
		flips := rand.New(rand.NewPCG(uint64(round), 12)) // asked on the loop only
		play(t, s, proto.GPID{App: int32(round) + 1}, func([]byte) bool { return flips.IntN(3) > 0 }, ops, string(word))
		if t.Failed() {
			t.Fatalf("round %d", round)
		}
	}
}
