package simcluster

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/simnet"
	"pegasus/shard"
)

// countedConn counts the writes to a connection.
type countedConn struct {
	net.Conn
	writes *atomic.Int32
}

func (c countedConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

func hostOf(address string) string {
	host, _, _ := strings.Cut(address, ":")
	return host
}

func TestGoClientReadsInItsZone(t *testing.T) {
	options := Options{
		Links:   simnet.Options{Latency: time.Millisecond, Window: 1 << 20},
		Replica: func(o *shard.Options) { o.Zone, o.Shards, o.ShardPort = hostOf(o.Listen), 2, 35000 },
	}
	Test(t, options, func(t *testing.T, c *Cluster) {
		ctx, key := t.Context(), []byte("k")
		_, err := c.Client.CreateTable(ctx, clientlib.TableSpec{Name: "temp", Partitions: 2})
		testenv.Must(t, err)
		testenv.Must(t, c.Client.WaitHealthy(ctx, "temp", 3))
		for proto.KeyHash(key)%2 == 0 { // the periodic look refreshes partition 0
			key = append(key, 'k')
		}
		config, err := c.Client.QueryConfig(ctx, "temp")
		testenv.Must(t, err)
		primary, near := config.Partitions[1].PrimaryAddress(), c.Replicas[0]
		if near.Address() == primary {
			near = c.Replicas[1]
		}

		var toPrimary atomic.Int32
		o := clientlib.Options{ReadFrom: clientlib.ReadFromNearest, Zone: near.IP.String()}
		c.Complete(&o)
		dial := o.Dial
		o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			if err == nil && hostOf(address) == hostOf(primary) {
				conn = countedConn{conn, &toPrimary}
			}
			return conn, err
		}
		client, err := clientlib.Dial(o)
		testenv.Must(t, err)
		defer client.Close()
		table, err := client.OpenTable(ctx, "temp")
		testenv.Must(t, err)

		value := ""
		write := func(i int) {
			value = strconv.Itoa(i)
			testenv.Must(t, table.Set(ctx, key, nil, []byte(value)))
		}
		read := func() time.Duration {
			begun := time.Now()
			if got, err := table.Get(ctx, key, nil); err != nil || string(got) != value {
				t.Fatalf("got %q, %v; want %q", got, err, value)
			}
			return time.Since(begun)
		}
		readsLocally := func(context.Context) error {
			toPrimary.Store(0)
			for range 10 {
				read()
			}
			if n := toPrimary.Load(); n > 0 {
				return fmt.Errorf("%d of 10 reads went to the primary", n)
			}
			return nil
		}

		write(0)
		if readsLocally(ctx) == nil {
			t.Fatal("reads are local without the setting")
		}
		_, err = c.Shell(ctx, "-t", "temp", "set_app_envs", proto.EnvLocalReads, "true")
		testenv.Must(t, err)
		testenv.Must(t, Await(10*time.Second, readsLocally))
		for i := range 50 {
			write(i)
			read()
		}

		resume, delays := near.Pause(), []time.Duration{}
		for begun := time.Now(); time.Since(begun) < 12*time.Second; {
			// Every client waits once for longer, while the primary has no lease of that member.
			if took := read(); took > 50*time.Millisecond && (len(delays) == 0 || took < time.Second/2) {
				delays = append(delays, took)
			}
		}
		if len(delays) != 1 || delays[0] > 130*time.Millisecond {
			t.Errorf("a paused secondary has delayed reads by %v", delays)
		}
		write(-1)
		resume()
		testenv.Must(t, Await(time.Minute, readsLocally))
	})
}
