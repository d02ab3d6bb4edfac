// Package transport carries the messages between replica servers: replication messages and leases.
// It does not know what a message means to a replica.
package transport

import (
	"errors"
	"net"
	"strconv"
	"syscall"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/loop/timer"
	"pegasus/netcore/peer"
	"pegasus/netcore/proto"
)

// Loop is the event loop that links and leases belong to.
type Loop interface {
	peer.Host
	AtMultiple(period time.Duration, fn func()) timer.ID
}

// Links are the connections of one shard to other servers.
//
// Every shard dials the remote shards with which it shares partitions; with equal numbers of shards
// that is one link per server. A link is unidirectional: answers arrive over the other side's link.
// So a lost connection loses messages of one direction, which consensus retries, and two
// connections never compete. One connection for both directions would spare TCP's own
// acknowledgements, but saved under 2 % of a put's CPU.
//
// The messages of one turn to one remote shard are sent in one frame, except large mutations; see
// pieces.go.
type Links struct {
	Config
	// Drops counts frames that could not be sent, Bytes those that were.
	Drops, Bytes uint64

	loop  Loop // nil until Start
	nodes map[proto.NodeID]proto.PeerNode
	// replaced is, per server, the process that meta named before the present one.
	replaced map[proto.NodeID]int64
	links    map[linkKey]*Link
	dirty    []*Link // have messages of this turn
	busy     []*Link // have sent lately, see checkDelivery

	transferring int // sum of Link.transfers
}

// Config of the links of a shard.
type Config struct {
	Self        proto.NodeID
	Incarnation int64
	Shard       proto.ShardID
	// Cluster returns the UUID that connections are introduced with; nil: none.
	Cluster func() proto.ClusterUUID
	// Dialer makes the connections. If it is nil, every link is up at once and discards its output,
	// for benchmarks.
	Dialer      *peer.Dialer
	DialTimeout time.Duration
	BackoffMax  time.Duration
	MaxUnsent   int // bytes per link
	MaxFrame    int // bytes that the other side takes
	Logger      *zap.Logger

	// Reached and Died report on the link between the shards 0 of two servers, which carries their
	// leases: that it is up, and that the remote process is gone.
	Reached, Died func(node proto.NodeID)
	// Undelivered is called when a connection is dropped because its data is not acknowledged.
	Undelivered func(proto.NodeID)
	// Pieces reports whether the cluster version allows sending a mutation in pieces; nil: never.
	// Transferring is called while a server gets them.
	Pieces       func() bool
	Transferring func(proto.NodeID)
}

type linkKey struct {
	node  proto.NodeID
	shard proto.ShardID
}

// Link is the connection to one shard of another server.
type Link struct {
	links *Links
	key   linkKey
	conn  *peer.Link
	up    bool
	stood bool   // it was up, and the other side has not been declared dead since
	died  bool   // the other side was declared dead, and it has not been up since
	out   []byte // the frame of this turn, begun; empty if there is none
	seq   uint64
	// checks counts the remaining visits of checkDelivery; above 0 the link is in Links.busy.
	checks int
	// droppedAt is when the connection was last dropped for silence. relapsed and holding: see
	// drop.
	droppedAt         int64
	relapsed, holding bool

	pieces    pieceSender
	transfers int // see countTransfers
}

// NewLinks makes the links of a shard; none is dialled before Start.
func NewLinks(c Config) *Links {
	return &Links{Config: c, nodes: map[proto.NodeID]proto.PeerNode{}, links: map[linkKey]*Link{}, replaced: map[proto.NodeID]int64{}}
}

// Start gives the links their loop.
func (ls *Links) Start(l Loop) { ls.loop = l }

