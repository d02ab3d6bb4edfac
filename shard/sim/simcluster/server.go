package simcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/metasvc"
	"pegasus/metasvc/core"
	"pegasus/netcore/access"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv/simnet"
	"pegasus/shard"
	"pegasus/shard/internal/copies/transfer"
)

// Every host has its own address, so all use the same ports.
const (
	metaPort, raftPort       = "34601", "34611"
	nativePort, transferPort = "34801", "34901"
	redisPort                = "6379"
)

// stopTimeout is that of the daemons.
const stopTimeout = 30 * time.Second

// Server is a meta server or a replica server with its host. One goroutine at a time may start or
// end it.
type Server struct {
	Name string
	IP   netip.Addr
	Disk *Disk       // nil for a meta server
	Node *shard.Node // nil unless it is a running replica server

	cluster *Cluster
	host    string // as others are given it
	dir     string
	zone    string
	joins   bool // node.join
	process *simnet.Process
	mount   *mount
	stop    func(context.Context) error // nil unless it runs
}

// Address is where the server takes native requests.
func (s *Server) Address() string {
	if s.Disk == nil {
		return s.address(metaPort)
	}
	return s.address(nativePort)
}

// RedisAddress is the Redis port of a replica server.
func (s *Server) RedisAddress() string { return s.address(redisPort) }

func (s *Server) address(port string) string { return net.JoinHostPort(s.host, port) }

// Running reports whether the server has been started and not ended.
func (s *Server) Running() bool { return s.stop != nil }

// Start starts a server that is not running, with the files that it has left.
func (s *Server) Start() error {
	s.process = s.cluster.Network.Start(s.IP)
	s.cluster.logs.mute(s.Name, false)
	logger, clock := s.cluster.logger.Named(s.Name), new(timesource.Source)
	settings := login.Settings{Clock: clock}
	if s.cluster.Logins {
		settings.Mode, settings.Secret = access.Required, clusterSecret
	}
	logins, err := login.NewAuthenticator(settings)
	if err == nil && s.Disk == nil {
		err = s.startMeta(logins, clock, logger)
	} else if err == nil {
		err = s.startReplica(logins, clock, logger)
	}
	if err != nil {
		s.process.Kill(false)
		return fmt.Errorf("%s does not start: %w", s.Name, err)
	}
	return nil
}

func (s *Server) startMeta(logins *login.Authenticator, clock *timesource.Source, logger *zap.Logger) error {
	raft, err := s.process.Listen(s.address(raftPort))
	if err != nil {
		return err
	}
	o := metasvc.Options{
		Options: core.Options{
			ClusterName: clusterName, Level: proto.LevelSteady, MinLiveNodes: 1, LivePercentage: 65, MinReplicas: 1, MaxReplicas: 5,
			HoldSeconds: 7 * 86400, Grace: 3 * time.Second, AssignDelay: 10 * time.Minute, AddsPerNode: 10,
			StaleDelay: 10 * time.Minute, DeletionDelay: time.Hour, BalancePeriod: 10 * time.Second,
		},
		Listen: s.Address(), Advertise: s.Address(), DataDir: filepath.Join(s.dir, "data"), Logger: logger, TimeSource: clock, OnFatal: s.fatal(),
		Door: logins, RaftListen: logins.Listen(raft, transfer.Refusal), Network: s.process, Resolver: s.process.Resolver(),
	}
	o.Join = s.joins
	for _, m := range s.cluster.metas() {
		o.Peers = append(o.Peers, metasvc.Peer{Address: m.Address(), Raft: m.address(raftPort)})
	}
	if s.cluster.Meta != nil {
		s.cluster.Meta(&o)
	}
	m, err := metasvc.Start(o)
	if err == nil {
		s.stop = func(context.Context) error { return m.Stop() }
	}
	return err
}

