// Package metalink is a replica server's connection to the meta group. It sends a Hello that
// describes the server's replicas, sends beacons, delivers meta's pushes, and carries the replicas'
// requests and the server's status reports.
//
// The link finds the leader by asking all meta servers at once (search.go). It also searches while
// an answer is overdue, and leaves its connection as soon as a leader answers on a new one. So a
// vanished leader or a dead connection costs no timeout, and a slow leader keeps its connections.
// Unanswered requests are retried on the next connection; configurations change by
// compare-and-swap, so a duplicate request is harmless.
package metalink

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/silence"
	"pegasus/netcore/lane"
	"pegasus/netcore/loop"
	"pegasus/netcore/loop/timer"
	"pegasus/netcore/proto"
)

// Server is the replica server that the link represents. Its methods are called on the link's loop.
type Server interface {
	// Describe passes the server's Hello to done, on the same loop.
	Describe(done func(*proto.NodeHello))
	// Configured returns NodeHello.Settings and NodeHello.Databases.
	Configured() (settings map[string]string, databases []string)
	// SetDatabases passes the cluster's Redis databases, right before Assign. An empty list
	// confirms the one in use.
	SetDatabases(tables []string)
	// Status passes a report on the server's disks and replicas to done. Unless sizes is set, the
	// store sizes, which are slowest to collect, may be stale.
	Status(sizes bool, done func(*proto.NodeStatusReport))
	// Dropped names the dropped tables, right before Assign closes their replicas.
	Dropped(tables []int32)
	// Assign applies tables, nodes and configurations. With complete set they replace all known
	// ones.
	Assign(a *proto.Assignments, complete bool)
	Propose(p *proto.Proposal)
	Discard(d *proto.Discard)
	// BackUp returns the progress of a partition's backup, and starts it if necessary.
	BackUp(o *proto.BackupOrder) proto.BackupState
	// Barrier holds or releases writes for a backup. The answers come through Tell.
	Barrier(o *proto.BarrierOrder)
	// Load returns the progress of a replica's bulk load, and advances it if necessary.
	Load(o *proto.LoadOrder) proto.LoadState
	// Refused reports that meta has rejected a replica's configuration change, and why.
	Refused(g proto.GPID, err proto.ErrCode)
	// Rejected says why the leader does not admit the server. It is called after every attempt.
	Rejected(why *proto.HelloRefusal)
	// MetasNamed follows each list of the meta group; changed is true if Config.Metas has changed.
	MetasNamed(changed bool)
}

// Integrity is the part of the server that finds and repairs corruption. Its methods are called on
// the loop of the link.
type Integrity interface {
	// Connected says whether the new leader takes an IntegrityReport.
	Connected(managed bool)
	Order(o *proto.IntegrityOrder)
}

// Host is the event loop that the link belongs to.
type Host interface {
	Now() int64
	After(d time.Duration, fn func()) timer.ID
	AtMultiple(period time.Duration, fn func()) timer.ID
	Cancel(id timer.ID) bool
	Adopt(conn net.Conn, state any) error
	DoMust(fn func()) error
	Session(ref loop.Ref) *loop.Session
}

// Config of a link.
type Config struct {
	Life        context.Context // ends the search for the leader
	Metas       *Members
	ClusterName string
	Node        proto.NodeID
	Incarnation int64
	// Cluster returns the UUID of the server's cluster; zero while it has none.
	Cluster func() proto.ClusterUUID
	// ClusterVersion returns the version of the server's data.
	ClusterVersion func() proto.ClusterVersion

	DialTimeout    time.Duration
	BeaconInterval time.Duration
	AckTimeout     time.Duration // after which a meta that says nothing is left
	StatusInterval time.Duration
	MaxFrame       int
	// Dial makes the connection. Default: TCP.
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	Logger *zap.Logger

	Integrity Integrity // may be nil
	// Links returns the report that each beacon carries. It may be nil.
	Links func() *proto.LinkReport
	// Disk returns the report on the disk that each beacon carries, and DiskVerdict takes the answer.
	// Both may be nil.
	Disk        func() *proto.DiskSpeed
	DiskVerdict func(*proto.DiskVerdict)
	// Redis returns the offer that each beacon carries. It may be nil.
	Redis func() *proto.RedisOffer
	// Clock votes in the beacons and follows their answers. It may be nil.
	Clock *clustertime.Clock
}

// Link is the connection. Its methods are called on its loop.
type Link struct {
	Config
	server  Server
	host    Host
	dialer  *lane.Lane
	search  *search // nil while the leader answers
	ref     loop.Ref
	up      bool // Hello was accepted
	changes bool // meta accepts incremental status reports
	stopped bool
	clone   bool   // a leader has refused this process as a clone
	address string // of the meta server that is or was last connected
	// unanswered counts the connections to each meta server on which it did not answer Hello.
	unanswered map[string]int
	warned     map[string]int64 // when an error of this meta server was last logged, loop time
	epoch      int              // of the connection, to recognize descriptions for an earlier one
	seq        uint64

	revision  int64
	silence   silence.Detector // since the connection was opened or last answered
	overdue   timer.ID         // starts a search unless meta sends something first
	roundTrip time.Duration    // of the last beacon
	asked     map[proto.GPID]proto.UpdateConfig
	status    status
	time      timeExchange
}