// SetNodes applies meta's list of other servers. A server whose address changed gets new links.
// With complete set, unlisted servers are removed. It reports whether a process was Replaced.
func (ls *Links) SetNodes(nodes []proto.PeerNode, complete bool) (replaced bool) {
	named := make(map[proto.NodeID]struct{}, len(nodes))
	for _, n := range nodes {
		named[n.Node] = struct{}{}
		if n.Node == ls.Self {
			continue
		}
		if old, known := ls.nodes[n.Node]; known && (old.Address != n.Address || old.ShardPort != n.ShardPort || old.Shards != n.Shards) {
			ls.unlink(n.Node)
		}
		old := ls.nodes[n.Node].Incarnation
		if n.Incarnation == 0 { // from a meta of an earlier release
			delete(ls.replaced, n.Node)
		} else if old != 0 && old != n.Incarnation {
			ls.replaced[n.Node], replaced = old, true
		}
		ls.nodes[n.Node] = n
	}
	for id := range ls.nodes {
		if _, ok := named[id]; complete && !ok {
			ls.unlink(id)
			delete(ls.nodes, id)
			delete(ls.replaced, id)
		}
	}
	return replaced
}

// Replaced reports whether meta has admitted another process of a server after this one. A process
// that meta has not named yet is not: the news of a restart may come after its first connection.
func (ls *Links) Replaced(node proto.NodeID, incarnation int64) bool {
	old, ok := ls.replaced[node]
	return ok && old == incarnation
}

// unlink ends the links to a server.
func (ls *Links) unlink(node proto.NodeID) {
	for key, l := range ls.links {
		if key.node == node {
			l.stop()
			delete(ls.links, key)
		}
	}
}

// Nodes are all other servers.
func (ls *Links) Nodes() (list []proto.NodeID) {
	for id := range ls.nodes {
		list = append(list, id)
	}
	return list
}

// None reports whether meta has named no other server. Meta names servers before any configuration.
func (ls *Links) None() bool { return len(ls.nodes) == 0 }

// Node returns meta's description of a server.
func (ls *Links) Node(id proto.NodeID) (proto.PeerNode, bool) {
	n, ok := ls.nodes[id]
	return n, ok && n.Address.IsValid()
}

// to returns the link to the shard of a server that owns a partition, or nil if the server's
// address is unknown.
func (ls *Links) to(node proto.NodeID, g proto.GPID) *Link {
	info, ok := ls.Node(node)
	if !ok || info.Shards < 1 {
		return nil
	}
	return ls.link(&info, proto.Placement(g, int(info.Shards)))
}

// control returns the link to shard 0 of a server, for messages to the server as a whole.
func (ls *Links) control(node proto.NodeID) *Link {
	info, ok := ls.Node(node)
	if !ok {
		return nil
	}
	return ls.link(&info, 0)
}

func (ls *Links) link(info *proto.PeerNode, shard proto.ShardID) *Link {
	key := linkKey{node: info.Node, shard: shard}
	if l := ls.links[key]; l != nil {
		return l
	}
	l := &Link{links: ls, key: key}
	ls.links[key] = l
	if ls.Dialer == nil {
		l.up = true
		return l
	}
	port := int(info.Address.Port)
	if info.ShardPort > 0 {
		port = int(info.ShardPort) + int(shard)
	}
	l.conn = peer.New(ls.loop, ls.Dialer, peer.Config{
		Addr:        net.JoinHostPort(info.Address.Host, strconv.Itoa(port)),
		DialTimeout: ls.DialTimeout, BackoffMax: ls.BackoffMax, MaxUnsent: ls.MaxUnsent,
	}, (*events)(l))
	l.conn.Start()
	return l
}

// Send adds a message to the frame of this turn. A message that cannot be sent is dropped:
// consensus retries it.
func (ls *Links) Send(to proto.NodeID, m *proto.ReplMessage) {
	l := ls.to(to, m.GPID)
	if l == nil || !l.up {
		return
	}
	if (m.Type == proto.ReplPrepare || m.Type == proto.ReplLearnData) && (l.holding || l.sendsInPieces(m)) {
		return
	}
	if len(l.out) == 0 {
		ls.dirty = append(ls.dirty, l)
		l.seq++
		l.out, _ = proto.AppendPeerFrame(l.out, proto.PeerRepl, 0, l.seq)
		l.out = append(l.out, proto.ReplVersion)
	}
	l.out = proto.AppendReplMessage(l.out, m)
	// A learner acknowledges only whole frames. On a slow link, one frame with its whole backlog
	// would delay the beacons, and be lost each time when the connection is dialled again.
	if len(l.out) > ls.MaxFrame/2 || m.Type == proto.ReplLearnData && len(l.out) > pieceBytes {
		l.flush()
	}
}

