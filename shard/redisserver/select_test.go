package redisserver

import (
	"context"
	"strings"
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/databases"
)

// newUnansweredHost has the listed table t, and meta servers that never list the other databases.
func newUnansweredHost(t *testing.T) *fakeHost {
	h := newFakeHost(t, 1)
	s := h.conn.server
	s.AllowFlush = true
	s.Catalog = databases.NewCatalog(t.Context(), s.Tables, func(ctx context.Context) ([]string, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})
	return h
}

func TestUnknownListOfDatabasesCausesNoWrongWrite(t *testing.T) {
	t.Parallel()
	h := newUnansweredHost(t)
	h.expect([][2]string{
		{"set a 1;flushall", "^-ERR ERR_TIMEOUT .* nothing was deleted"},
		{"select 0;info keyspace", "db0:keys=1,"},
		{"config get databases", `\$1 1$`},
	})
	got := h.lastReply("select 3;set a 2")
	for steps := 0; h.closed == nil && steps < 1000; steps++ {
		h.step()
	}
	if !strings.HasPrefix(got, "-LOADING ") || h.closed != errUnlisted {
		t.Errorf("got %q, and the connection ended with %v", got, h.closed)
	}
}

func TestNumbersByNameNeedTheClusterVersion(t *testing.T) {
	t.Parallel()
	h := newUnansweredHost(t)
	h.conn.server.ClusterVersion = func() proto.ClusterVersion { return clusterversion.NumberedDatabases - 1 }
	h.expect([][2]string{
		{"select 3", "^-ERR DB index is out of range: .*needs cluster version 6.*finalize_upgrade"},
		{"set a 1;flushall;dbsize", "^:0$"},
	})
}
