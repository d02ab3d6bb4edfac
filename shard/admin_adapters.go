package shard

import (
	"os"
	"time"

	"pegasus/netcore/login/kerberos/replay"
	"pegasus/netcore/loop"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/admin"
	"pegasus/shard/internal/network/metalink"
	"pegasus/shard/internal/observability/hotkey"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/storage/compaction"
	"pegasus/shard/redisserver"
)

// Adapters that expose the server, its loops and its replicas to package admin.

func (n *Node) newAdmin() *admin.Server {
	host, err := os.Hostname()
	if err != nil {
		host = n.advertised.Host
	}
	c := admin.Config{
		Process: export.Process{Cluster: n.opts.ClusterName, Role: "replica", Host: host, Port: int(n.advertised.Port)},
		Address: string(n.server), Version: Version, Commit: Commit, Build: build(), Started: n.started, Metas: n.metas, Cluster: n.cluster.UUID,
		Text: n.opts.ConfigText, Life: n.life, Stats: n.Stats, Collector: n.collector, Slow: n.slow, Stalls: n.stalls, Disks: n.disks, Cleaner: n.cleaner,
		Copies: n.transferBudget, CopyRate: n.opts.TransferRate, Pages: n.pages, Background: n.background, AddDisk: n.addDisk,
		Logger: n.logger, Redis: n.redisStatus, Readiness: n.readiness.State,
		SlowAfter: func(d time.Duration) { // for the tables that do not set their own
			n.slowAfter.Store(int64(d))
			n.forPartitions((*partition).setSlowAfter)
		},
		AskAll: func(home admin.Loop, each func(int, admin.Loop), done func()) {
			n.askAll(home.Post, func(sh *Shard) { each(int(sh.id), adminLoop{sh}) }, done)
		},
	}
	for _, sh := range n.shards {
		c.Loops = append(c.Loops, adminLoop{sh})
	}
	n.opts.Login.ShareReplayCache(replay.NewClient(n.life, n.opts.dialer(), n.metas.Current, n.logger).Claim)
	return admin.New(c)
}

func (n *Node) redisStatus() redisserver.Status {
	if n.redis == nil {
		return redisserver.Status{Databases: []string{}, Clients: []redisserver.Client{}}
	}
	return n.redis.Status()
}

type adminLoop struct{ *Shard }

func (l adminLoop) Post(fn func())            { l.call(fn) }
func (l adminLoop) Now() int64                { return l.loop.Now() }
func (l adminLoop) Replies() *session.Replies { return &l.replies }
func (l adminLoop) Tables() metalink.Tables   { return l.described() }
func (l adminLoop) Deny(deny bool)            { l.denying = deny }
func (l adminLoop) Denies() bool              { return l.denying }

func (l adminLoop) Settings(app int32) proto.TableSettings { return l.tables[app] }

func (l adminLoop) Trace(c *session.Call, args []string) error { return l.startTrace(c, args) }

func (l adminLoop) Auditor(d *session.Dest) admin.Auditor { return l.auth.AuditorOf(d) }
func (l adminLoop) EachSession(fn func(*loop.Session))    { l.loop.EachSession(fn) }

func (l adminLoop) Each(fn func(admin.Replica)) {
	for _, p := range l.partitions {
		fn(adminReplica{p})
	}
}

func (l adminLoop) Find(g proto.GPID) admin.Replica {
	if p := l.partitions[g]; p != nil {
		return adminReplica{p}
	}
	return nil
}

type adminReplica struct{ *partition }

func (r adminReplica) App() *proto.AppInfo              { return &r.app }
func (r adminReplica) Open() bool                       { return r.life.Open() }
func (r adminReplica) Alone() bool                      { return len(r.assigned.Wanted().Secondaries) == 0 }
func (r adminReplica) Compactions() *compaction.History { return &r.compact.History }
func (r adminReplica) Quarantine(reason string)         { r.quarantine(reason) }

func (r adminReplica) Hot(t proto.HotkeyType) *hotkey.Counter {
	if t == proto.HotkeyWrite {
		return &r.hotWrites
	}
	return &r.hotReads
}

func (r adminReplica) Info() proto.ReplicaInfo {
	is, compact := r.report(), r.compactStatus()
	return proto.ReplicaInfo{
		PID: r.gpid, Ballot: is.Ballot, Status: r.status(), LastCommittedDecree: is.Committed, LastPreparedDecree: is.Prepared,
		LastDurableDecree: is.Durable, AppType: r.app.AppType, DiskTag: r.dir.Tag, ManualCompactStatus: &compact,
	}
}

func (r adminReplica) Migrate(req *proto.ReplicaDiskMigrateRequest) (proto.ErrCode, string) {
	return migrate(r.partition, req)
}
