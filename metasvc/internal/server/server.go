package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"go.uber.org/zap"

	"pegasus/engine/encryption"
	"pegasus/engine/objstore"
	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/health/certhealth"
	"pegasus/netcore/health/namehealth"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/invariant"
	"pegasus/netcore/lane"
	"pegasus/netcore/login"
	replaycache "pegasus/netcore/login/kerberos/replay"
	"pegasus/netcore/loop"
	"pegasus/netcore/loop/timer"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/peer"
	"pegasus/netcore/proto"
	"pegasus/netcore/resolver"
	"pegasus/netcore/tlsconn"
)

// Peer is one meta of the group: where clients and nodes reach it, and where its journal listens.
type Peer struct {
	Address string
	Raft    string
}

// Options of a meta server.
type Options struct {
	core.Options // but for Self, Origin, Metas and Coordinators, which Start finds out

	Listen     string // host:port; port 0 picks a free one
	Advertise  string // how others reach Listen; one of Peers has this address
	Peers      []Peer
	Join       bool         // never begin a new group: with an empty DataDir wait for one to take this meta in
	RaftListen net.Listener // an open listener for the journal; Start takes it over
	DataDir    string
	Backup     objstore.Backups     // where backups go and come from
	BackupKey  *encryption.Key      // encrypts backups of the cluster state; nil = none
	TLS        *tlsconn.Server      // for all ports and connections; nil = none. RaftListen has it already
	Door       *login.Authenticator // who comes, and what they may do; nil = everybody may do everything. Likewise
	Audit      *audit.Log           // who changed what, and who was refused; nil = none
	// TimeSource is the clock of Backup, TLS, Door and Audit. The server sets it to the cluster time.
	TimeSource *timesource.Source

	// Exposed says what the server lacks although others than this machine can reach it, and how to
	// change that; empty: nothing.
	Exposed string
	// MinPasswordLength is in characters. Clients enforce it, because servers see only derived keys.
	MinPasswordLength int

	Ranger RangerOptions

	// Changes lets the console change something, see docs/reference/http-api.md there.
	Changes bool
	// AnonymousRecords lets the console show records to clients without a login.
	AnonymousRecords bool
	// Config is the text of the configuration in force, for people.
	Config string

	// Election and SnapshotEvery are those of journal.Config.
	Election      time.Duration
	SnapshotEvery uint64
	// ProbeInterval is how often the leader reads a record of every partition; 0: never.
	ProbeInterval time.Duration
	// Version and Commit are what /version shows.
	Version string
	Commit  string
	Logger  *zap.Logger
	// OnFatal is called once when the server cannot go on: its loop ended or the journal cannot be read.
	OnFatal func(error)

	// Resolver finds the addresses that clients get. Default: that of the process.
	Resolver *resolver.Resolver
	// Network replaces the sockets of the operating system in a simulation.
	Network loop.Network
}

const (
	tickPeriod   = 100 * time.Millisecond // of who leads; others have no deadlines
	restPeriod   = time.Second
	MaxFrame     = 16 << 20 // bytes of one request or node message
	maxInbound   = MaxFrame + 4096
	maxSessions  = 20_000
	stopDeadline = 5 * time.Second
)

// Server is a running meta server.
type Server struct {
	Options Options
	Log     *zap.Logger
	self    proto.RPCAddress
	Started time.Time
	Clock   *clustertime.Clock
	Loop    *loop.Loop[func()]
	opened  chan struct{} // closed once loop is set

	// Owned by the loop.
	Core     *core.Core
	effects  core.Effects
	Journal  *journal.Journal // nil until it is open; never changes after Start
	calls    map[uint64]Call
	openings map[routingCacheKey]*routingCacheEntry
	token    uint64
	heard    uint64 // how often a socket had bytes or was closed
	failed   error
	frontend Frontend
	monitor  Monitor
	Leader   core.Leadership  // as last reported
	Members  []journal.Member // of the meta group, likewise
	ticking  timer.ID         // the next tick; zero until the journal is open
	// changing: a change of the meta group is under way; one at a time.
	Changing bool
	Config   *httpfront.Config
	Export   *export.Exporter
	Pages    *lane.Lane        // where pages are made that take long
	Places   *lane.Lane        // where answers are made that name many partitions, see large.go
	Surveys  *lane.Lane        // where the members of the meta group are asked how they do
	Logins   *lane.Lane        // where passwords of HTTP are checked
	Replays  replaycache.Cache // this server's part of the cluster's Kerberos replay cache

	Running context.Context // until Stop
	end     context.CancelFunc
	lookups namehealth.Reporter

	// Unconfirmed wait until it is certain that this meta leads, in the term that the journal told
	// last.
	Unconfirmed []func()
	confirming  bool // on behalf of others than those
	confirms    *lane.Lane
	Term        uint64

	Forwards    forwards
	leaderless  leaderless
	reach       reach
	timekeeping timekeeping
	errands     asyncTasks
	Guests      AuthStats
	book        *access.Snapshot // in force at opt.Door
	informed    bool             // see knowsUsers
	Prober      prober
	Problems    problem.Registry // of this server; safe for any goroutine
	Ranger      rangerPoller
}

