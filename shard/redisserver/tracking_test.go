package redisserver

import (
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestTrackingNeedsTheClusterVersion(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	h.conn.server.ClusterVersion = func() proto.ClusterVersion { return clusterversion.ClientTracking - 1 }
	h.expect([][2]string{
		{"client tracking on", "^-ERR CLIENT TRACKING needs cluster version 6"},
		{"client tracking off", `^\+OK$`},
		{"client getredir", "^:-1$"},
	})
}
