package shard

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/testenv"
)

func TestClosedCopyPortIsReportedByAPeer(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1}, func(o *Options) { o.CheckInterval = 200 * time.Millisecond })
	source := g.nodes[1].node
	source.transfers.Close()
	testenv.Succeeds(t, "the peer reports the port", func() error {
		list := g.nodes[0].node.problems.List()
		for _, p := range list {
			if p.Name == problem.CopyPortUnreachable.Name && p.Subject == source.transferAddress.String() && strings.Contains(p.Detail, "refused") {
				return nil
			}
		}
		return fmt.Errorf("its problems are %+v", list)
	})
}

func TestOnlyARedisPortOnTheAdvertisedHostIsChecked(t *testing.T) {
	for _, c := range []struct {
		node, redis string
		want        bool
	}{
		{"0.0.0.0:1", "0.0.0.0:2", true},
		{"0.0.0.0:1", "[::]:2", true},
		{"0.0.0.0:1", ":2", true},
		{"0.0.0.0:1", "db1:2", true},
		{"127.0.0.2:1", "127.0.0.2:2", true},
		{"0.0.0.0:1", "127.0.0.1:2", false},
		{"127.0.0.2:1", "127.0.0.3:2", false},
	} {
		o := Options{Listen: c.node, Advertise: "db1:1", Redis: Redis{Listen: c.redis}}
		if got := o.redisOnAdvertisedHost(); got != c.want {
			t.Errorf("node on %s, Redis on %s: %v", c.node, c.redis, got)
		}
	}
}
