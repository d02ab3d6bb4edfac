package onebox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

// statusPatience bounds what Status asks of the cluster.
const statusPatience = 3 * time.Second

// Status prints what runs and how the tables are. The error says that something that should work does not.
func (c *Cluster) Status(w io.Writer) error {
	ctx, cancel := context.WithTimeout(context.Background(), statusPatience)
	defer cancel()
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	// First, because without a leader the next question takes all the time there is.
	silent := make(map[*Node]error, len(c.Nodes))
	for _, n := range c.Nodes {
		silent[n] = accepts(ctx, n.Address)
	}
	alive, metaErr := aliveNodes(ctx, client)

	down := 0
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "node\taddress\tpid\tstate")
	for _, n := range c.Nodes {
		state, pid := "serving", "-"
		if p := n.PID(); p != 0 {
			pid = fmt.Sprint(p)
		}
		switch {
		case pid == "-":
			state = "down"
		case errors.Is(silent[n], syscall.ECONNREFUSED):
			state = "running, not listening"
		case silent[n] != nil: // a machine that is busy, for one
			state = "running, no connection within a second"
		case n.Kind == Replica && metaErr == nil && !alive[n.Address]:
			state = "running, dead according to the meta leader"
		}
		if state != "serving" {
			down++
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", n.Name, n.Address, pid, state)
	}
	t.Flush()
	if redis, err := c.Redis(); err != nil {
		return err
	} else if len(redis) > 0 {
		fmt.Fprintf(w, "\nRedis clients: %s\n", strings.Join(redis, ","))
	}
	if metaErr != nil {
		var op *clientlib.OpError
		if errors.As(metaErr, &op) { // its cause is what people need
			metaErr = op.Cause
		}
		if errors.Is(metaErr, clientlib.ErrNoMeta) || errors.Is(metaErr, clientlib.ErrNoLeader) {
			cause := strings.TrimPrefix(metaErr.Error(), clientlib.ErrTimeout.Error()+": ")
			return fmt.Errorf("onebox: %s; `pegasus-onebox start` starts what is down", cause)
		}
		return fmt.Errorf("onebox: no answer from a meta leader: %w", metaErr)
	}
	tables, err := client.ListTables(ctx, proto.AppAvailable)
	if err != nil {
		return fmt.Errorf("onebox: list tables: %w", err)
	}
	fmt.Fprintln(t, "\ntable\tpartitions\twith a primary")
	bad := 0
	for i := range tables {
		cfg, err := client.QueryConfig(ctx, tables[i].AppName)
		if err != nil {
			return fmt.Errorf("onebox: table %s: %w", tables[i].AppName, err)
		}
		led := 0
		for j := range cfg.Partitions {
			if alive[cfg.Partitions[j].PrimaryAddress()] {
				led++
			}
		}
		if led < len(cfg.Partitions) {
			bad++
		}
		fmt.Fprintf(t, "%s\t%d\t%d\n", tables[i].AppName, len(cfg.Partitions), led)
	}
	t.Flush()
	if down > 0 || bad > 0 {
		return errors.New("onebox: the cluster is not fully up")
	}
	return nil
}