var (
	errMetaSilent = errors.New("no heartbeat answer")
	errReplaced   = errors.New("an answer is overdue, and a leader answers on a new connection")
	errSearchOver = errors.New("the search for the leader is over")
	errNotLeader  = errors.New("this meta server is not the leader")
	errRejected   = errors.New("the meta leader does not admit this server")
	errStopping   = errors.New("server is stopping")
)

// New makes a link, which Start connects. The dialer is a lane for the one search at a time.
func New(c Config, s Server, host Host, dialer *lane.Lane) *Link {
	if c.Dial == nil {
		var d net.Dialer
		c.Dial = func(ctx context.Context, address string) (net.Conn, error) { return d.DialContext(ctx, "tcp", address) }
	}
	return &Link{Config: c, server: s, host: host, dialer: dialer, asked: map[proto.GPID]proto.UpdateConfig{}, warned: map[string]int64{},
		unanswered: map[string]int{}}
}

// Start connects.
func (l *Link) Start() {
	l.startSearch(0)
	l.tickStatus()
}

// omitted is the delay of a meta server that a search must not ask.
const omitted = -1

// startSearch looks for the leader, unless a search is under way. The meta server of the last
// connection is asked after delay, which gives the others a head start.
func (l *Link) startSearch(delay time.Duration) {
	if l.search != nil || l.stopped {
		return
	}
	ctx, cancel := context.WithCancel(l.Life)
	s := &search{Config: &l.Config, cancel: cancel}
	s.found = func(address string, conn net.Conn, e timeExchange) error {
		return l.host.Adopt(conn, &connection{l, s, address, e})
	}
	s.failed = func(address string, err error) {
		// Posting fails only if the loop has stopped; then no caller waits.
		_ = l.host.DoMust(func() {
			if l.search == s && l.ref.IsZero() {
				l.warn(address, err)
			}
		})
	}
	l.search = s
	metas, last := l.Metas.All(), l.address
	if l.dialer.Submit(func() { s.run(ctx, metas, last, delay) }) != nil { // earlier searches are still ending
		l.host.After(l.askPause(), func() {
			if l.search == s {
				l.endSearch()
				l.startSearch(delay)
			}
		})
	}
}

func (l *Link) endSearch() {
	l.host.Cancel(l.overdue)
	l.overdue = timer.ID{}
	if l.search != nil {
		l.search.cancel()
		l.search = nil
	}
}

// expectAnswer starts a search if meta sends nothing in time. A leader that has yet to answer Hello
// may be busy with all the other servers, so then only a successor is looked for.
func (l *Link) expectAnswer() {
	if l.overdue != (timer.ID{}) {
		return
	}
	wait, delay := l.AckTimeout/3, time.Duration(omitted)
	if l.up {
		wait, delay = min(wait, l.AckTimeout/6+l.roundTrip), 0
	}
	l.overdue = l.host.After(wait, func() { l.startSearch(delay) })
}

// connection is the state of a session that a search has found. Only one becomes the link's.
type connection struct {
	link    *Link
	search  *search
	address string
	time    timeExchange
}

// Opened implements loop.Sink.
func (c *connection) Opened(s *loop.Session) error {
	l := c.link
	if l.search != c.search {
		return errSearchOver
	}
	l.endSearch()
	old := l.host.Session(l.ref)
	if !l.ref.IsZero() {
		l.disconnected(errReplaced)
	}
	if old != nil {
		old.Abort(errReplaced)
	}
	l.address, l.time = c.address, c.time
	l.opened(s)
	return nil
}

// Data implements loop.Sink.
func (c *connection) Data(s *loop.Session, in []byte) (consumed, need int, err error) {
	if s.Ref() != c.link.ref {
		return len(in), 0, nil
	}
	c.link.endSearch()
	return c.link.receive(in)
}

// Closed implements loop.Sink.
func (c *connection) Closed(s *loop.Session, cause error) {
	l := c.link
	if s.Ref() != l.ref {
		return
	}
	if !l.up || l.search == nil { // a search that asks every meta server keeps its connections
		l.endSearch()
	}
	l.disconnected(cause)
	if errors.Is(cause, errRejected) {
		l.startSearch(rejectedPause)
	} else {
		l.startSearch(l.redialPause())
	}
}

// opened lists the server's replicas, then sends the Hello.
func (l *Link) opened(s *loop.Session) {
	l.ref = s.Ref()
	l.epoch++
	l.restartSilence()
	epoch := l.epoch
	l.beat(epoch)
	l.server.Describe(func(hello *proto.NodeHello) {
		if epoch == l.epoch && !l.ref.IsZero() {
			hello.Cluster, hello.ClusterName, hello.Duplicate = l.Cluster(), l.ClusterName, l.clone
			hello.ClusterVersion, hello.MaxClusterVersion = l.ClusterVersion(), clusterversion.Latest
			hello.Settings, hello.Databases = l.server.Configured()
			l.send(proto.PeerHello, hello)
			l.expectAnswer()
		}
	})
}

