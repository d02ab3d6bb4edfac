// Package redisport connects package redisserver, which knows only the protocol, to a replica
// server: to its sessions, logins and audit log (Client), and to the Pub/Sub of its other loops and
// of other servers (Broker). On a primary it turns mutations into messages (Events) and into
// wake-ups of blocked commands (Waits). It also keeps the choice of a master current (Sentinel).
//
// It does not know partitions, and routes no request: package shard does.
package redisport

import (
	"context"
	"strings"

	"pegasus/clientlib/admin"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/network/identity"
	"pegasus/shard/internal/redis/databases"
	"pegasus/shard/internal/redis/sentinel"
	"pegasus/shard/redisserver"
)

// Config describes the replica server of a Port.
type Config struct {
	Life       context.Context // ends when the server stops
	Redis      Endpoint
	Sentinel   Endpoint
	Node       proto.NodeID
	NodeListen string
	Advertised proto.HostPort // of the native port
	Clock      *clustertime.Clock
	Home       *duplicate.Remotes // this cluster, as a client
	Metas      []string
	Resolver   identity.Resolver
}

// Port is a server's port for Redis clients.
type Port struct {
	*redisserver.Server
	config Config
	offer  proto.RedisOffer
}

// New completes the settings of s with its databases, ID and ports.
func New(c Config, s *redisserver.Server) *Port {
	if len(s.Tables) == 0 {
		s.Tables = []string{"temp"}
	}
	s.Catalog = databases.NewCatalog(c.Life, s.Tables, c.listDatabases)
	offer := c.offer()
	s.Self, s.Port, s.Sentinel.Port = sentinel.RunID(c.Node), int(offer.Port), int(splitAddress(c.Sentinel.Listen).Port)
	return &Port{Server: s, config: c, offer: offer}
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

// Owns reports whether a connection arrived at the Redis port or the Sentinel listener. A nil Port
// owns none.
func (p *Port) Owns(s *loop.Session) bool {
	return p != nil && !s.Dialled && (p.config.Redis.accepted(s) || p.config.Sentinel.accepted(s))
}

func (e Endpoint) accepted(s *loop.Session) bool {
	return e.Listen != "" && portOf(s.LocalAddr) == portOf(e.Listen)
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }
