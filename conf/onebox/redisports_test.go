package onebox

import (
	"net"
	"slices"
	"testing"

	"pegasus/netcore/testenv"
)

func TestTakenRedisPortsMoveToTheNextFreeOnes(t *testing.T) {
	var held reservation
	defer held.release()
	first, err := held.take(4)
	testenv.Must(t, err)
	other, err := net.Listen("tcp", address(loopback, first))
	testenv.Must(t, err)
	defer other.Close()

	for _, c := range []struct {
		options Options
		shift   int
	}{{Options{SpreadDatabase: true}, 1}, {Options{Redis: true}, 0}} {
		o := c.options
		o.Dir, o.Bin = t.TempDir(), "unused"
		testenv.Must(t, o.ensureDefaults())
		p := plan{o: &o, name: "onebox", metas: []metaPlan{{host: loopback, serve: metaPort, raft: raftPort}}}
		var want []string
		for i := range 3 {
			p.replicas = append(p.replicas, replicaPlan{host: loopback, serve: repPort + i, redis: first + i})
			want = append(want, address(loopback, first+i+c.shift))
		}
		testenv.Must(t, p.write())
		cluster, err := Open(o.Dir, o.Bin)
		testenv.Must(t, err)
		for range 2 { // the next start keeps them
			testenv.Must(t, cluster.moveRedisPorts())
			if got, err := cluster.Redis(); err != nil || !slices.Equal(got, want) {
				t.Errorf("%+v: got %v, %v; want %v", c.options, got, err, want)
			}
		}
	}
}
