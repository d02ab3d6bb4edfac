// Package journal keeps the commands of the meta group: a replicated log with snapshots on disk, one voter per meta. It is
// the only place that knows Raft. What the commands mean it refuses to know: they are bytes that go to a Machine.
package journal

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	"go.uber.org/zap"

	"pegasus/metasvc/internal/handover"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// Machine is the state that the journal feeds. The journal calls it from goroutines of its own; Apply, Snapshot and
// Restore never overlap. A Machine may run all calls on one loop, on one condition: that loop must never wait for the
// journal, because the journal waits for it. Propose does not wait.
type Machine interface {
	// Apply carries out committed entries in order and returns when it has. The entries may not be kept. An error means
	// that an entry cannot be read; the machine must see to it that the process ends.
	Apply(entries []Entry) error
	// Snapshot returns the encoded state after everything applied so far.
	Snapshot() ([]byte, error)
	// Restore replaces the state by an encoded one. It is called before Open returns when there is a snapshot on disk,
	// and later on a member that fell far behind.
	Restore(snapshot []byte) error
	// Lead reports a change of leadership. Ready is reported only when everything that was committed under former
	// leaders has been applied.
	Lead(s Status)
	// Group reports the members when they are known first and when they changed.
	Group(members []Member)
}

// Entry is what was proposed. At is when the leader of that time took it, by its clock, in unix milliseconds: every member
// reads the same, also when it reads its log again after a restart. Times may go back when another member leads.
type Entry struct {
	Data []byte
	At   int64
}

// Status is what a member knows of the leadership. LeaderID is "" when it knows no leader.
type Status struct {
	Leading  bool
	Ready    bool // only with Leading
	LeaderID string
	Term     uint64
}

// Member is one server of the group. ID is how the others call it, for ever the same; Address is
// where its Raft listens.
type Member struct {
	ID      string
	Address string
}

// Config of a journal. Zero fields take the default named in their comment.
type Config struct {
	Dir     string // log, vote and snapshots; one process at a time
	Self    string // ID of this member
	Members []Member
	// Join says that this member never begins a new group: with an empty directory it waits for one to
	// take it in (Journal.Add).
	Join bool
	// Listener is where Raft listens. Close closes it, as does Open when it fails.
	Listener net.Listener
	// Dial connects to other members. Default: TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Redialed is called when the connections to a member have stopped working and a new one works.
	// It must not block. Default: nothing.
	Redialed func(member string)
	// Clock, if set, stamps the entries and is reported in the answers to probes. ClockProbed then
	// gets the reports of the other members, nil from an earlier release. It must not block.
	Clock       *clustertime.Clock
	ClockProbed func(member string, r *proto.ClockReport)

	// Election is how long members wait for a silent leader. Shorter finds a new one faster and mistakes a busy machine
	// for a dead one more often. Default 2 s. A group of one waits for nobody.
	Election time.Duration
	// SnapshotEvery is the number of entries after which the log is replaced by a snapshot. Default 8192.
	SnapshotEvery uint64
	Logger        *zap.Logger // default none
	// Fatal is called at most once, when this member must not go on. Default: nothing.
	Fatal func(error)

	// beforeWrite is called before each write of the log and each probe. Tests stall or fail them.
	beforeWrite func() error
}

const (
	dialTimeout    = 5 * time.Second
	lockTimeout    = time.Second // for another process that has the directory
	maxProposals   = 1 << 16
	maxTogether    = 256 // entries that share a sync: a dead node leaves many groups at once
	maxPool        = 3
	keepSnapshots  = 2
	recentEntries  = 64 // in memory; an entry is a few KiB, seldom more
	snapshotPeriod = 30 * time.Second
)

