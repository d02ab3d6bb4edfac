package keymoves

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// replicaTime returns the processor time that the replica servers have used.
func replicaTime(c *testcluster.Cluster) (total time.Duration) {
	const tick, userField = 10 * time.Millisecond, 11 // counted from the end of the name
	for _, name := range c.Names(onebox.Replica) {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", c.Named(name).PID()))
		c.Must(err)
		_, rest, _ := strings.Cut(string(stat), ") ")
		for _, field := range strings.Fields(rest)[userField:][:2] {
			ticks, _ := strconv.Atoi(field)
			total += time.Duration(ticks) * tick
		}
	}
	return total
}

// BenchmarkStringInPlace compares the processor time of three servers for a command on a string of
// 125 bytes and on one of ten million bits. The aim is a ratio of at most 2.
func BenchmarkStringInPlace(b *testing.B) {
	c := testcluster.Start(b, onebox.Options{Metas: 1, Replicas: 3, Shards: 1, Redis: true, Sync: "os"})
	ports, err := c.Redis()
	c.Must(err)
	client := dial(b, "tcp", ports[0])
	const small, large, span = 125, 1_250_000, 10
	for _, template := range []func(at int) command{
		func(at int) command { return cmd("SETBIT", "k", 8*at, rand.IntN(2)) },
		func(at int) command { return cmd("GETBIT", "k", 8*at) },
		func(at int) command { return cmd("BITFIELD", "k", "INCRBY", "u16", 8*at, 1) },
		func(at int) command { return cmd("BITCOUNT", "k", at, at+span) },
		func(at int) command { return cmd("BITPOS", "k", 1, at, at+span) },
		func(at int) command { return cmd("SETRANGE", "k", at, rand.Int32()) },
		func(at int) command { return cmd("GETRANGE", "k", at, at+span) },
		func(int) command { return cmd("APPEND", "k", "a") },
		func(int) command { return cmd("STRLEN", "k") },
	} {
		b.Run(template(0)[0], func(b *testing.B) {
			cost := func(size int) float64 {
				fill := func() {
					testenv.Succeeds(b, "the string", func() error {
						_, err := client.transaction(cmd("SET", "k", ""), cmd("APPEND", "k", strings.Repeat("U", size/2)))
						if err == nil {
							err = failure(client.do(cmd("APPEND", "k", strings.Repeat("U", size/2))))
						}
						return err
					})
				}
				fill()
				before := replicaTime(c)
				for i := range b.N {
					if size == small && i%500 == 499 { // APPEND must not make it large
						fill()
					}
					c.Must(failure(client.do(template(rand.IntN(size - span)))))
				}
				return float64((replicaTime(c) - before).Microseconds()) / float64(b.N)
			}
			onSmall, onLarge := cost(small), cost(large)
			b.ReportMetric(onSmall, "small-µs/op")
			b.ReportMetric(onLarge, "large-µs/op")
			b.ReportMetric(onLarge/max(onSmall, 1), "ratio")
		})
	}
}
