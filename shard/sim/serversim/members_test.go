package serversim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/sim/simcluster"
)

func replaceAllMetas(t *testing.T, c *simcluster.Cluster) {
	t.Helper()
	for _, old := range c.Metas {
		time.Sleep(15 * time.Second) // longer than the polling interval of a client without tables
		successor := c.NewMeta()
		testenv.Must(t, successor.Start())
		testenv.Must(t, simcluster.Await(time.Minute, func(ctx context.Context) error { return c.ReplaceMeta(ctx, old, successor) }))
		testenv.Must(t, old.Kill())
		c.RetireMeta(old)
	}
}

// servesThroughRedis writes to every partition through the port of a server.
func servesThroughRedis(t *testing.T, c *simcluster.Cluster, s *simcluster.Server) {
	t.Helper()
	testenv.Must(t, simcluster.Await(30*time.Second, func(context.Context) error {
		conn, err := c.DialRedis(s.RedisAddress())
		if err != nil {
			return err
		}
		defer conn.Close()
		for i := range 24 {
			if r, err := conn.Do("set", fmt.Sprint("key", i), s.Name); err != nil || r.IsError() {
				return fmt.Errorf("%s: %s, %v", s.Name, r.Text, err)
			}
		}
		return nil
	}))
}

func TestServersAndClientsOutliveAllListedMetaServers(t *testing.T) {
	for _, names := range []bool{false, true} {
		t.Run(fmt.Sprint("names=", names), func(t *testing.T) {
			var listed []string
			o := simcluster.Options{MetaCount: 3, Names: names, Replica: func(o *shard.Options) {
				if listed == nil {
					listed = o.Metas[:1] // one address is enough, and the file is never updated
				}
				o.Metas, o.Redis.Tables = listed, []string{"temp"}
			}}
			simcluster.Test(t, o, func(t *testing.T, c *simcluster.Cluster) {
				ctx := t.Context()
				_, err := c.Client.CreateTable(ctx, clientlib.TableSpec{Name: "temp", Partitions: 8})
				testenv.Must(t, err)
				testenv.Must(t, c.Client.WaitHealthy(ctx, "temp", 3))
				servesThroughRedis(t, c, c.Replicas[0])
				newClient := func() *clientlib.Client {
					client, err := c.NewClient(clientlib.Options{})
					testenv.Must(t, err)
					t.Cleanup(func() { _ = client.Close() })
					return client
				}
				// The application is idle during the replacement, so its routes stay valid.
				application := newClient()
				table, err := application.OpenTable(ctx, "temp")
				testenv.Must(t, err)

				replaceAllMetas(t, c)
				testenv.Must(t, c.Replicas[2].Kill())
				for i := range 24 {
					testenv.Must(t, table.Set(ctx, fmt.Append(nil, i), nil, []byte("v")))
				}
				for _, s := range c.Replicas[:2] {
					servesThroughRedis(t, c, s)
				}
				members, err := admin.New(application).MetaMembers(ctx)
				if err != nil || len(members) != 3 || slices.ContainsFunc(members, func(m admin.MetaMember) bool { return m.Ill() }) {
					t.Errorf("members: %v, %v", members, err)
				}

				testenv.Must(t, c.Replicas[2].Start())
				testenv.Must(t, simcluster.Await(time.Minute, func(ctx context.Context) error { return c.Client.WaitHealthy(ctx, "temp", 3) }))
				servesThroughRedis(t, c, c.Replicas[2])
			})
		})
	}
}

func TestReplacementOfADeadMetaServerVotes(t *testing.T) {
	simcluster.Test(t, simcluster.Options{MetaCount: 3, Names: true, Logins: true}, func(t *testing.T, c *simcluster.Cluster) {
		dead, successor := c.Metas[0], c.NewMeta()
		testenv.Must(t, dead.Kill())
		testenv.Must(t, successor.Start())
		testenv.Must(t, simcluster.Await(time.Minute, func(ctx context.Context) error { return c.ReplaceMeta(ctx, dead, successor) }))
		c.RetireMeta(dead)
		testenv.Must(t, c.Metas[0].Kill()) // the majority now needs the new member
		testenv.Must(t, simcluster.Await(time.Minute, func(ctx context.Context) error {
			_, err := c.Client.CreateTable(ctx, clientlib.TableSpec{Name: "temp"})
			return err
		}))
	})
}

func TestMetaServerThatMissedAReplacementStartsWithTheNewPeers(t *testing.T) {
	simcluster.Test(t, simcluster.Options{MetaCount: 3}, func(t *testing.T, c *simcluster.Cluster) {
		absent, old, successor := c.Metas[0], c.Metas[1], c.NewMeta()
		testenv.Must(t, absent.Kill())
		testenv.Must(t, successor.Start())
		testenv.Must(t, simcluster.Await(time.Minute, func(ctx context.Context) error { return c.ReplaceMeta(ctx, old, successor) }))
		testenv.Must(t, old.Kill())
		c.RetireMeta(old)
		testenv.Must(t, absent.Start())
		testenv.Must(t, simcluster.Await(time.Minute, func(ctx context.Context) error { return c.ReplaceMeta(ctx, old, absent) }))
	})
}