// Journal is one running member. All methods may be called from any goroutine.
type Journal struct {
	clock       *clustertime.Clock
	clockProbed func(member string, r *proto.ClockReport)

	dir     string
	version atomic.Int32 // the last argument of SetVersion

	raft      *raft.Raft
	store     *raftboltdb.BoltStore
	snapshots *raft.FileSnapshotStore
	transport *transport
	gate      *gate
	machine   Machine
	log       *zap.Logger
	self      string
	election  time.Duration
	confirmer confirmer
	carer     nonVoterTracker
	disk      *diskWatch
	file      []Member // of the configuration file
	restored  bool     // it began with a snapshot
	waiting   atomic.Pointer[string]
	problems  atomic.Pointer[func() []proto.Problem]
	settings  atomic.Pointer[map[string]string]
	fatal     func(error)
	failOnce  sync.Once

	// See links.go.
	surroundings atomic.Pointer[Surroundings]
	linkReport   atomic.Pointer[handover.Report]

	proposals chan []byte
	notices   chan raft.Observation
	hangUp    func() // ends dialing
	stop      chan struct{}
	workers   sync.WaitGroup
	fsm       *fsm
	closeOnce sync.Once
	closeErr  error
	closing   sync.Mutex
	closed    bool // by Close, which waits for workers then
}

// Open starts a member and does not wait for others. One with an empty directory asks the given
// members first: it begins a new group with them or joins the one that exists, see arrival.go. Any
// other continues where it was. It returns an error when the directory was made for another group.
func Open(cfg Config, m Machine) (_ *Journal, err error) {
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	j := &Journal{
		machine: m, fsm: &fsm{m: m}, log: cfg.Logger, self: cfg.Self, election: cfg.election(), file: cfg.Members, fatal: cfg.Fatal,
		carer:     nonVoterTracker{failedHeartbeats: map[raft.ServerID]bool{}, wake: make(chan struct{}, 1), change: make(chanMutex, 1)},
		confirmer: confirmer{peers: map[Member]*confirming{}, answered: make(chan struct{}, 1)},
		clock:     cfg.Clock, clockProbed: cfg.ClockProbed,
		proposals: make(chan []byte, maxProposals),
		notices:   make(chan raft.Observation, 16),
		dir:       cfg.Dir,
		stop:      make(chan struct{}),
		disk:      newDiskWatch(&cfg),
	}
	dialing, hangUp := context.WithCancel(context.Background())
	j.hangUp = hangUp
	logger := newLogger(cfg.Logger)
	self, configured := find(cfg.Members, cfg.Self)
	j.transport = newTransport(stream{cfg.Listener, dialing, cfg.Dial, self.Address}, j.election/4, cfg.Redialed, logger)
	defer func() {
		if err != nil {
			hangUp()
			j.transport.Close()
			if j.store != nil {
				j.store.Close()
			}
		}
	}()
	if !configured {
		return nil, fmt.Errorf("journal: %s is not a member of the configured group", cfg.Self)
	}
	if j.store, j.snapshots, err = openStores(&cfg); err != nil {
		return nil, err
	}

	rc := raftConfig(&cfg)
	rc.Logger = logger
	known, err := raft.HasExistingState(j.store, j.store, j.snapshots)
	if err != nil {
		return nil, fmt.Errorf("journal: %s: %w", cfg.Dir, err)
	}
	alone := !known && !cfg.Join && len(cfg.Members) == 1 // nobody to ask
	if err := j.checkComplete(alone); err != nil {
		return nil, err
	}
	if alone {
		if err := raft.BootstrapCluster(rc, j.store, j.store, j.snapshots, j.transport, group(cfg.Members)); err != nil {
			return nil, fmt.Errorf("journal: bootstrap a new group: %w", err)
		}
	}
	if err := removeGap(j.store, j.snapshots); err != nil {
		return nil, fmt.Errorf("journal: %s: %w", cfg.Dir, err)
	}
	changed, err := regrouped(j.store, j.snapshots)
	if err != nil {
		return nil, err
	}
	// With every message the leader names the entry before, which it would read from the file each time.
	recent, err := raft.NewLogCache(recentEntries, j.store)
	if err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	from, err := storedNumber(j.store, keyFrom)
	if err != nil {
		return nil, err
	}
	j.gate = newGate(j.transport, j)
	j.gate.campaign = campaign{self: cfg.Self, timeout: j.election, ended: dialing.Done(), voters: func() int { return len(voters(j.raft)) }}
	if err := j.loadCluster(); err != nil {
		return nil, err
	}
	if !known && !alone {
		j.gate.term.Store(shut)
	}
	if list, err := j.snapshots.List(); err == nil && len(list) > 0 {
		j.restored = true
	}
	if j.raft, err = raft.NewRaft(rc, j.fsm, timedLog{gapless{recent}, j.disk}, j.store, notedSnapshots{j.snapshots, j.noteSnapshot}, j.gate); err != nil {
		return nil, fmt.Errorf("journal: start from %s: %w", cfg.Dir, err)
	}
	j.gate.from.Store(from)                  // Raft has not had the time for an election
	if known && j.raft.LastIndex() >= from { // before, the log may know only what the group was once
		if err := j.sameGroup(&cfg, changed); err != nil {
			j.raft.Shutdown().Error()
			return nil, err
		}
	}
	if list := servers(j.raft); len(list) == 1 && string(list[0].ID) == cfg.Self {
		j.gate.alone.Store(!changed)
		if err := j.lookNow(); err != nil {
			j.raft.Shutdown().Error()
			return nil, err
		}
	}
	go j.gate.run()

	j.raft.RegisterObserver(raft.NewObserver(j.notices, false, func(o *raft.Observation) bool {
		switch d := o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState, raft.PeerObservation:
			return true
		case raft.FailedHeartbeatObservation:
			j.carer.heartbeatFailed(d.PeerID)
		}
		return false
	}))
	if !known && !alone {
		j.workers.Add(1)
		go j.joinGroup(&cfg)
	}
	j.workers.Go(func() { j.disk.probeUntil(j.stop) })
	j.workers.Go(j.watchDisk)
	j.workers.Go(j.watchSilence)
	j.workers.Go(j.watchLinks)
	j.workers.Add(3)
	go j.manageNonVoters()
	go j.submit()
	go j.watch()
	return j, nil
}