// Call is a client request that core has not answered yet.
type Call struct {
	by      Caller
	session loop.Ref
	to      proto.ReplyTo
	args    any
	since   int64 // loop time at which it came
	until   int64 // and at which the client gives up
	// redirect tells that the client wants ERR_FORWARD_TO_OTHERS at the RPC level, follows that it
	// goes where the answer to a table query says, fromMeta that another meta asks for it.
	redirect, follows, fromMeta bool
	// render, if set, takes the answer in place of the session: a remote command or a page is made of it.
	Render func(*core.Reply)
	ID     proto.RequestID // may be zero
}

// Start opens the port and the journal. When it returns, the server answers, though possibly that it does not know the
// leader yet. With an empty DataDir it may still wait for the other metas, see ready.
// attach is called before the first request is served.
func Start(opt Options, attach func(*Server) (Frontend, Monitor)) (_ *Server, err error) {
	if opt.Logger == nil {
		opt.Logger = zap.NewNop()
	}
	opt.Resolver = cmp.Or(opt.Resolver, resolver.Process)
	if opt.Door == nil {
		if opt.Door, err = login.NewAuthenticator(login.Settings{}); err != nil {
			return nil, err
		}
	}
	s := &Server{
		Options: opt, Log: opt.Logger, opened: make(chan struct{}), calls: make(map[uint64]Call), openings: make(map[routingCacheKey]*routingCacheEntry), Started: time.Now(),
		reach: reach{heard: make(map[proto.NodeID]contact)}, Clock: clustertime.New(),
	}
	s.Problems.Clock = s.Clock
	opt.TimeSource.Use(s.Clock.Now)
	defer func() {
		if err != nil {
			opt.RaftListen.Close()
		}
	}()
	co := opt.Options
	co.Backups = backupOptions(&opt.Backup)
	co.Origin, co.Entropy = rand.Uint64(), entropy()
	if opt.Door.Mode() != access.Off {
		co.Tokens, co.LoginsRequired = login.NewTokenKey(), opt.Door.Mode() == access.Required
	}
	known := false
	members := make([]journal.Member, len(opt.Peers))
	for i, p := range opt.Peers {
		name, ok := proto.ParseAddress(p.Address)
		if !ok {
			return nil, fmt.Errorf("metasvc: %q is not host:port", p.Address)
		}
		if p.Address == opt.Advertise {
			known = true
			co.Self, s.self = name, s.addressOf(name)
		}
		members[i] = journal.Member{ID: p.Address, Address: p.Raft}
		co.Metas = append(co.Metas, p.Address)
		co.Coordinators = append(co.Coordinators, p.Raft)
	}
	if !known {
		return nil, fmt.Errorf("metasvc: none of the peers has the address %s that this server advertises", opt.Advertise)
	}
	s.Core = core.New(co)
	s.frontend, s.monitor = attach(s)
	s.Config = httpfront.NewConfig(opt.Config, nil)
	s.Export = export.New()
	s.Export.Gauge("pegasus_build_info", "Version of the server, always 1.", "version", opt.Version, "commit", opt.Commit).Set(1)
	s.Export.Gauge("pegasus_meta_cluster", "Name of the cluster, in the label; always 1.", "cluster_name", opt.ClusterName).Set(1)
	s.Pages = lane.New("pages", pageWorkers, pageQueue)
	s.Places = lane.New("places", 1, placesQueue)
	s.Surveys = lane.New("surveys", 1, surveyQueue)
	s.Logins = lane.New("logins", loginWorkers, loginQueue)
	s.confirms = lane.New("confirm", 1, 1)
	s.Forwards = forwards{s: s, dialer: peer.NewDialerBy(forwardDialers, 1, opt.Dialer()), Sent: make(map[int32]*forwarded)}
	s.Running, s.end = context.WithCancel(context.Background())
	s.errands = newAsyncTasks(s)
	s.shareReplayCache()
	s.Prober.s, s.Ranger.s, s.timekeeping.s = s, s, s
	certhealth.Report(opt.TLS, &s.Problems, s.Export)
	if opt.Door.Mode() != access.Off {
		opt.TLS.UseDirectory(s.serverAddresses)
	}

	s.Loop, err = loop.Start(loop.Config{
		Name: "meta", Addrs: []string{opt.Listen}, MaxSessions: maxSessions, MaxInbound: maxInbound,
		Clock: s.Clock, Vital: proto.Vital, TLS: opt.TLS.Gate(), Logger: opt.Logger, OnFatal: s.fatal, Network: opt.Network,
	}, s)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("metasvc: %w", err), s.stopLanes())
	}
	close(s.opened)
	s.OnLoop(func() { s.watchNames(firstLookUpPause) })
	j, err := journal.Open(journal.Config{
		Dir: opt.DataDir, Self: opt.Advertise, Members: members, Listener: opt.RaftListen, Dial: opt.Dialer(), Election: opt.Election,
		Join: opt.Join, Logger: opt.Logger, Fatal: s.fatal, Redialed: s.Forwards.redial, SnapshotEvery: opt.SnapshotEvery,
		Clock: s.Clock, ClockProbed: func(member string, r *proto.ClockReport) {
			_ = s.Loop.Post(func() { s.timekeeping.probed(member, r) }) // a lost vote is repeated
		},
	}, s)
	if err != nil {
		return nil, errors.Join(err, s.stopLoop())
	}
	s.Problems.Watch(diskProblems(j, opt.DataDir))
	s.OnLoop(func() {
		s.Journal = j
		s.tick()
	})
	s.Prober.start(opt.ProbeInterval)
	s.Ranger.start()
	s.timekeeping.start()
	s.monitor.Start(j)
	return s, nil
}

