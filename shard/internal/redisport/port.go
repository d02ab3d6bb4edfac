// Package redisport connects package redisserver, which knows only the protocol, to a replica
// server: to its sessions, logins and audit log (Client), and to the Pub/Sub of its other loops and
// of other servers (Broker). On a primary it turns mutations into messages (Events) and into
// wake-ups of blocked commands (Waits). It also keeps the choice of a master current (Sentinel).
//
// It does not know partitions, and routes no request: package shard does.
package redisport

import (
	"context"
	"strconv"
	"strings"

	"pegasus/clientlib/admin"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/databases"
	"pegasus/shard/internal/duplicate"
	"pegasus/shard/internal/routes"
	"pegasus/shard/internal/sentinel"
	"pegasus/shard/redisserver"
)

// Config describes the replica server of a Port.
type Config struct {
	Life       context.Context // ends when the server stops
	Listen     string          // host:port for Redis clients
	Node       proto.NodeID
	Advertised proto.HostPort // of the native port
	Clock      *clustertime.Clock
	Home       *duplicate.Remotes // this cluster, as a client
	Metas      []string
}

// Port is a server's port for Redis clients.
type Port struct {
	*redisserver.Server
	config Config
	port   string
}

// New completes the settings of s with its routes, databases, ID and port.
func New(c Config, s *redisserver.Server) *Port {
	s.Routes = routes.New(c.Life, func(ctx context.Context, table string) (*proto.QueryCfgResponse, error) {
		return c.Home.QueryRouting(ctx, c.Metas, table)
	})
	if len(s.Tables) == 0 {
		s.Tables = []string{"temp"}
	}
	s.Catalog = databases.NewCatalog(c.Life, s.Tables, c.listDatabases)
	port := portOf(c.Listen)
	own, _ := strconv.Atoi(port)
	s.Self, s.Port, s.Apart = sentinel.RunID(c.Node), own, own-int(c.Advertised.Port)
	return &Port{Server: s, config: c, port: port}
}

// listDatabases implements databases.List.
func (c *Config) listDatabases(ctx context.Context) (names []string, err error) {
	client, err := c.Home.Client(c.Metas)
	if err != nil {
		return nil, err
	}
	tables, err := admin.New(client).ListTables(ctx, proto.AppAvailable, databases.Prefix, proto.PMTMatchPrefix)
	for i := range tables {
		if tables[i].RedisNumbered() {
			names = append(names, tables[i].AppName)
		}
	}
	return names, err
}

// Owns reports whether a connection arrived at the port. A nil Port owns none.
func (p *Port) Owns(s *loop.Session) bool {
	return p != nil && !s.Dialled && portOf(s.LocalAddr) == p.port
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }
