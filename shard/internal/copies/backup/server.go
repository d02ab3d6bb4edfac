package backup

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"pegasus/engine/objstore"
	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// Options configure a Server.
type Options struct {
	Provider     func(name string) (objstore.Store, error)
	Disabled     bool // no backups are made; restoring is possible
	FilesAtATime int  // sent and fetched; 0: 10, as in Apache Pegasus

	Host string // the advertised address of this server
	Port uint16
	Dirs *datadir.Set
	// Cluster returns the UUID of the server's cluster, zero while it has none.
	Cluster func() proto.ClusterUUID

	// OnLoop schedules a function on the loop that owns a partition.
	OnLoop func(proto.GPID, func(*Checkpoints))
	// TellBackup and TellRestore send a state to the metas. They do not block.
	TellBackup  func(proto.BackupState)
	TellRestore func(proto.RestoreState)

	Logger *zap.Logger
}

const (
	defaultFiles = 10
	// CheckpointsAtATime is the number of workers that Replica.RunCheckpointJob needs.
	CheckpointsAtATime = 4
	// sendsAtATime and restoresAtATime bound the partitions that are transferred concurrently.
	sendsAtATime    = 4
	restoresAtATime = 4
	// niceness is that of the threads that upload, download and checksum files; see lane.Nice.
	niceness = 10
	// Retries back off exponentially from firstPause to lastPause.
	firstPause = time.Second
	lastPause  = time.Minute
)

// Server runs the backups and restores of a replica server. It is safe for concurrent use.
type Server struct {
	o        Options
	files    func() *lane.Lane // started on first use
	sending  chan struct{}     // a semaphore for the partitions being uploaded
	fetching chan struct{}
	// checkpointing keeps jobs out of the lane's queue, where their log readers would hold
	// segments.
	checkpointing chan struct{}

	life context.Context
	end  context.CancelFunc
	work sync.WaitGroup

	mu     sync.Mutex
	closed bool
	sends  map[sendKey]*partitionBackup
	last   map[sendKey]*partitionBackup // whose goroutine runs, also after the backup was dropped
	begun  map[proto.GPID]string        // restores that an earlier process started, with the tag of their disk

	staging sync.Mutex          // held while files are removed, so never taken by loops
	active  map[proto.GPID]bool // restores that are using their staging directories
}

// New starts a Server.
func New(o Options) *Server {
	if o.FilesAtATime <= 0 {
		o.FilesAtATime = defaultFiles
	}
	s := &Server{
		o: o,
		files: sync.OnceValue(func() *lane.Lane {
			return lane.New("backup", o.FilesAtATime, o.FilesAtATime*(sendsAtATime+restoresAtATime), lane.Nice(niceness))
		}),
		sends: map[sendKey]*partitionBackup{}, begun: findBegun(o.Dirs), active: map[proto.GPID]bool{},
		sending: make(chan struct{}, sendsAtATime), fetching: make(chan struct{}, restoresAtATime),
		checkpointing: make(chan struct{}, CheckpointsAtATime), last: map[sendKey]*partitionBackup{},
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

func (s *Server) each(ctx context.Context, n int, work func(ctx context.Context, i int) error) error {
	return Each(ctx, s.files(), s.o.FilesAtATime, n, work)
}

// Each calls work for n files in a lane, atATime at once, and returns when all calls have ended.
// The first error cancels the rest and is returned.
func Each(ctx context.Context, files *lane.Lane, atATime, n int, work func(ctx context.Context, i int) error) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	running := make(chan struct{}, atATime)
	for i := 0; i < n && ctx.Err() == nil; i++ {
		running <- struct{}{}
		err := files.Submit(func() {
			defer func() { <-running }()
			if ctx.Err() != nil {
				return
			}
			if err := work(ctx, i); err != nil {
				end(err)
			}
		})
		if err != nil {
			<-running
			end(err)
		}
	}
	for range cap(running) {
		running <- struct{}{}
	}
	return context.Cause(ctx)
}

// Acquire acquires a slot of a semaphore; leave releases it.
func Acquire(ctx context.Context, places chan struct{}) (leave func(), err error) {
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Retry calls try until it returns true or ctx ends, with exponential backoff.
func Retry(ctx context.Context, try func() (ended bool)) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		if try() {
			return
		}
		timer.Reset(pause)
	}
}
