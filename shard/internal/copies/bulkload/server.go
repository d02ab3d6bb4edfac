package bulkload

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"pegasus/clientlib"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// Options configure a Server.
type Options struct {
	Provider     func(name string) (objstore.Store, error)
	FilesAtATime int // fetched; 0: 10, as in Apache Pegasus
	Dirs         *datadir.Set
	MinFree      int64 // bytes that stay free on each disk
	Shared       *rocks.Shared
	MaxRecord    int // bytes of a key and its value together; 0: any

	// Replicas are flushed around an ingestion and before its files are removed. Required.
	Replicas Replicas
	// Home is this cluster, of which the server is a client, and Metas are its meta servers.
	Home  Home
	Metas []string
	// Tell sends a state to the metas. It does not block.
	Tell func(proto.LoadState)

	Clock  *clustertime.Clock
	Logger *zap.Logger
}

// Home opens tables of the cluster that has these meta servers.
type Home interface {
	OpenTable(ctx context.Context, metas []string, table string) (*clientlib.Table, error)
}

const (
	defaultFiles = 10
	// Limits of concurrent partitions. Writing partitions share the loops with clients.
	fetchesAtATime = 4
	writesAtATime  = 4
	// niceness is that of the threads that download and read files; see lane.Nice.
	niceness = 10
	// forgetAfter is how long a load continues without a repeated order. Meta servers repeat orders
	// every few seconds, and electing a leader takes much less than this.
	forgetAfter = 2 * time.Minute
)

// Server runs the bulk loads of a replica server. It is safe for concurrent use.
type Server struct {
	o         Options
	files     func() *lane.Lane // started on first use
	fetching  chan struct{}     // a semaphore for the partitions being downloaded
	writing   chan struct{}
	ingesting chan struct{} // one at a time: flushes wait for each other, and writes for them
	room      spaceReservations

	life context.Context
	end  context.CancelFunc
	work sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	members map[proto.GPID]*member
	unused  map[proto.GPID]time.Time // see unusedFor
}

// New starts a Server.
func New(o Options) *Server {
	if o.FilesAtATime <= 0 {
		o.FilesAtATime = defaultFiles
	}
	s := &Server{
		o: o, members: map[proto.GPID]*member{}, fetching: make(chan struct{}, fetchesAtATime), writing: make(chan struct{}, writesAtATime),
		ingesting: make(chan struct{}, 1), unused: map[proto.GPID]time.Time{},
		files: sync.OnceValue(func() *lane.Lane {
			return lane.New("loading", o.FilesAtATime, 2*o.FilesAtATime*fetchesAtATime, lane.Nice(niceness))
		}),
		room: spaceReservations{dirs: o.Dirs, reserve: o.MinFree, taken: map[proto.GPID]claim{}},
	}
	s.life, s.end = context.WithCancel(context.Background())
	s.work.Go(s.sweep)
	return s
}

// Close cancels all running work and waits for it.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.end()
	s.work.Wait()
	s.files().Close()
}

// Order carries out a meta server's order and returns the progress. It does not block.
func (s *Server) Order(o *proto.LoadOrder) proto.LoadState {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.members[o.GPID]
	switch {
	case s.closed || m != nil && o.Load < m.order.Load:
		return proto.LoadState{GPID: o.GPID, Load: o.Load, Step: proto.LoadWaiting, Reason: "the server is stopping or has a newer load", Clock: s.o.Clock.Read().Micros}
	case m == nil || m.order.Load != o.Load || m.order.Task != o.Task || m.order.AppName != o.AppName:
		m = s.begin(m, o)
	}
	m.patience.Reset(forgetAfter)
	return m.answer()
}

// begin replaces a member with one for a new order. Server.mu is held.
func (s *Server) begin(before *member, o *proto.LoadOrder) *member {
	m := &member{server: s, order: *o, ended: make(chan struct{}), state: proto.LoadState{GPID: o.GPID, Load: o.Load, Step: proto.LoadWaiting}}
	delete(s.unused, o.GPID)
	ctx, end := context.WithCancel(s.life)
	m.end = end
	m.patience = time.AfterFunc(forgetAfter, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.members[o.GPID] == m {
			end()
			delete(s.members, o.GPID)
		}
	})
	m.trail = &loadHistory{whole: o.Since == 0 && o.Task != proto.LoadWrite}
	if before != nil {
		if before.order.Load == o.Load {
			m.trail = before.trail
		}
		before.end()
		before.patience.Stop()
	}
	s.members[o.GPID] = m
	s.work.Go(func() {
		defer close(m.ended)
		defer end()
		if before != nil {
			<-before.ended
			if before.order.Load == o.Load {
				m.found = before.found
			}
		}
		m.run(ctx)
	})
	return m
}
