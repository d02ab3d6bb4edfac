package shard

import (
	"context"
	"strconv"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// cluster is one node and its fake meta.
type cluster struct {
	t    testing.TB
	meta *fakeMeta
	dir  string
	opts Options
	node *Node
}

func (c *cluster) start() {
	c.t.Helper()
	hellos := get(c.meta, func() int { return c.meta.hellos })
	n, err := Start(c.opts)
	if err != nil {
		c.t.Fatal(err)
	}
	c.node = n
	c.t.Cleanup(func() {
		if c.node == n {
			c.stop()
		}
	})
	testenv.Eventually(c.t, "the node says hello", func() bool { return get(c.meta, func() int { return c.meta.hellos }) > hellos })
}

func (c *cluster) stop() {
	c.t.Helper()
	n := c.node
	c.node = nil
	if err := n.Stop(within(c.t)); err != nil {
		c.t.Errorf("stop: %v", err)
	}
}

// moved gives the node other ports, for its next start.
func (c *cluster) moved(shards int) {
	fresh := testOptions(c.t, c.dir, shards, c.opts.Metas...)
	c.opts.Listen, c.opts.ShardPort, c.opts.Shards = fresh.Listen, fresh.ShardPort, shards
}

// restart stops the node cleanly and starts it again on other ports.
func (c *cluster) restart(shards int) {
	c.t.Helper()
	c.stop()
	fresh := testOptions(c.t, c.dir, shards, c.opts.Metas...)
	c.opts.Listen, c.opts.ShardPort, c.opts.Shards = fresh.Listen, fresh.ShardPort, fresh.Shards
	c.start()
}

func (c *cluster) dial() *testClient { return dialNode(c.t, c.opts.Listen) }

func (c *cluster) dialShard(i int) *testClient {
	return dialNode(c.t, "127.0.0.1:"+strconv.Itoa(c.opts.ShardPort+i))
}

// table makes a table and waits until all of it is served.
func (c *cluster) table(id, partitions int32, envs map[string]string) {
	c.t.Helper()
	c.meta.table(id, partitions, envs)
	c.served(id, partitions)
}

func (c *cluster) served(id, partitions int32) {
	c.t.Helper()
	for i := range partitions {
		g := proto.GPID{App: id, Part: i}
		testenv.Eventually(c.t, g.String()+" is served", func() bool { return c.node.Serves(g) })
	}
}

// quiet waits until every admitted request has been answered or silenced exactly once and nothing is held any more.
func (c *cluster) quiet() {
	c.t.Helper()
	var why string
	defer func() {
		if c.t.Failed() {
			c.t.Logf("last seen: %s", why)
		}
	}()
	testenv.Eventually(c.t, "the node is quiet", func() bool {
		why = c.node.Unquiet()
		return why == ""
	})
}

// failed waits until meta knows that a replica failed.
func (c *cluster) failed(g proto.GPID) {
	c.t.Helper()
	testenv.Eventually(c.t, g.String()+" is reported as failed", func() bool { return c.meta.report(g).Failure != "" })
}

func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}
