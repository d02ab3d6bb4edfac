package relay

import (
	"math"
	"math/rand/v2"
	"testing"
)

// Some calls outlive many laps of the ring, and the numbers wrap around.
func TestCallTableMatchesMap(t *testing.T) {
	for _, inFlight := range []int{1, 50, 3 * maxRing} {
		random := rand.New(rand.NewPCG(1, uint64(inFlight)))
		var table callTable
		var short []*call
		want := map[int32]*call{}
		seq := int32(math.MaxInt32 - 10_000)
		for range 40_000 {
			seq++
			c := &call{seq: seq}
			table.add(c)
			want[seq] = c
			if random.IntN(100) > 0 {
				short = append(short, c)
			}
			if len(short) > inFlight {
				i := random.IntN(len(short))
				table.remove(short[i])
				delete(want, short[i].seq)
				short[i], short = short[len(short)-1], short[:len(short)-1]
			}
			if probe := seq - random.Int32N(20_000); table.find(probe) != want[probe] || table.len != len(want) {
				t.Fatalf("%d in flight: call %d is %p, want %p; length %d, want %d", inFlight, probe, table.find(probe), want[probe], table.len, len(want))
			}
		}
		for c := range table.all() {
			if want[c.seq] != c {
				t.Fatalf("%d in flight: call %d is yielded although it has ended", inFlight, c.seq)
			}
			for _, ended := range []*call{c, want[c.seq+1]} {
				if ended != nil {
					table.remove(ended)
					delete(want, ended.seq)
				}
			}
		}
		if table.len != 0 || len(want) != 0 {
			t.Errorf("%d in flight: %d calls were not yielded, and %d are left", inFlight, len(want), table.len)
		}
	}
}
