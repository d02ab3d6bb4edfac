package shard

import (
	"slices"

	"go.uber.org/zap"
)

// Configured implements metalink.Server.
func (s *metaServer) Configured() (settings map[string]string, databases []string) {
	if s.node.redis != nil {
		databases = s.node.redis.Tables
	}
	return s.node.opts.Agreed, databases
}

// SetDatabases implements metalink.Server.
func (s *metaServer) SetDatabases(tables []string) {
	port := s.node.redis
	if port == nil {
		return
	}
	before := port.Databases()
	if len(tables) == 0 {
		tables = before
	}
	if !slices.Equal(tables, before) {
		s.node.logger.Info("following the cluster's Redis databases", zap.Strings("tables", tables), zap.Strings("previous", before))
	}
	port.SetDatabases(tables)
}
