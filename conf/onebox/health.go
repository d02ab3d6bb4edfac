package onebox

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

const (
	look = 50 * time.Millisecond // how often a condition is looked at while it does not hold
	long = 10 * time.Second      // after which whoever waits is told for what
)

// waitFor returns when check does not fail any more, or with its last failure when ctx ends. It gives up at once when
// one of the nodes is gone, for then nothing will change.
func (c *Cluster) waitFor(ctx context.Context, nodes []*Node, what string, check func(context.Context) error) error {
	tick := time.NewTicker(look)
	defer tick.Stop()
	start, told := time.Now(), false
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		for _, n := range nodes {
			if n.PID() == 0 {
				return fmt.Errorf("onebox: %s exited while waiting for %s; the last lines of %s:\n%s", n.Name, what, n.Log(), n.lastWords())
			}
		}
		if !told && time.Since(start) > long {
			told = true
			fmt.Fprintf(c.progress, "still waiting for %s: %v (see the logs in %s)\n", what, err, c.Dir)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("onebox: waiting for %s: %w (see the logs in %s)", what, err, c.Dir)
		case <-tick.C:
		}
	}
}

// waitServing returns when the nodes accept connections and, for replica servers, the meta leader counts them as alive.
func (c *Cluster) waitServing(ctx context.Context, nodes []*Node) error {
	replicas := 0
	for _, n := range nodes {
		if n.Kind == Replica {
			replicas++
		}
		if err := c.waitFor(ctx, nodes, n.Name+" to listen on "+n.Address, func(ctx context.Context) error {
			return accepts(ctx, n.Address)
		}); err != nil {
			return err
		}
	}
	if replicas == 0 {
		return nil
	}
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	return c.waitFor(ctx, nodes, "the replica servers to register with the meta leader", func(ctx context.Context) error {
		alive, err := aliveNodes(ctx, client)
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if n.Kind == Replica && !alive[n.Address] {
				return fmt.Errorf("%s (%s) is not alive according to the meta leader", n.Name, n.Address)
			}
		}
		return nil
	})
}

// Client returns a client of the cluster, which may do everything. The caller closes it.
func (c *Cluster) Client() (*clientlib.Client, error) {
	o := clientlib.Options{Metas: c.Metas(), Logger: slog.New(slog.DiscardHandler)} // a start waits, too
	c.useServerCredentials(&o)
	return clientlib.Dial(o)
}

func accepts(ctx context.Context, address string) error {
	d := net.Dialer{Timeout: time.Second}
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

func aliveNodes(ctx context.Context, client *clientlib.Client) (map[string]bool, error) {
	list, err := client.ListNodes(ctx, proto.NodeAlive)
	if err != nil {
		return nil, err
	}
	alive := make(map[string]bool, len(list))
	for _, n := range list {
		alive[proto.Advertised(n.Node, n.HPNode)] = true
	}
	return alive, nil
}