// Addr is the address listened on, with the real port.
func (s *Server) Addr() string { return s.Loop.Addrs()[0] }

// Stop hands the leadership over if it can, then closes the journal and every session.
func (s *Server) Stop() error {
	return errors.Join(s.Journal.Close(), s.stopLoop())
}

func (s *Server) stopLoop() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopDeadline)
	defer cancel()
	s.Forwards.dialer.Close()
	return errors.Join(s.Loop.Stop(ctx), s.stopLanes())
}

func (s *Server) stopLanes() error {
	s.end()
	s.Prober.ended.Wait()
	s.Ranger.ended.Wait()
	s.timekeeping.ended.Wait()
	s.monitor.Wait()
	s.errands.close()
	s.Forwards.dialer.Close() // again, if the loop ran
	s.confirms.Close()
	s.Pages.Close()
	s.Places.Close()
	s.Surveys.Close()
	s.Logins.Close()
	return s.Export.Close()
}

func (s *Server) fatal(err error) {
	s.Log.Error("meta server failed", zap.Error(err))
	if s.Options.OnFatal != nil {
		s.Options.OnFatal(err)
	}
}

// OnLoop runs fn on the loop and waits for it; false when the loop has ended.
func (s *Server) OnLoop(fn func()) bool {
	done := make(chan struct{})
	if err := s.Loop.PostMust(func() { fn(); close(done) }); err != nil {
		return false
	}
	<-done
	return true
}

func (s *Server) tick() {
	s.timekeeping.tick()
	s.Step(core.Tick{})
	s.KnowsUsers()
	s.nameCluster()
	s.confirm()
	s.Forwards.retry()
	s.reach.publish(s)
	s.evictRoutingCache()
	s.armTick()
}

func (s *Server) armTick() {
	period := restPeriod
	if s.Leader.Role == core.Leading {
		period = tickPeriod
	}
	s.ticking = s.Loop.AtMultiple(period, s.tick)
}

func (s *Server) Now() core.Now {
	t := s.Clock.Read() // the loop's reading may predate a confirmation in this turn
	return core.Now{Mono: s.Loop.Now(), Unix: t.Micros / 1e6, Milli: t.Micros / 1000 % 1000, Unconfirmed: !t.Confirmed, Since: t.Since}
}