func (s *Server) startReplica(logins *login.Authenticator, clock *timesource.Source, logger *zap.Logger) (err error) {
	s.mount = &mount{Disk: s.Disk}
	o := shard.Options{
		ClusterName: clusterName, Listen: s.Address(), TransferListen: s.address(transferPort), Metas: s.cluster.metaAddresses(),
		DataDirs: s.Disk.dataDirs(), MinFree: diskSize, Shards: 1, Zone: s.zone,
		Limits: shard.Limits{MaxFrame: 4 << 20, MaxWrite: 2 << 20, MaxSessions: 1000, MaxInbound: 8 << 20, MaxOutbound: 16 << 20},
		Log: mutlog.Options{
			Sync: mutlog.SyncGroup, SegmentSize: 256 << 10, TotalSize: 16 << 20, MaxPending: 128 << 10, MaxRecord: 64 << 10,
			MaxLarge: engine.MaxMutationLen, MaxPartitions: 256,
		},
		Window: consensus.Limits{Mutations: 1024, Bytes: 16 << 20, Largest: engine.MaxMutationLen},
		Store:  rocks.Options{Substitute: s.mount.openStore}, Shared: rocks.SharedOptions{BlockCacheBytes: 1 << 20, MemtableBytes: 32 << 20},
		Reads: rrdb.DefaultLimits, Timing: consensus.DefaultTiming(),
		Redis:          shard.Redis{Listen: s.RedisAddress(), Flush: true},
		BeaconInterval: time.Second, AckTimeout: 3 * time.Second, DialTimeout: time.Second,
		Login: logins, TimeSource: clock, Logger: logger, OnFatal: s.fatal(), Network: s.process, FS: s.mount,
	}
	if s.cluster.Replica != nil {
		s.cluster.Replica(&o)
	}
	s.Node, err = shard.Start(o)
	if err == nil {
		s.stop = s.Node.Stop
	}
	return err
}

func (s *Server) fatal() func(error) {
	return func(err error) { s.cluster.fail(fmt.Errorf("%s has failed: %w", s.Name, err)) }
}

// Wipe erases the files of a server that is not running.
func (s *Server) Wipe() error {
	if s.Disk != nil {
		s.Disk = newDisk(s.dir, s.cluster.Seed, &s.cluster.Options)
	}
	return os.RemoveAll(s.dir)
}

// Pause stops the process until the returned function is called. Work in its lanes goes on.
func (s *Server) Pause() (resume func()) { return s.process.Pause() }

// Stop ends a running server as SIGTERM does.
func (s *Server) Stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	defer s.process.Kill(false)
	stop := s.stop
	s.stop, s.Node = nil, nil
	return stop(ctx)
}

// Kill ends a running server as SIGKILL does. It returns when the server can be started again.
func (s *Server) Kill() error { return s.crash(nil) }

// PowerOff is Kill, except that peers notice nothing, and that the log loses the unsynced writes
// that r draws.
func (s *Server) PowerOff(r *rand.Rand) error { return s.crash(r) }

// crash cannot end goroutines. So it saves the files of the server, cuts it off, stops it, and then
// restores the files.
func (s *Server) crash(powerLoss *rand.Rand) error {
	time.Sleep(time.Nanosecond) // time advances only when no goroutine is in the middle of its work
	saved := s.dir + ".crashed"
	err := os.CopyFS(saved, os.DirFS(s.dir))
	s.cluster.logs.mute(s.Name, true)
	s.process.Kill(powerLoss != nil)
	if s.Disk != nil {
		s.mount.crash()
		if powerLoss != nil {
			s.Disk.logs.PowerLoss(powerLoss)
		}
	}
	s.discard()
	return errors.Join(err, os.RemoveAll(s.dir), os.Rename(saved, s.dir))
}

// discard ends the goroutines of a server whose process has been killed.
func (s *Server) discard() {
	stop := s.stop
	s.stop, s.Node = nil, nil
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	_ = stop(ctx) // its disk and its network fail
}

func (c *Cluster) addServer(kind string, subnet, index int) *Server {
	s := &Server{Name: fmt.Sprint(kind, index+1), IP: netip.AddrFrom4([4]byte{127, 0, byte(subnet), byte(index + 1)}), cluster: c}
	s.host, s.dir = s.IP.String(), filepath.Join(c.root, s.Name)
	if c.Names {
		s.host = s.Name + ".test"
		c.Network.AddName(s.host, s.IP)
	}
	return s
}
