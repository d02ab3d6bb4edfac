package upgrade

import (
	"fmt"
	"regexp"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

const (
	spreadTable  = "spread"
	createSpread = "pegasus-shell create " + spreadTable + " -p 4 -e redis.layout=spread"
)

// wantSpreadRefused expects that new servers create no spread table before the finalization.
func (u *upgradeRun) wantSpreadRefused(version proto.ClusterVersion) {
	if version < clusterversion.SpreadLayout {
		u.w.Fails(u.t, createSpread, fmt.Sprint("redis.layout=spread needs cluster version ", clusterversion.SpreadLayout))
	}
}

// useSpread creates a spread table and, if the servers have Redis ports, writes across hash tags.
func (u *upgradeRun) useSpread() {
	u.w.Succeeds(u.t, createSpread)
	u.w.Cluster.Settle()
	ports, err := u.w.Cluster.Redis()
	u.w.Cluster.Must(err)
	for _, address := range ports { // each server must have learned of the finalization
		fixture.DialRedis(u.t, address).Expect(
			[2]string{"SELECT " + spreadTable, `^\+OK`},
			[2]string{"MSET a 1 b 2 c 3", `^\+OK`},
			[2]string{"RENAME a d", `^\+OK`},
			[2]string{"MGET a b c d", regexp.QuoteMeta("*4\r\n$-1\r\n$1\r\n2\r\n$1\r\n3\r\n$1\r\n1\r\n")},
		)
	}
}