func (l *Link) disconnected(cause error) {
	led := l.up
	l.ref, l.up = loop.Ref{}, false
	switch {
	case l.stopped:
	case led:
		l.Logger.Warn("lost the connection to the meta leader", zap.String("meta", l.address), zap.Error(cause))
	default:
		l.warn(l.address, cause)
	}
}

// rejectedPause is how long a server that was not admitted waits before it reconnects.
const rejectedPause = 500 * time.Millisecond

// warnAgain is how often the log repeats why there is no connection to the leader. Attempts follow
// each other much faster.
const warnAgain = time.Minute

func (l *Link) warn(address string, cause error) {
	now := l.host.Now()
	if last, ok := l.warned[address]; ok && now-last < int64(warnAgain) {
		return
	}
	l.warned[address] = now
	level := zap.WarnLevel
	if errors.Is(cause, errNotLeader) {
		level = zap.InfoLevel // as in every election
	}
	l.Logger.Log(level, "not connected to the meta leader yet", zap.String("tried", address), zap.Error(cause))
}

func (l *Link) send(kind proto.PeerKind, body any) {
	s := l.host.Session(l.ref)
	if s == nil {
		return
	}
	l.seq++
	buf, mark := proto.AppendPeerFrame(s.Out(), kind, 0, l.seq)
	s.SetOut(proto.FinishPeerFrame(proto.Marshal(buf, body), mark))
}

// beat sends a beacon once Hello was accepted, and reschedules itself for as long as this
// connection lasts. A meta server that never answers Hello is disconnected like one that stops
// answering beacons.
func (l *Link) beat(epoch int) {
	s := l.host.Session(l.ref)
	if s == nil || epoch != l.epoch {
		return
	}
	if now := l.host.Now(); l.silence.Dead(now, silence.Rule{Limit: l.ackTimeout()}, 0) {
		if !l.up {
			l.unanswered[l.address]++
		}
		s.Abort(fmt.Errorf("%w for %v", errMetaSilent, l.silence.Length(now)))
		return
	}
	if l.up {
		l.sendBeacon()
	}
	l.host.AtMultiple(l.BeaconInterval, func() { l.beat(epoch) })
}

// restartSilence follows an answer. Beacons never stop, so the next answer is awaited at once.
func (l *Link) restartSilence() {
	l.silence.Reset()
	l.silence.Expect(l.host.Now())
}

func (l *Link) sendBeacon() {
	beacon := proto.NodeBeacon{Node: l.Node, Incarnation: l.Incarnation, SentAt: l.host.Now(), Revision: l.revision, Clock: l.time.vote()}
	if l.Links != nil {
		beacon.Links = l.Links()
	}
	if l.Disk != nil {
		beacon.Disk = l.Disk()
	}
	if l.Redis != nil {
		beacon.Redis = l.Redis()
	}
	l.send(proto.PeerBeacon, &beacon)
	l.expectAnswer()
}

// maxTimeoutDoublings is how often the timeout doubles for a meta server that does not answer
// Hello.
const maxTimeoutDoublings = 4

// ackTimeout returns how long the meta server may be silent. All servers connect to a new leader at
// once; if it cannot answer a large cluster in time, reconnecting only adds to its load.
func (l *Link) ackTimeout() time.Duration {
	if l.up {
		return l.AckTimeout
	}
	return silence.Rule{Limit: l.AckTimeout, Doublings: maxTimeoutDoublings}.Patience(l.unanswered[l.address])
}

// learnMetas records the members of the meta group, if a message has them.
func (l *Link) learnMetas(group []string) {
	if len(group) > 0 {
		l.server.MetasNamed(l.Metas.learn(l.Cluster(), l.address, group))
	}
}

// Ask carries a replica's request for a change of configuration.
func (l *Link) Ask(u *proto.UpdateConfig) {
	l.asked[u.Config.GPID] = *u
	if l.up {
		l.send(proto.PeerUpdateConfig, u)
	}
}

// Asking returns the number of requests that meta has not answered.
func (l *Link) Asking() int { return len(l.asked) }

// Report sends the state of a replica that has changed. Before Hello it does nothing, because Hello
// includes all replicas.
func (l *Link) Report(r *proto.ReplicaReport) {
	if l.up {
		l.send(proto.PeerReport, &proto.NodeReport{Node: l.Node, Replicas: []proto.ReplicaReport{*r}})
	}
}

// Tell sends a state message without retries: meta asks again if it is lost.
func (l *Link) Tell(kind proto.PeerKind, state any) {
	if l.up {
		l.send(kind, state)
	}
}

// Renew reconnects to send a new Hello, because the server has replicas that the leader has not
// checked, or a new IP address.
func (l *Link) Renew() {
	if s := l.host.Session(l.ref); s != nil {
		s.Close(errors.New("the server has more replicas or a new address"))
	}
}

// Stop ends the link for good.
func (l *Link) Stop() {
	l.stopped = true
	l.endSearch()
	if s := l.host.Session(l.ref); s != nil {
		s.Close(errStopping)
	}
}
