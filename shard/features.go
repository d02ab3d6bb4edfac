package shard

import (
	"time"

	"pegasus/consensus"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/archive"
	"pegasus/shard/internal/copies/backup"
	"pegasus/shard/internal/copies/bulkload"
	"pegasus/shard/internal/copies/changefeed"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/redis/tracking"
	"pegasus/shard/internal/request/auth"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/internal/storage/offline"
)

// features holds the per-loop state of the packages beside the data path. They see the shard as a
// featureHost and its partitions as featureReplicas, each through its own interface.
type features struct {
	auth         auth.Shard
	archiver     archive.Archiver
	checkpoints  backup.Checkpoints
	duplicator   duplicate.Scheduler
	changes      changefeed.Feed
	offline      offline.Replicas
	tracking     tracking.Hub
	loadPressure bulkload.LogBackpressure
}

func (sh *Shard) newFeatures() features {
	n, host := sh.node, featureHost{sh}
	return features{
		auth: auth.Shard{
			ID: sh.id, Other: func(id proto.ShardID) *auth.Shard { return &n.shards[id].auth },
			Loop: host, Replies: &sh.replies, Login: n.opts.Login, Guard: n.guard, TLS: n.opts.TLS, Audit: n.opts.Audit,
			Flush: n.opts.Redis.Flush, Checks: n.proving, Logger: sh.logger,
		},
		changes: changefeed.Feed{
			Loop: host, Log: sh.log, Replies: &sh.replies,
			Lane: func(job func() func()) { sh.lane(n.learning, func() message { return onLoop(job()) }) },
		},
		offline: offline.Replicas{
			Server: offline.Server{
				Node: n.id, Dirs: n.disks, Health: n.space, Problems: &n.problems, StoreOptions: n.recordedStoreOptions,
				Changed: n.statusChanged, Logger: n.logger,
			},
			Closed:     func(g proto.GPID) bool { return n.owner(g) == sh && sh.partitions[g] == nil },
			Background: host.Background, Logger: sh.logger,
		},
		tracking:    tracking.Hub{Loop: trackingLoop{host}},
		archiver:    archive.Archiver{Host: archiveHost{host}, Options: &n.opts.Backup, Logger: sh.logger},
		checkpoints: backup.Checkpoints{Host: checkpointHost{host}, Clock: n.clock},
		duplicator:  duplicate.Scheduler{Host: duplicationHost{host}, Clock: n.clock, Life: n.life, Remotes: &n.remotes, Logger: sh.logger},
	}
}

// featureHost has the methods that the features' views of a shard share.
type featureHost struct{ sh *Shard }

func (h featureHost) Now() int64                         { return h.sh.loop.Now() }
func (h featureHost) After(d time.Duration, fn func())   { h.sh.loop.After(d, fn) }
func (h featureHost) Recent() int64                      { return h.sh.recent() }
func (h featureHost) Wall() clustertime.Time             { return h.sh.loop.Wall() }
func (h featureHost) Read(j readlane.Job)                { h.sh.reads.Submit(j) }
func (h featureHost) Post(fn func())                     { h.sh.call(fn) }
func (h featureHost) Session(ref loop.Ref) *loop.Session { return h.sh.loop.Session(ref) }
func (h featureHost) EachSession(fn func(*loop.Session)) { h.sh.loop.EachSession(fn) }
func (h featureHost) Started() bool                      { return h.sh.started }
func (h featureHost) Stopping() bool                     { return h.sh.draining || h.sh.stopped }

// Background runs job in the background lane, and then the returned function on the loop.
func (h featureHost) Background(job func() (done func())) {
	h.sh.background(func() message { return onLoop(job()) })
}

// featureReplica is a partition as the features see it. The methods that only one of them uses are
// in that feature's file.
type featureReplica struct{ *partition }

func (r featureReplica) GPID() proto.GPID        { return r.gpid }
func (r featureReplica) Open() bool              { return r.life.Open() }
func (r featureReplica) Writable() bool          { return r.mayWrite() }
func (r featureReplica) Leased() bool            { return r.mayReadAt(false, r.shard.clock()) }
func (r featureReplica) Primary() bool           { return r.replica.Role() == consensus.Primary }
func (r featureReplica) Committed() proto.Decree { return r.replica.Committed() }
func (r featureReplica) CaughtUp() bool          { return r.committed.CaughtUp(r.replica.Committed()) }
