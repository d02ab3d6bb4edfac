package clientlib

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/proto"
)

// TableSpec describes a table to create. Only Name is required.
type TableSpec struct {
	Name string
	// Partitions should be a power of two, which all clients accept. Default 4.
	Partitions int32
	// Replicas is the number of copies. Default 3. Only in a development cluster, which has the
	// cluster_name "onebox", the default is at most the number of replica servers.
	Replicas         int32
	Envs             map[string]string
	AtomicIdempotent bool
	// IfMissing makes it no error that the table exists with the numbers that are given.
	IfMissing bool
}

// DropTable removes a table. Its data is kept for the time that the servers are configured to hold dropped tables.
func (c *Client) DropTable(ctx context.Context, name string) error {
	req := proto.DropAppRequest{AppName: name}
	var resp proto.DropAppResponse
	return c.ask(ctx, &question{
		code: proto.CodeCMDropApp, table: name, request: &req, response: &resp,
		verdict: func() (proto.ErrCode, *string) { return resp.Err, noTable(resp.Err, name) },
	})
}

// noTable is the hint to an error that says that there is no table of a name.
func noTable(err proto.ErrCode, name string) *string {
	hint := ""
	if err == proto.ErrAppNotExist || err == proto.ErrObjectNotFound {
		hint = fmt.Sprintf("no table %q", name)
	}
	return &hint
}

// ListTables returns the tables of a status; AppInvalid means all.
func (c *Client) ListTables(ctx context.Context, status proto.AppStatus) ([]proto.AppInfo, error) {
	req := proto.ListAppsRequest{Status: status}
	var resp proto.ListAppsResponse
	err := c.ask(ctx, &question{
		code: proto.CodeCMListApps, request: &req, response: &resp,
		verdict: func() (proto.ErrCode, *string) { return resp.Err, resp.HintMessage },
	})
	return resp.Infos, err
}

// ListNodes returns the replica servers of a status; NodeInvalid means all.
func (c *Client) ListNodes(ctx context.Context, status proto.NodeStatus) ([]proto.NodeInfo, error) {
	req := proto.ListNodesRequest{Status: status}
	var resp proto.ListNodesResponse
	err := c.ask(ctx, &question{
		code: proto.CodeCMListNodes, request: &req, response: &resp,
		verdict: func() (proto.ErrCode, *string) { return resp.Err, nil },
	})
	return resp.Infos, err
}

// UpdateAppEnvs sets environment variables of a table. They reach the replicas a moment after it returns.
func (c *Client) UpdateAppEnvs(ctx context.Context, table string, envs map[string]string) error {
	req := proto.UpdateAppEnvRequest{AppName: table, Op: proto.AppEnvOpSet, Keys: slices.Sorted(maps.Keys(envs))}
	for _, k := range req.Keys {
		req.Values = append(req.Values, envs[k])
	}
	var resp proto.UpdateAppEnvResponse
	return c.ask(ctx, &question{
		code: proto.CodeCMUpdateAppEnv, table: table, request: &req, response: &resp,
		verdict: func() (proto.ErrCode, *string) {
			if resp.Err != proto.ErrOK {
				resp.HintMessage = whichEnv(&req, resp.HintMessage)
			}
			return resp.Err, &resp.HintMessage
		},
	})
}

// whichEnv adds to a hint that names a wrong value the variable that has it.
func whichEnv(req *proto.UpdateAppEnvRequest, hint string) string {
	for i, k := range req.Keys {
		if strings.Contains(hint, "'"+req.Values[i]+"'") && !strings.Contains(hint, k) {
			return k + ": " + hint
		}
	}
	return hint
}