// Step passes an event to the core and carries out what follows.
func (s *Server) Step(ev core.Event) {
	if s.failed != nil {
		return
	}
	s.effects.Reset()
	now := s.Now()
	if err := s.Core.Step(now, ev, &s.effects); err != nil {
		s.failed = err
		go s.fatal(err)
		return
	}
	if b := s.Core.State().Access(); b != s.book {
		s.book = b
		s.Options.Door.Install(b)
	}
	s.monitor.Stepped(ev, &s.effects)
	var refused []uint64
	for _, p := range s.effects.Propose {
		if s.Journal == nil || !s.Journal.Propose(p.Data) {
			refused = append(refused, p.Seq)
		}
	}
	for i := range s.effects.Send {
		s.send(&s.effects.Send[i])
	}
	for _, e := range s.effects.Tasks {
		s.errands.start(e)
	}
	for i := range s.effects.Reply {
		s.reply(&s.effects.Reply[i])
	}
	for _, seq := range refused {
		s.Step(core.Refused{Seq: seq})
	}
	if notes := s.monitor.TakeNotes(); len(notes) > 0 {
		s.Step(core.Observed{Notes: notes})
	}
}

// The methods of journal.Machine, called from the journal's goroutines.

// Apply implements journal.Machine.
func (s *Server) Apply(entries []journal.Entry) error {
	var err error
	if !s.OnLoop(func() {
		for _, e := range entries {
			s.Step(core.Committed{Data: e.Data, At: e.At})
		}
		err = s.failed
	}) {
		return loop.ErrStopped
	}
	return err
}

// Snapshot implements journal.Machine. The state changes only by what the journal calls, which
// waits, so that it can be read beside the loop.
func (s *Server) Snapshot() ([]byte, error) {
	var st *state.State
	err := loop.ErrStopped
	if s.OnLoop(func() { st, err = s.Core.State(), s.failed }); err != nil {
		return nil, err
	}
	return st.AppendSnapshot(nil), nil
}

// Restore implements journal.Machine. Only a member that does not lead is sent a snapshot, but the news that it lost the
// leadership may be still on the way.
func (s *Server) Restore(snapshot []byte) error {
	st, err := state.ReadSnapshot(snapshot)
	if err != nil {
		return err
	}
	if !s.OnLoop(func() {
		s.Step(core.Leadership{Role: core.Following})
		s.Step(core.Restored{State: st})
	}) {
		return loop.ErrStopped
	}
	return nil
}

// Lead implements journal.Machine.
func (s *Server) Lead(st journal.Status) {
	var l core.Leadership
	if st.LeaderID != "" {
		l.Address, _ = proto.ParseAddress(st.LeaderID)
	}
	switch {
	case st.Ready:
		l.Role = core.Leading
	case st.Leading:
		l.Role = core.Electing
	}
	s.OnLoop(func() {
		l.IP = s.addressOf(l.Address)
		s.leaderChanges(&l)
		s.Leader, s.Term = l, st.Term
		s.errands.lead(l.Role == core.Leading)
		s.Step(l)
		s.timekeeping.decide()
		if l.Role != core.Leading {
			s.releaseUnconfirmed()
		}
		s.Forwards.leaderChanged()
		if s.Loop.Cancel(s.ticking) {
			s.armTick()
		}
	})
}

// Group implements journal.Machine.
func (s *Server) Group(members []journal.Member) {
	if len(members) == 0 {
		return // not taken in yet
	}
	var g core.Group
	for _, m := range members {
		g.Metas = append(g.Metas, m.ID)
		g.Coordinators = append(g.Coordinators, m.Address)
	}
	if len(members) == 2 {
		s.Log.Warn("a group of two meta servers does not survive the loss of either: without both there is no failover and no table can be changed; use one meta server or three")
	}
	s.OnLoop(func() {
		s.Members = members
		s.Step(g)
	})
}

// link is the name of a session in core: never 0, as generations start at 1.
func link(r loop.Ref) uint64 {
	invariant.Assertf(r.Gen != 0, "session without generation")
	return uint64(r.Slot)<<32 | uint64(r.Gen)
}

func refOf(link uint64) loop.Ref { return loop.Ref{Slot: uint32(link >> 32), Gen: uint32(link)} }
