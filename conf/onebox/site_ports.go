package onebox

import (
	"os"
	"path/filepath"
	"strings"
)

const (
	// copyPort is outside the range that Linux gives to outgoing connections.
	copyPort = 24801
	// maxShards is the limit of node.shards.
	maxShards = 256
)

// optionalPorts are the ports that the files of an existing site may lack. 0 means no such key.
type optionalPorts struct{ shards, copies, sentinel int }

// optionalPorts leaves out a port if dir has only servers without its key: their firewalls may
// block it, so added hosts do without.
func (s Site) optionalPorts(dir string) optionalPorts {
	var existing string
	for _, h := range s.Hosts {
		text, _ := os.ReadFile(filepath.Join(dir, h, replicaFile)) // Write reports an unreadable file
		existing += string(text)
	}
	port := func(key string, number int) int {
		if existing != "" && !strings.Contains(existing, key) {
			return 0
		}
		return number
	}
	return optionalPorts{port("shard_port_base", shardPort), port("transfer_listen", copyPort), port("sentinel_listen", s.SentinelPort)}
}

// ShardPortBase returns the node.shard_port_base that Write gives the servers in dir, or 0.
func (s Site) ShardPortBase(dir string) int { return s.optionalPorts(dir).shards }

// PortRange is a range of TCP ports that a firewall must admit.
type PortRange struct {
	First, Last int // both 0 for a port that is picked at each start
	Peers       string
	Purpose     string
}

// Ports returns the ports of the servers that Write puts into dir.
func (s Site) Ports(dir string) []PortRange {
	const everyone, servers, clients = "clients and servers", "servers", "clients"
	optional := s.optionalPorts(dir)
	list := []PortRange{
		{metaPort, metaPort, everyone, "meta server and console"},
		{raftPort, raftPort, servers, "Raft between meta servers"},
		{repPort, repPort, everyone, "replica server"},
		{optional.copies, optional.copies, servers, "replica copies"},
	}
	if optional.shards != 0 {
		list = append(list, PortRange{optional.shards, optional.shards + maxShards - 1, everyone, "event loops, one port per CPU"})
	}
	if s.RedisPort != 0 {
		list = append(list, PortRange{s.RedisPort, s.RedisPort, everyone, "Redis"})
	}
	if optional.sentinel != 0 {
		list = append(list, PortRange{optional.sentinel, optional.sentinel, clients, "Redis Sentinel"})
	}
	return list
}
