package shard

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/observability/readiness"
	"pegasus/shard/internal/redis/redisport"
	"pegasus/shard/nodetest/fixture"
)

// awaitState waits until /ready, the metric and PING all report a state.
func awaitState(t *testing.T, o *Options, state readiness.State, pingCode string) {
	t.Helper()
	wantStatus, wantGauge := 503, 0.0
	if state == readiness.Ready {
		wantStatus, wantGauge = 200, 1
	}
	testenv.Succeeds(t, state.String(), func() error {
		if status, body := fixture.PageOf(t, o.Listen, "/ready"); status != wantStatus || body != state.String()+"\n" {
			return fmt.Errorf("/ready answers %d %q", status, body)
		}
		_, metrics := fixture.PageOf(t, o.Listen, "/metrics")
		if gauge, ok := fixture.Sample(metrics, "pegasus_ready"); !ok || gauge != wantGauge {
			return fmt.Errorf("pegasus_ready is %v, exported: %v", gauge, ok)
		}
		c := redistest.Dial(t, o.Redis.Listen)
		defer c.Close()
		if reply, err := c.Try("PING"); !strings.HasPrefix(reply, pingCode) {
			return fmt.Errorf("PING answers %q, %v", reply, err)
		}
		return nil
	})
}

func TestServerIsNotReadyBeforeItJoinsOrWhileItStops(t *testing.T) {
	t.Parallel()
	meta := fixture.NewFakeMeta(t)
	meta.With(func() { meta.Cluster = "other" })
	o := NodeOptions(t, t.TempDir(), 2, meta.Addr())
	WithRedisPort(t)(&o)
	n, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Stop(fixture.Within(t)); err != nil {
			t.Error(err)
		}
	})
	awaitState(t, &o, readiness.Joining, "-LOADING ")
	meta.With(func() { meta.Cluster = o.ClusterName })
	awaitState(t, &o, readiness.Ready, "+PONG")
	n.endLife() // the first step of Stop
	awaitState(t, &o, readiness.Stopping, "-MASTERDOWN ")
}

func TestIsolatedServerDisconnectsRedisClients(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]func(*Options){
		"small cluster": func(*Options) {},
		// Without partitions the server watches no peer until it loses the metas.
		"large cluster": asInACrowd,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, []int{2, 1, 1}, WithRedisPort(t), size)
			server := g.nodes[0]
			awaitState(t, &server.opts, readiness.Ready, "+PONG")
			testenv.Eventually(t, "the servers know each other", func() bool {
				known := 0
				for _, m := range g.nodes {
					onShard(m.node, 0, func(sh *Shard) { known += len(sh.peers.Nodes()) })
				}
				return known == 6
			})
			client := redistest.Dial(t, server.opts.Redis.Listen)
			g.meta.Close()
			// A server asks for more witnesses only while none answers, so one peer may be all.
			testenv.Eventually(t, "a peer answers", func() bool {
				answering := 0
				onShard(server.node, 0, func(*Shard) { _, answering = server.node.leases.Contact(server.node.leases.now()) })
				return answering > 0
			})
			if reply := client.Do("PING"); reply != "+PONG\r\n" {
				t.Fatalf("without the metas PING answers %q", reply)
			}

			thaw1, thaw2 := g.nodes[1].freeze(), g.nodes[2].freeze()
			defer thaw1()
			defer thaw2()
			awaitState(t, &server.opts, readiness.Isolated, "-MASTERDOWN ")
			testenv.Eventually(t, "the server watches both peers", func() bool { return server.node.leases.Watched() == 2 })
			client.Closed()
			opened := time.Now()
			redistest.Dial(t, server.opts.Redis.Listen).Closed()
			if age := time.Since(opened); age < redisport.IsolatedAge {
				t.Errorf("a new connection was closed after %v, too early for a health check", age)
			}

			thaw1()
			awaitState(t, &server.opts, readiness.Ready, "+PONG")
		})
	}
}