// QueryConfig returns the configurations of all partitions of a table, in order.
func (c *Client) QueryConfig(ctx context.Context, table string) (*proto.QueryCfgResponse, error) {
	resp, err := c.queryConfig(ctx, table, nil, false, false)
	switch {
	case err != nil:
		return nil, err
	case c.denied(table, resp.Err) != nil:
		return nil, c.denied(table, resp.Err)
	case resp.Err != proto.ErrOK:
		return nil, Answered(proto.CodeCMQueryPartitionConfigByIndex, nil, resp.Err, *noTable(resp.Err, table))
	case len(resp.Partitions) == 0 || len(resp.Partitions) != int(resp.PartitionCount):
		return nil, classified{ErrRetriable, fmt.Errorf("clientlib: table %s: %d of %d partitions in the answer", table, len(resp.Partitions), resp.PartitionCount)}
	}
	return resp, nil
}

// leaderOf reads where a follower says the leader is: the primary of the only partition (spec wire 7).
// A listed IP address stands for the leader's name, so that the leader has one connection.
func (m *metaGroup) leaderOf(resp *proto.QueryCfgResponse) string {
	if len(resp.Partitions) != 1 {
		return ""
	}
	p := &resp.Partitions[0]
	m.mu.Lock()
	defer m.mu.Unlock()
	if ip := p.Primary.String(); slices.Contains(m.core.List(), ip) {
		return ip
	}
	return p.PrimaryAddress()
}

// healthPoll is how often WaitHealthy looks, probePatience how long one read may take then.
const (
	healthPoll    = 50 * time.Millisecond
	probePatience = 2 * time.Second
)

// WaitHealthy returns when every partition of the table has at least the given number of members and its primary
// answers a read, or with the last reason why not when ctx ends.
func (c *Client) WaitHealthy(ctx context.Context, table string, replicas int) error {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	var earlier error
	start := c.now()
	reported := start
	for {
		began := c.now()
		why := c.healthy(ctx, table, replicas)
		if why == nil {
			return nil
		}
		if c.pause(ctx, healthPoll) == nil {
			earlier = why
			if now := c.now(); now-start >= longWait && now-reported >= tellEvery {
				reported = now
				c.observe(Event{Kind: EventWaiting, Table: table, Took: now - start,
					Err: fmt.Errorf("table %s is not ready: %w", table, causeOf(why))})
			}
			continue
		}
		// A look that the end of ctx has cut short says nothing of the cluster.
		cut := errors.Is(why, ErrTimeout) || ctx.Err() != nil && errors.Is(why, ctx.Err())
		if cut && earlier != nil && c.now()-began < probePatience {
			why = earlier
		}
		return classified{ErrRetriable, fmt.Errorf("clientlib: table %s is not healthy: %w", table, causeOf(why))}
	}
}

func (c *Client) healthy(ctx context.Context, table string, replicas int) error {
	cfg, err := c.QueryConfig(ctx, table)
	if err != nil {
		return err
	}
	for i := range cfg.Partitions {
		p := &cfg.Partitions[i]
		primary := p.PrimaryAddress()
		if primary == "" || 1+len(p.Secondaries) < replicas {
			return fmt.Errorf("partition %v has primary %v and %d secondaries", p.PID, cmp.Or(primary, "invalid"), len(p.Secondaries))
		}
		if err := c.probe(ctx, p); err != nil {
			return fmt.Errorf("partition %v at %v: %w", p.PID, primary, causeOf(err))
		}
	}
	return nil
}

// probe reads a record, which need not exist, from the primary of a partition.
func (c *Client) probe(ctx context.Context, p *proto.PartitionConfiguration) error {
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	cn, err := c.node(p.PrimaryAddress()).connect(ctx)
	if err != nil {
		return err
	}
	call := newPending(proto.CodeTTL)
	// Servers of a split table, where the count is a power of two, refuse a hash of another
	// partition, and replace 0 by the hash of the key. The high bit keeps it from being 0.
	call.Hash = 1<<63 | uint64(p.PID.Part)
	defer call.release()
	call.Args = append(call.Args[:0], pingArgs...)
	err = call.await(ctx, c, func(call *Call) { c.startAt(cn, call, p.PID) })
	// A table that refuses reads by configuration is healthy all the same.
	if errors.Is(err, proto.ErrBusy) || errors.Is(err, proto.ErrACLDeny) {
		return nil
	}
	return err
}