// openStores opens what is on disk: log and vote, and snapshots.
func openStores(cfg *Config) (*raftboltdb.BoltStore, *raft.FileSnapshotStore, error) {
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	if err := os.MkdirAll(cfg.Dir, 0o755); err != nil {
		return nil, nil, fmt.Errorf("journal: %w", err)
	}
	if err := checkVersion(cfg.Dir); err != nil {
		return nil, nil, err
	}
	path := filepath.Join(cfg.Dir, storeFile)
	if err := checkLength(path); err != nil {
		return nil, nil, err
	}
	store, err := raftboltdb.New(raftboltdb.Options{
		Path: path, BoltOptions: &bbolt.Options{Timeout: lockTimeout}, MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		return nil, nil, fmt.Errorf("journal: open %s (is another process using it?): %w", path, err)
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(cfg.Dir, keepSnapshots, newLogger(cfg.Logger))
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("journal: %w", err), store.Close())
	}
	return store, snapshots, nil
}

func (c *Config) election() time.Duration {
	if c.Election != 0 {
		return c.Election
	}
	return 2 * time.Second
}

// lookNow has Raft look for a leader at once, as it does when its time limits are lowered, in place
// of waiting for one first (v1.7.3, ReloadConfig). So a group of one needs no limits of its own,
// which it could not change completely when it grows.
func (j *Journal) lookNow() error {
	now := j.raft.ReloadableConfig()
	now.HeartbeatTimeout = j.election
	if err := j.raft.ReloadConfig(now); err != nil {
		return err
	}
	now.HeartbeatTimeout -= time.Millisecond
	return j.raft.ReloadConfig(now)
}

