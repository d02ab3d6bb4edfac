package redisserver

import (
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestDumpAndRestoreNeedTheClusterVersion(t *testing.T) {
	t.Parallel()
	h := newTableHost(t)
	h.conn.server.ClusterVersion = func() proto.ClusterVersion { return clusterversion.HistoryChecksums }
	h.expect([][2]string{
		{"dump a", "^-ERR 'dump' needs cluster version 6"},
		{"multi;set a 1;restore a 0 payload", "^-ERR 'restore' needs cluster version 6"},
		{"exec", "^-EXECABORT"},
	})
}
