package onebox

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf"
	"pegasus/netcore/proto"
)

// replicationWait is how long start waits for the remaining members of tables that already serve. Some may
// never come back, such as those on a server that was taken out of service.
const replicationWait = 20 * time.Second

// envDeny is the table setting that rejects clients, including this one.
const envDeny = "replica.deny_client_request"

// tables returns the tables to create at the start, in the order of their Redis databases.
func (o *Options) tables(existing []proto.AppInfo) (specs []clientlib.TableSpec) {
	if o.DevDatabases {
		specs = devDatabases(layoutOfNewDatabases(o.RedisLayout, existing), 3)
	}
	for _, t := range o.Tables {
		specs = append(specs, clientlib.TableSpec{Name: t.Name, Partitions: int32(t.Partitions), Replicas: int32(t.Replicas)})
	}
	if o.SpreadDatabase { // last, so that the others have the same IDs as without it
		db0 := devDatabases(SpreadLayout, 3)[0]
		db0.Envs[proto.EnvLocalReads] = "true"
		specs = append(specs, db0)
	}
	return specs
}

// databasesIn returns the Redis databases of the cluster in a directory, so that a start without
// options waits for the tables with which it was created.
func databasesIn(dir string) (tables []string, exists bool) {
	first := Node{Kind: Replica, Dir: filepath.Join(dir, Replica.String()+"1")}
	c, err := conf.LoadReplica(first.Config())
	if err != nil {
		return nil, false
	}
	return c.Redis.Tables, true
}

// makeTables creates the missing tables and leaves existing ones as they are: they may be in use.
// In a cluster that existed before, a table that cannot be created does not stop the rest.
func (c *Cluster) makeTables(ctx context.Context, o *Options, before bool) error {
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	there, err := client.ListTables(ctx, proto.AppAvailable)
	if err != nil {
		return fmt.Errorf("onebox: list tables: %w", err)
	}
	tables := o.tables(there)
	for _, note := range layoutNotes(o.RedisLayout, there) {
		fmt.Fprintln(c.progress, "note:", note)
	}
	known := map[string]*proto.AppInfo{}
	for i := range there {
		known[there[i].AppName] = &there[i]
	}
	tolerate := func(t clientlib.TableSpec, err error) error {
		if err != nil && before && declined(err) {
			fmt.Fprintf(c.progress, "table   %-9s is missing and cannot be created: %v\n", t.Name, err)
			return nil
		}
		return err
	}
	// All are created before the first one is waited for: their partitions start together.
	var made []clientlib.TableSpec
	for _, t := range tables {
		if known[t.Name] != nil {
			continue
		}
		err := c.createTable(ctx, client, t)
		if err == nil {
			made = append(made, t)
		}
		if err := tolerate(t, err); err != nil {
			return err
		}
	}
	for _, t := range tables {
		if info := known[t.Name]; info != nil {
			if err := c.awaitKnown(ctx, client, info); err != nil {
				return err
			}
		}
	}
	for _, t := range made {
		if err := tolerate(t, c.awaitNew(ctx, client, t)); err != nil {
			return err
		}
	}
	return nil
}

// declined reports whether the error is a refusal by the cluster.
func declined(err error) bool {
	var server *clientlib.ServerError
	return errors.As(err, &server)
}

func (c *Cluster) createTable(ctx context.Context, client *clientlib.Client, t clientlib.TableSpec) error {
	t.Replicas, t.IfMissing = int32(c.members(int(t.Replicas))), true
	_, err := client.CreateTable(ctx, t)
	if errors.Is(err, proto.ErrNotImplemented) && t.Envs[proto.EnvLocalReads] != "" {
		delete(t.Envs, proto.EnvLocalReads) // the cluster version is too low, and the table can do without
		_, err = client.CreateTable(ctx, t)
	}
	if err != nil {
		return fmt.Errorf("onebox: create table %s with %d partitions: %w", t.Name, t.Partitions, err)
	}
	return nil
}

func (c *Cluster) awaitNew(ctx context.Context, client *clientlib.Client, t clientlib.TableSpec) error {
	if err := c.waitTable(ctx, client, t.Name, int(t.Replicas)); err != nil {
		return err
	}
	fmt.Fprintf(c.progress, "table   %-9s %d partitions\n", t.Name, t.Partitions)
	return nil
}

// awaitKnown waits until a table from an earlier start serves.
func (c *Cluster) awaitKnown(ctx context.Context, client *clientlib.Client, info *proto.AppInfo) error {
	if info.Envs[envDeny] != "" {
		fmt.Fprintf(c.progress, "table   %-9s rejects clients (%s = %s)\n", info.AppName, envDeny, info.Envs[envDeny])
		return nil
	}
	if err := c.waitTable(ctx, client, info.AppName, 1); err != nil {
		return err
	}
	whole, cancel := context.WithTimeout(ctx, replicationWait)
	defer cancel()
	note := ""
	members, serving := c.members(int(info.MaxReplicaCount)), c.inService(ctx, client)
	if err := client.WaitHealthy(whole, info.AppName, min(members, serving)); err != nil {
		if ctx.Err() != nil {
			return err
		}
		note = ", not fully replicated yet"
	} else if serving < members {
		note = ", not fully replicated: `pegasus-shell nodes` shows the servers that are out of service"
	}
	fmt.Fprintf(c.progress, "table   %-9s %d partitions%s\n", info.AppName, info.PartitionCount, note)
	return nil
}

// members returns how many of the wanted members a table can have in this cluster.
func (c *Cluster) members(wanted int) int { return min(wanted, len(c.Replicas())) }

// inService returns how many replica servers take replicas: the others were drained or
// decommissioned.
func (c *Cluster) inService(ctx context.Context, client *clientlib.Client) int {
	modes, err := admin.New(client).NodeModes(ctx)
	if err != nil {
		return len(c.Replicas()) // the wait for them gives a better error
	}
	serving := 0
	for _, m := range modes {
		if m.Mode == admin.InService {
			serving++
		}
	}
	return serving
}

// waitTables waits for all tables, if all nodes are running. The meta leader considers a node alive
// for a while after its death, so a restarted one looks healthy before it serves.
func (c *Cluster) waitTables(ctx context.Context) error {
	for _, n := range c.Nodes {
		if n.PID() == 0 {
			return nil
		}
	}
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	tables, err := client.ListTables(ctx, proto.AppAvailable)
	if err != nil {
		return fmt.Errorf("onebox: list tables: %w", err)
	}
	serving := c.inService(ctx, client)
	for i := range tables {
		if tables[i].Envs[envDeny] != "" {
			continue
		}
		if err := c.waitTable(ctx, client, tables[i].AppName, min(int(tables[i].MaxReplicaCount), serving)); err != nil {
			return err
		}
	}
	return nil
}

// waitTable waits until every partition of a table has the given number of members, or as many as
// there are replica servers.
func (c *Cluster) waitTable(ctx context.Context, client *clientlib.Client, name string, members int) error {
	return c.waitFor(ctx, c.Nodes, "table "+name, func(ctx context.Context) error {
		// Keep each attempt short, so that a daemon that died is noticed.
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		err := client.WaitHealthy(attempt, name, c.members(members))
		if err != nil && paused(ctx, client, name) {
			return nil // the other half of its partitions appears when the split resumes
		}
		return err
	})
}

// paused reports whether the split of a table has been paused.
func paused(ctx context.Context, client *clientlib.Client, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, parents, err := admin.New(client).SplitStatus(ctx, name)
	if err != nil {
		return false // it is not being split
	}
	for _, status := range parents {
		if status == proto.SplitPaused {
			return true
		}
	}
	return false
}
