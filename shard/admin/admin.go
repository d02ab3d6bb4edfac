// Package admin serves a replica server's administrative interface: the admin RPCs, remote commands
// and HTTP pages.
//
// A request that no single loop can answer goes to all of them. Each writes to its own slot, so
// nothing is locked, and the loop that has the session replies when the last one has finished. A
// request about one replica goes to the loop that owns it.
package admin

import (
	"context"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/access"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/lane"
	"pegasus/netcore/loop"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/transfer"
	"pegasus/shard/internal/network/metalink"
	"pegasus/shard/internal/observability/hotkey"
	"pegasus/shard/internal/observability/loopstall"
	"pegasus/shard/internal/observability/monitor"
	"pegasus/shard/internal/observability/readiness"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/storage/compaction"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/redisserver"
)

// Loop is one event loop of the server with its replicas. All methods except Post must be called on
// that loop.
type Loop interface {
	// Post schedules fn on the loop. It may be called from any goroutine. Nothing runs once the
	// loop has stopped.
	Post(fn func())
	Now() int64
	Replies() *session.Replies
	// Auditor returns the function that writes audit records for the client of a request.
	Auditor(d *session.Dest) Auditor

	Each(fn func(Replica))
	Find(g proto.GPID) Replica // nil when it is not here
	// Tables returns the tables that the replicas remember; Settings returns a table's settings as
	// the meta servers sent them.
	Tables() metalink.Tables
	Settings(app int32) proto.TableSettings

	EachSession(fn func(*loop.Session))
	// Deny starts or stops ignoring client requests.
	Deny(bool)
	Denies() bool
	// Trace performs a request and replies with its latency breakdown. The caller must report an
	// error.
	Trace(c *session.Call, args []string) error
}

// Replica is one replica, on the loop that owns it.
type Replica interface {
	Info() proto.ReplicaInfo
	App() *proto.AppInfo
	Open() bool  // it takes part in its group
	Alone() bool // there is no other member
	Compactions() *compaction.History
	Hot(t proto.HotkeyType) *hotkey.Counter
	Oversized() string                    // the requests that are too large for spread, as JSON
	VisibleTo(who *access.Principal) bool // who may see the names of its keys

	// KeepCheckpoint starts a checkpoint that is retained. It returns false if one is in progress.
	KeepCheckpoint() bool
	// Quarantine takes the replica out of service as if its store had failed.
	Quarantine(reason string)
	// Migrate starts moving the replica to another data directory.
	Migrate(req *proto.ReplicaDiskMigrateRequest) (proto.ErrCode, string)
}

// Config connects a Server to its replica server.
type Config struct {
	Process         export.Process
	Address         string // advertised host:port
	Version, Commit string
	Build           string // version and libraries, for display
	Started         time.Time
	Metas           *metalink.Members
	Cluster         func() proto.ClusterUUID
	Text            string // the effective configuration, as TOML

	Loops []Loop
	// AskAll calls each on every loop, with the loop's index, and then done on home.
	AskAll    func(home Loop, each func(i int, l Loop), done func())
	Life      context.Context // ends when the server stops
	Stats     func() monitor.Stats
	Redis     func() redisserver.Status
	Readiness func() readiness.State
	Collector *monitor.Collector
	Slow      *slowlog.Log
	Stalls    *loopstall.Recorder
	Disks     *datadir.Set
	Cleaner   *datadir.Cleaner
	Copies    *transfer.Budget
	CopyRate  int64 // bytes per second, as configured

	Pages      *lane.Lane // pages are made here, one at a time
	Background *lane.Lane
	// AddDisk adds an empty data directory. It blocks.
	AddDisk func(datadir.Spec) (proto.ErrCode, error)
	// SlowAfter sets the threshold of the slow log.
	SlowAfter func(time.Duration)
	Logger    *zap.Logger
}

// Server handles the requests. All methods except Page must be called on the loop that has the
// session.
type Server struct {
	Config
	config *httpfront.Config // belongs to the lane of pages
}

// New returns the server; nothing is started.
func New(c Config) *Server {
	s := &Server{Config: c}
	s.config = s.newConfig()
	return s
}

func (s *Server) owner(g proto.GPID) Loop { return s.Loops[proto.Placement(g, len(s.Loops))] }
