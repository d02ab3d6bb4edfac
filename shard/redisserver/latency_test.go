package redisserver

import (
	"testing"
	"time"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/loopstall"
)

func TestLatencyShowsAndResetsTheStallsOfAllServers(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for i, causes := range []loopstall.Breakdown{
		{loopstall.Disk: 900 * time.Millisecond}, {loopstall.Disk: 200 * time.Millisecond}, {loopstall.GC: 300 * time.Millisecond},
	} {
		f.loops[i].Server.Stalls.Add(loopstall.Stall{At: time.Unix(int64(100+i), 0), Total: causes[causes.Main()], Causes: causes})
	}
	f.connect(0, "ann").expect([][2]string{
		{"latency latest", "^-NOPERM"}, {"latency reset", "^-NOPERM"}, {"latency histogram get", `^\*0$`},
		{"latency history", "wrong number of arguments"}, {"latency graph x", "unknown subcommand"},
	})
	admin := f.connect(0, "admin")
	admin.expect([][2]string{
		{"latency latest", `^\*2 \*4 \$9 loop-disk :101 :200 :900 \*4 \$7 loop-gc :102 :300 :300$`},
		{"latency history loop-disk", `^\*2 \*2 :100 :900 \*2 :101 :200$`},
		{"latency history command", `^\*0$`},
		{"latency reset loop-gc command", "^:1$"},
		{"latency latest", `^\*1 \*4 \$9 loop-disk :101 `},
	})
	f.conn.server.ClusterVersion = func() proto.ClusterVersion { return clusterversion.ClusterLatency - 1 }
	admin.expect([][2]string{{"latency latest", `^\*1 \*4 \$9 loop-disk :100 :900 :900$`}, {"latency reset", "^:1$"}, {"latency latest", `^\*0$`}})
}
