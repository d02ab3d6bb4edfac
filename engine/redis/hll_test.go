package redis

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestDenseHyperLogLogIsChangedInPlace(t *testing.T) {
	for _, version := range []proto.ClusterVersion{clusterversion.ChunkedStrings - 1, clusterversion.Latest} {
		b, r := newClockedBench(t), rand.New(rand.NewPCG(1, 3))
		b.env.Version = version
		want := sketch{dense: true}
		cached := want.encode()
		binary.LittleEndian.PutUint64(cached[8:], 0) // a valid count, as Redis stores it
		b.command("set", "h", string(cached), "ex", 1000)
		for range 400 {
			words, changed := []any{"pfadd", "h"}, 0
			for range []int{1, fewAdditions, 100}[r.IntN(3)] {
				e := element(r.IntN(10_000))
				words = append(words, e)
				if want.add([]byte(e)) {
					changed = 1
				}
			}
			if got := b.command(words...)[0]; got != fmt.Sprint(":", changed) {
				t.Fatalf("version %d, %q: %s", version, words, got)
			}
			if got := b.run(request(t, false, "get h")); got != fmt.Sprintf("$%d\r\n%s\r\n", hllDenseSize, want.encode()) {
				t.Fatalf("version %d: other registers after %q", version, words)
			}
		}
		b.script(fmt.Sprintf("pfcount h => :%d\nttl h => :1000", want.count()))
		b.requireWellFormed("h", "")
	}
}