func raftConfig(cfg *Config) *raft.Config {
	election := cfg.election()
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(cfg.Self)
	rc.HeartbeatTimeout, rc.ElectionTimeout = election, election
	// A leader that hears no majority gives up before the others can have elected another one.
	rc.LeaderLeaseTimeout = election * 3 / 4
	// How long followers may not know that the last entry is committed, when no other comes: they serve nobody, and a new leader finds
	// out by itself. The default, 50 ms, is half of what an idle group costs.
	rc.CommitTimeout = min(election/2, time.Second)
	rc.BatchApplyCh = true
	rc.MaxAppendEntries = maxTogether
	rc.SnapshotInterval = snapshotPeriod
	rc.NoLegacyTelemetry = true
	rc.SnapshotThreshold = 8192
	if cfg.SnapshotEvery != 0 {
		rc.SnapshotThreshold, rc.TrailingLogs = cfg.SnapshotEvery, cfg.SnapshotEvery
		rc.SnapshotInterval = 100 * time.Millisecond
	}
	return rc
}

func group(members []Member) raft.Configuration {
	var c raft.Configuration
	for _, m := range members {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Address)})
	}
	return c
}

// Propose hands an entry over and never waits; the journal keeps data. A committed entry comes back through Apply. There
// is no other answer: an entry that is lost is lost with the leadership, and Lead reports that. So whoever waits for an
// entry gives up when Lead says anything but what it said when the entry was proposed; then nobody can tell whether the
// entry will be committed. false means that too many entries are under way and this one will certainly not be.
func (j *Journal) Propose(data []byte) bool {
	select {
	case j.proposals <- data:
		return true
	default:
		return false
	}
}

// Still calls read while no entry is applied, so that it sees the machine's state as it was after
// one. Entries wait for it, and nothing else does. It must not be called where the machine runs.
func (j *Journal) Still(read func()) {
	j.fsm.changes.Lock()
	defer j.fsm.changes.Unlock()
	read()
}

// submit keeps the order of proposals and does the waiting at Raft's door.
func (j *Journal) submit() {
	defer j.workers.Done()
	for {
		select {
		case data := <-j.proposals:
			j.raft.ApplyLog(raft.Log{Data: data, Extensions: stamp(j.clock.Now())}, 0)
		case <-j.stop:
			return
		}
	}
}

// Close leaves the group: a leader hands over first if it can. Proposals under way may or may not be committed. The
// Machine must still answer while Close runs.
func (j *Journal) Close() error {
	j.closeOnce.Do(func() {
		if len(j.Members()) > 1 && j.look().Leading {
			// A leader that has just removed itself shuts down, and never answers.
			limit, cancel := context.WithTimeout(context.Background(), 4*j.election)
			defer cancel()
			if err := awaitUntil(j.raft.LeadershipTransfer(), limit.Done()); err != nil {
				j.log.Info("leadership transfer on shutdown failed", zap.Error(err))
			}
		}
		j.hangUp()
		j.transport.interrupt()
		err := j.raft.Shutdown().Error()
		close(j.stop)
		j.closing.Lock()
		j.closed = true
		j.closing.Unlock()
		j.workers.Wait()
		j.gate.close()
		j.transport.CloseStreams() // Close ends the listener only
		j.closeErr = errors.Join(err, j.transport.Close(), j.store.Close())
	})
	return j.closeErr
}

// fail reports that this member must not go on.
func (j *Journal) fail(err error) {
	j.failOnce.Do(func() {
		if j.fatal != nil {
			go j.fatal(err)
		}
	})
}

// claimed implements gated: another group counts this member among its own, while it has begun one
// by itself.
func (j *Journal) claimed(by string) {
	j.fail(fmt.Errorf("journal: %s leads a group that has this server as a member, but this server began a group of its own, because its data directory was empty and its configuration names no other peers. List all members in the configuration, empty the data directory, and start it again", by))
}