// Flush sends what this turn has collected.
func (ls *Links) Flush() {
	for _, l := range ls.dirty {
		l.flush()
	}
	clear(ls.dirty)
	ls.dirty = ls.dirty[:0]
}

// maxKept is the largest buffer that a link keeps.
const maxKept = 1 << 20

func (l *Link) flush() {
	if len(l.out) == 0 {
		return
	}
	frame := proto.FinishPeerFrame(l.out, 0)
	l.out = frame[:0]
	if err := l.send(frame); err != nil {
		l.links.Drops++
	}
	if cap(l.out) > maxKept {
		l.out = nil
	}
}

// send passes a complete frame to the connection. If the connection has no pending output, as is
// usual, the two swap buffers instead of copying.
func (l *Link) send(frame []byte) error {
	l.links.Bytes += uint64(len(frame))
	if l.conn == nil {
		return nil
	}
	l.watchDelivery()
	return l.conn.Send(func(out []byte) []byte {
		if len(out) > 0 {
			return append(out, frame...)
		}
		l.out = out
		return frame
	})
}

// control sends a message of its own kind, apart from the frame of this turn.
func (l *Link) control(kind proto.PeerKind, body []byte) error {
	if l.conn == nil {
		return nil
	}
	l.seq++
	return l.conn.Send(func(out []byte) []byte {
		out, mark := proto.AppendPeerFrame(out, kind, 0, l.seq)
		return proto.FinishPeerFrame(append(out, body...), mark)
	})
}

func (l *Link) stop() {
	l.up = false
	l.dropTransfers()
	if l.conn != nil {
		l.conn.Stop()
	}
}

// Appeared records that a server has connected to this one. Links to it that are backing off
// reconnect now.
func (ls *Links) Appeared(node proto.NodeID) {
	for key, l := range ls.links {
		if key.node == node && l.conn != nil {
			l.conn.Hurry()
		}
	}
}

// Break drops all connections; they are made again.
func (ls *Links) Break(cause error) {
	for _, l := range ls.links {
		l.conn.Drop(cause)
	}
}

// Stop ends all links.
func (ls *Links) Stop() {
	for _, l := range ls.links {
		l.stop()
	}
}

var errTalksBack = errors.New("peer sent bytes on a connection that carries our messages only")

// events receives the events of a link's connection.
type events Link

// leases reports whether this link carries the server's leases.
func (e *events) leases() bool { return e.links.Shard == 0 && e.key.shard == 0 }

// Up sends this server's introduction before any other message.
func (e *events) Up(conn *peer.Link) {
	l, ls := (*Link)(e), e.links
	l.up, l.stood, l.died = true, true, false
	l.holdMutations()
	intro := proto.NodeIntro{Node: ls.Self, Incarnation: ls.Incarnation, Target: l.key.node.String()}
	if ls.Cluster != nil {
		intro.Cluster = ls.Cluster()
	}
	if err := l.control(proto.PeerIntro, proto.Marshal(nil, &intro)); err != nil {
		conn.Drop(err)
	}
	if e.leases() {
		ls.Reached(l.key.node)
	}
}

// Down drops the pending output.
//
// A dead process is distinguished from a slow or unreachable one by two events together: an
// established connection has ended, and a new one is refused. The first reconnect is immediate; a
// listener that is being closed may reset it instead. A server without free file descriptors
// accepts no connections but keeps its existing ones; a starting server has none that could end.
func (e *events) Down(_ *peer.Link, cause error) {
	l, ls := (*Link)(e), e.links
	ls.Logger.Debug("link to a peer is down", zap.Stringer("node", l.key.node), zap.Error(cause))
	l.up, l.out = false, l.out[:0]
	l.dropTransfers()
	if l.stood && errors.Is(cause, syscall.ECONNREFUSED) {
		l.stood, l.died = false, true
		if e.leases() {
			ls.Died(l.key.node)
		}
	}
}

// Data is never expected.
func (e *events) Data(*peer.Link, []byte) (consumed, need int, err error) {
	return 0, 0, errTalksBack
}
