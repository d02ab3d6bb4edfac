package simcluster

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/simnet"
	"pegasus/shard"
)

const roundTrip = 10 * time.Millisecond

var (
	slowLinks = simnet.Options{Latency: roundTrip / 2, Turn: 20 * time.Microsecond, Window: 1 << 20}
	fastLinks = simnet.Options{Latency: 100 * time.Microsecond, Turn: 20 * time.Microsecond, Window: 1 << 20}
)

// separateServers puts roundTrip between the replica servers, so that the time of a command shows
// whether its server has asked another. Unlike the latency of links, that delay does not vary.
func separateServers(c *Cluster) {
	for _, from := range c.Replicas {
		for _, to := range c.Replicas {
			if from != to {
				c.Network.Slow(from.IP, to.IP, roundTrip/2)
			}
		}
	}
}

func createRedisTable(t *testing.T, c *Cluster, partitions int32, envs map[string]string) []proto.PartitionConfiguration {
	_, err := c.Client.CreateTable(t.Context(), clientlib.TableSpec{Name: "temp", Partitions: partitions, Replicas: 3, Envs: envs})
	testenv.Must(t, err)
	testenv.Must(t, c.Client.WaitHealthy(t.Context(), "temp", 3))
	config, err := c.Client.QueryConfig(t.Context(), "temp")
	testenv.Must(t, err)
	return config.Partitions
}

func dialRedisAt(t *testing.T, c *Cluster, address string) *RedisConn {
	i := slices.IndexFunc(c.Replicas, func(s *Server) bool { return s.Address() == address })
	conn, err := c.DialRedis(c.Replicas[i].RedisAddress())
	testenv.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// timePipeline runs commands that are separated by ";", and returns the last reply.
func timePipeline(t *testing.T, conn *RedisConn, pipeline string) (last resp.Reply, took time.Duration) {
	t.Helper()
	var commands [][]string
	for line := range strings.SplitSeq(pipeline, ";") {
		commands = append(commands, strings.Fields(line))
	}
	began := time.Now()
	testenv.Must(t, conn.Send(commands...))
	for range commands {
		var err error
		if last, err = conn.Receive(); err != nil || last.Kind == '-' {
			t.Fatalf("%s: %s, %v", pipeline, last.Text, err)
		}
	}
	return last, time.Since(began)
}

func TestRedisPortReadsEveryTypeFromItsOwnSecondary(t *testing.T) {
	Test(t, Options{Links: fastLinks, Replica: func(o *shard.Options) { o.Shards = 2 }}, func(t *testing.T, c *Cluster) {
		separateServers(c)
		members := createRedisTable(t, c, 1, nil)[0]
		primary, secondary := dialRedisAt(t, c, members.PrimaryAddress()), dialRedisAt(t, c, members.SecondaryAddresses()[0])
		timePipeline(t, secondary, "set s text;set t 1 ex 1000;hset {h} a 1 b 2;rpush {h}l x y;sadd set m;zadd z 1 m 2 n;"+
			"xadd x 1-1 f v;pfadd p a b;setbit b 99999 1;geoadd g 13 38 place")
		if _, took := timePipeline(t, secondary, "get s"); took < roundTrip {
			t.Fatalf("a forwarded read took only %v", took)
		}

		testenv.Must(t, c.Client.UpdateAppEnvs(t.Context(), "temp", map[string]string{proto.EnvLocalReads: "true"}))
		testenv.Must(t, Await(5*time.Second, func(context.Context) error {
			if _, took := timePipeline(t, secondary, "get s"); took >= roundTrip {
				return fmt.Errorf("a read takes %v", took)
			}
			return nil
		}))
		for _, read := range []string{
			"get s", "get absent", "mget s t absent", "exists s z", "type z", "expiretime t", "getrange s 1 2",
			"hgetall {h}", "hget {h} a", "lrange {h}l 0 -1", "smembers set", "sismember set m", "zrange z 0 -1 withscores", "zrank z n",
			"xrange x - +", "xread streams x 0", "pfcount p", "getbit b 99999", "bitcount b", "geopos g place", "dump {h}",
			"multi;hlen {h};llen {h}l;exec",
		} {
			want, _ := timePipeline(t, primary, read)
			if got, took := timePipeline(t, secondary, read); !reflect.DeepEqual(got, want) || took >= roundTrip {
				t.Errorf("%s: %v after %v, want %v without forwarding", read, got, took, want)
			}
		}
		for i := range 20 {
			timePipeline(t, primary, fmt.Sprint("set s ", i))
			if got, _ := timePipeline(t, secondary, "get s"); string(got.Text) != fmt.Sprint(i) {
				t.Fatalf("read %q after the write of %d", got.Text, i)
			}
		}
	})
}

func TestRedisPortLeavesAPausedSecondaryOfItsZone(t *testing.T) {
	zones := func(o *shard.Options) {
		host := netip.MustParseAddrPort(o.Listen).Addr().As4()[3]
		o.Zone = []string{"a", "a", "b", "c"}[host-1]
	}
	Test(t, Options{ReplicaCount: 4, Links: fastLinks, Replica: zones}, func(t *testing.T, c *Cluster) {
		separateServers(c)
		partitions := createRedisTable(t, c, 8, map[string]string{proto.EnvLocalReads: "true"})
		own, neighbour, read := c.Replicas[0], c.Replicas[1], ""
		for i := 0; read == "" && i < 100; i++ {
			p := &partitions[proto.KeyHash(fmt.Append(nil, i))%8]
			if slices.Contains(p.SecondaryAddresses(), neighbour.Address()) {
				read = fmt.Sprint("incr ", i)
			}
		}
		conn := dialRedisAt(t, c, own.Address())
		timePipeline(t, conn, read)
		read = strings.Replace(read, "incr", "get", 1)
		for range 50 {
			timePipeline(t, conn, read)
		}
		defer neighbour.Pause()()
		if got, took := timePipeline(t, conn, read); string(got.Text) != "1" || took < 10*roundTrip || took > 25*roundTrip {
			t.Errorf("the read at the paused secondary: %q after %v", got.Text, took)
		}
		for range 20 {
			if got, took := timePipeline(t, conn, read); string(got.Text) != "1" || took > 2*roundTrip {
				t.Fatalf("a later read: %q after %v", got.Text, took)
			}
		}
	})
}
