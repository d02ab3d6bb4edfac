package duplicate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

// Remotes holds this server's clients of other clusters. It is safe for concurrent use.
type Remotes struct {
	// Dial makes the connections. The default is the client library's dialer.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Resolve is clientlib.Options.Resolve.
	Resolve func(ctx context.Context, host string) ([]string, error)

	mu        sync.Mutex
	clients   map[string]*clientlib.Client // by the addresses of their metas
	tables    map[string]*clientlib.Table  // the last opened tables, by meta addresses and name
	limits    map[string]*rate.Limiter     // byte rate limits by cluster name
	receivers map[string]*capabilities     // by cluster name
	closed    bool
}

// Close ends all connections.
func (r *Remotes) Close() {
	r.mu.Lock()
	clients := r.clients
	r.clients, r.closed = nil, true
	r.mu.Unlock()
	for _, c := range clients {
		_ = c.Close() // always nil
	}
}

func (r *Remotes) client(metas []string) (*clientlib.Client, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := strings.Join(metas, ",")
	if c := r.clients[key]; c != nil {
		return c, nil
	}
	if r.closed {
		return nil, clientlib.ErrClosed
	}
	silent := slog.New(slog.DiscardHandler) // query_dup reports the errors
	c, err := clientlib.Dial(clientlib.Options{Metas: metas, Timeout: callTimeout, Dial: r.Dial, Resolve: r.Resolve, Logger: silent})
	if err != nil {
		return nil, err
	}
	if r.clients == nil {
		r.clients = map[string]*clientlib.Client{}
	}
	r.clients[key] = c
	return c, nil
}

// Client returns the client of the cluster with these metas. The caller must not close it.
func (r *Remotes) Client(metas []string) (*clientlib.Client, error) { return r.client(metas) }

// OpenTable opens a table of the cluster with these metas.
func (r *Remotes) OpenTable(ctx context.Context, metas []string, table string) (*clientlib.Table, error) {
	c, err := r.client(metas)
	if err != nil {
		return nil, err
	}
	return c.OpenTable(ctx, table)
}

// limit returns the rate limiter of a duplication's cluster, or nil if it has no limit.
func (r *Remotes) limit(d *proto.TableDuplication) *rate.Limiter {
	if d.Rate <= 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.limits[d.Cluster]
	if l == nil {
		if r.limits == nil {
			r.limits = map[string]*rate.Limiter{}
		}
		l = rate.NewLimiter(0, rateBurst)
		r.limits[d.Cluster] = l
	}
	l.SetLimit(rate.Limit(d.Rate))
	return l
}

// capabilitiesOf returns the record of a cluster's capabilities.
func (r *Remotes) capabilitiesOf(cluster string) *capabilities {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.receivers == nil {
		r.receivers = map[string]*capabilities{}
	}
	if r.receivers[cluster] == nil {
		r.receivers[cluster] = new(capabilities)
	}
	return r.receivers[cluster]
}

// rateBurst exceeds the size of any request.
const rateBurst = 64 << 20

// open opens the remote table. A missing table is created only before a full copy, because the log
// alone would produce a table that only looks complete. With known, a cached table is returned
// without querying the remote meta servers.
func (r *Remotes) open(ctx context.Context, d *proto.TableDuplication, app *proto.AppInfo, create, known bool) (*clientlib.Table, error) {
	key := strings.Join(d.Metas, ",") + "/" + d.Table
	r.mu.Lock()
	t := r.tables[key]
	r.mu.Unlock()
	if t != nil && known {
		return t, nil
	}
	t, err := r.find(ctx, d, app, create)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tables == nil {
		r.tables = map[string]*clientlib.Table{}
	}
	r.tables[key] = t
	if err != nil {
		delete(r.tables, key)
	}
	return t, err
}

func (r *Remotes) find(ctx context.Context, d *proto.TableDuplication, app *proto.AppInfo, create bool) (*clientlib.Table, error) {
	if len(d.Metas) == 0 {
		return nil, refusal{fmt.Errorf("no cluster is known as %s; `add_cluster` makes one known", d.Cluster)}
	}
	c, err := r.client(d.Metas)
	if err != nil {
		return nil, err
	}
	t, err := c.OpenTable(ctx, d.Table)
	if err == nil && t.RedisLayout() != app.RedisLayout() {
		return nil, refusal{fmt.Errorf("table %q of cluster %q has another %s than this one: clients of Redis would not find their keys there",
			d.Table, d.Cluster, proto.EnvRedisLayout)}
	}
	if !errors.Is(err, clientlib.ErrNoTable) || !create {
		return t, err
	}
	spec := clientlib.TableSpec{Name: d.Table, Partitions: app.PartitionCount, Replicas: d.Replicas, Envs: remoteSettings(app.Envs), IfMissing: true}
	if _, err := c.CreateTable(ctx, spec); errors.Is(err, proto.ErrInvalidParameters) {
		return nil, refusal{fmt.Errorf("cluster %q refuses a table %q with %d replicas and %d partitions: it needs as many servers as replicas, "+
			"and its meta servers may allow less", d.Cluster, d.Table, d.Replicas, app.PartitionCount)}
	} else if errors.Is(err, proto.ErrACLDeny) {
		return nil, refusal{errNoGrant(d)}
	} else if errors.Is(err, proto.ErrNotImplemented) { // its cluster version lacks the layout
		return nil, refusal{fmt.Errorf("cluster %q refuses the table %q: %w", d.Cluster, d.Table, err)}
	} else if err != nil {
		return nil, fmt.Errorf("cannot create table %q with %d replicas in cluster %q: %w", d.Table, d.Replicas, d.Cluster, err)
	}
	return c.OpenTable(ctx, d.Table)
}

// remoteSettings returns the settings for a table created in the other cluster. It omits those that
// limit or route local clients, or trigger actions.
func remoteSettings(envs map[string]string) map[string]string {
	envs = maps.Clone(envs)
	maps.DeleteFunc(envs, func(key, _ string) bool {
		for _, own := range []string{
			"duplication.", "restore.", "backup.", "manual_compact.", "default_ttl", "replica.deny_client_request", "replica.write_throttling",
			"replica.read_throttling", "replica.backup_request_throttling", "replica_access_controller.", "user_specified_compaction",
			proto.EnvReplacement, proto.EnvLocalReads,
		} {
			if strings.HasPrefix(key, own) {
				return true
			}
		}
		return false
	})
	return envs
}

// callTimeout is the timeout of one request including retries; a round takes at most twice as long.
const callTimeout = 5 * time.Second
