//go:build cgo

package simulated

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/metasvc"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/simnet"
	"pegasus/shard"
	"pegasus/shard/sim/simcluster"
)

// The daemons' translation of configuration files cannot be imported. These are the lines of
// MetaExtra and ReplicaExtra that simulated tests use.
var (
	metaLines = map[string]func(*metasvc.Options){
		`grace = "10m"`:                      func(o *metasvc.Options) { o.Grace = 10 * time.Minute },
		`min_live_nodes = 1`:                 func(o *metasvc.Options) { o.MinLiveNodes = 1 },
		`live_percentage = 0`:                func(o *metasvc.Options) { o.LivePercentage = 0 },
		`live_percentage = 1`:                func(o *metasvc.Options) { o.LivePercentage = 1 },
		`probe_interval = "1s"`:              func(o *metasvc.Options) { o.ProbeInterval = time.Second },
		`stale_replica_delay = "1s"`:         func(o *metasvc.Options) { o.StaleDelay = time.Second },
		`recover_from_replica_server = "no"`: func(o *metasvc.Options) { o.Recovering = false },
	}
	replicaLines = map[string]func(*shard.Options){
		`lease = "8s"`:  func(o *shard.Options) { o.Timing.Lease = 8 * time.Second },
		`grace = "10s"`: func(o *shard.Options) { o.Timing.Grace = 10 * time.Second },
	}
)

func configure[O any](t *testing.T, o *O, text string, known map[string]func(*O)) {
	for line := range strings.SplitSeq(text, "\n") {
		if set := known[line]; set != nil {
			set(o)
		} else if line != "" && line[0] != '[' {
			t.Errorf("package simulated does not know the setting %s", line)
		}
	}
}

// translate ignores Steady, Sync and SmallLog, which only make up for a slow machine.
func translate(t *testing.T, o onebox.Options, latency time.Duration) simcluster.Options {
	if o.Secure || o.TLS || o.Encrypted || o.DevDatabases || o.Zones != nil || o.Dir != "" {
		t.Fatalf("a simulated cluster cannot have the options %+v", o)
	}
	return simcluster.Options{
		Seed: testenv.Seed(t), MetaCount: cmp.Or(o.Metas, 3), ReplicaCount: o.Replicas, Logins: o.Logins, SyncTime: latency,
		Links: simnet.Options{Latency: latency, Turn: latency / 10, Window: 1 << 20},
		Meta: func(m *metasvc.Options) {
			m.ProbeInterval, m.LoginsRequired = 10*time.Second, o.Logins
			configure(t, m, o.MetaExtra, metaLines)
		},
		Replica: func(r *shard.Options) {
			r.Shards, r.ShardPort = cmp.Or(o.Shards, 1), 35000
			r.Log.SegmentSize, r.Log.MaxPending, r.Log.MaxRecord = 2<<20, 1<<20, 512<<10
			r.Redis.SentinelNames = []string{"mymaster"}
			for _, table := range o.Tables {
				r.Redis.Tables = append(r.Redis.Tables, table.Name)
			}
			configure(t, r, o.ReplicaExtra, replicaLines)
		},
	}
}
