package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"

	"pegasus/conf"
	"pegasus/conf/package/hostcheck"
)

// checkHost checks whether this machine has what the server will need, and returns the exit code.
func checkHost(config string) int {
	c, err := conf.LoadReplica(config)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return exitFailed
	}
	if hostcheck.Run(context.Background(), os.Stdout, needs(c)) > 0 {
		return exitFailed
	}
	return 0
}

func needs(c *conf.Replica) hostcheck.Server {
	s := hostcheck.Server{
		Ports:     []hostcheck.Port{{Key: "node.listen", Address: c.Node.Listen}},
		Advertise: hostcheck.Port{Key: "node.advertise", Address: c.AdvertiseAddress()},
		Metas:     c.Metas,
		Files:     uint64(c.Limits.MaxSessions) * 8 / 7, // an eighth is reserved for stores and logs
		Memory:    int64(c.Store.BlockCache + c.Store.RowCache + c.Store.WriteBufferTotal),
	}
	if base := c.Node.ShardPortBase; base > 0 {
		host, _, _ := net.SplitHostPort(c.Node.Listen) // an address, as it was loaded
		for i := range c.Node.Shards {
			s.Ports = append(s.Ports, hostcheck.Port{Key: "node.shard_port_base", Address: net.JoinHostPort(host, strconv.Itoa(base+i))})
		}
	}
	for _, p := range []hostcheck.Port{{Key: "redis.listen", Address: c.Redis.Listen}, {Key: "redis.sentinel_listen", Address: c.Redis.SentinelListen}, {Key: "replication.transfer_listen", Address: c.Replication.TransferListen}, {Key: "debug.listen", Address: c.Debug.Listen}} {
		if p.Address != "" {
			s.Ports = append(s.Ports, p)
		}
	}
	logs := int64(c.Log.MaxTotalSize)
	for _, d := range c.Dirs() {
		dir := hostcheck.Dir{Key: "node.data_dirs", Path: d.Path, Reserve: int64(c.Limits.MinFreeDisk)}
		if d.Path == c.Log.Dir {
			dir.Logs, logs = logs, 0
		}
		s.Dirs = append(s.Dirs, dir)
	}
	if logs > 0 {
		s.Dirs = append(s.Dirs, hostcheck.Dir{Key: "log.dir", Path: c.Log.Dir, Reserve: int64(c.Limits.MinFreeDisk), Logs: logs})
	}
	return s
}
