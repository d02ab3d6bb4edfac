// Package redisserver serves the connection of a Redis client. Commands arrive in order, are
// executed by whichever server owns their keys, and are answered in the same order. It also answers
// the commands about the connection and the server.
//
// A Conn belongs to the event loop of its connection. It sends Pegasus requests (package proto), so
// the same permissions, limits and guarantees apply as to any client. dispatch.go is the path that
// every command takes.
//
// A command comes from the client. A call sends one request at a time for it, and each sending of a
// request is an attempt. A call is active from its start to its end, and in flight during an
// attempt. While an exclusive command runs, no later one starts.
package redisserver

import (
	"sync/atomic"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine/geoindex"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/observability/readiness"
	"pegasus/shard/internal/redis/databases"
	"pegasus/shard/internal/redis/order"
	"pegasus/shard/internal/redis/sentinel"
)

// Host is the interface that a connection needs from its event loop.
type Host interface {
	ReplyMemory
	Inspector
	// Out returns the output buffer, to be appended to and passed to SetOut.
	Out() []byte
	SetOut([]byte)
	// Send sends a request for a partition to the server at an address. The reply is passed to
	// Conn.Reply, possibly before Send returns, or is lost.
	Send(c *Call, g proto.GPID, address string)
	// TakesLocalRead reports whether a secondary on another server is worth an attempt now.
	TakesLocalRead(address string, g proto.GPID) bool
	// Cancel marks a request as one whose client has left. It is still answered.
	Cancel(seq int32)
	// WriteIDs returns the write IDs of the loop, or nil while the cluster version has none.
	WriteIDs() *WriteIDs
	// Soon schedules a call of Resume outside the delivery of a reply.
	Soon()
	After(time.Duration, func())
	// Now is the loop's time in nanoseconds.
	Now() int64
	// Time is the cluster time. Any goroutine may call it.
	Time() time.Time
	// Full reports backpressure from pending output or expected replies. Data is called again when
	// it eases.
	Full() bool
	// Hold pauses the delivery of input, and Release resumes it.
	Hold()
	Release()
	// Departed reports whether replies can no longer reach the client. The connection ends soon.
	Departed() bool
	// Close ends the connection when everything has been sent.
	Close(why error)

	// Login verifies a password and calls done on the loop.
	Login(name, password string, done func(refused error))
	// User returns the authenticated user, or "". NeedsLogin reports whether the client must
	// authenticate first.
	User() string
	NeedsLogin() bool
	// Owner counts the connection's memory, apart from replies.
	Owner() *fairshare.Owner
	// Address returns the client's address.
	Address() string
}

// Server holds the state that the connections of a server share, across event loops. Its settings
// must not change once it has a connection; the other fields are safe for concurrent use.
type Server struct {
	Routes *routes.Routes
	// Tables are the first databases until SetDatabases assigns a list; see Databases. Catalog
	// knows the later ones; nil means that there are none.
	Tables   []string
	assigned atomic.Pointer[databases.Numbering]
	Catalog  *databases.Catalog
	// Indexes maps each geo table to its index table. GeoLayout applies to all indexes.
	Indexes   map[string]string
	GeoLayout geoindex.Layout
	// AllowFlush allows FLUSHDB and FLUSHALL.
	AllowFlush bool
	// MaxPendingCommands is the number of pending replies at which a connection pauses its input.
	MaxPendingCommands int
	// MaxBytes limits the size of a command or a transaction. MaxValue limits one argument of a
	// write, in bytes; 0 means that only MaxBytes applies.
	MaxBytes, MaxValue int
	// Memory is the server's budget; nil means no limit.
	Memory *membudget.Budget
	// Limits has the time limit of a request, and the longer one that applies during a failover.
	Limits timelimit.Limits
	// Self is the ID of this server.
	Self string
	// Address is this server's address in routing tables, and Zone its zone, or "".
	Address, Zone string
	// Directory has the addresses that the servers announce to clients.
	Directory atomic.Pointer[sentinel.Directory]
	// Port is this server's Redis port, and Release its Pegasus version.
	Port    int
	Release string
	// Readiness returns the state that PING reports; nil means always ready.
	Readiness func() readiness.State
	// ClusterVersion returns the cluster version; nil means the latest.
	ClusterVersion func() proto.ClusterVersion
	Sentinel       Sentinel

	// keyCursors maps SCAN's cursors to positions; elementCursors those of HSCAN, SSCAN and ZSCAN.
	keyCursors, elementCursors keystore.Cursors
	keyCounts                  keyCounts
	clients                    clientRegistry
	scriptCache                scriptCache
	syncModes                  syncModes
}

// Conn is the state of one client connection. Only its event loop may use it; other goroutines read
// the copy in published. Commands start in input order and may run concurrently, but their replies
// leave in input order. A command that must wait to start is postponed: it stays in the input, and
// blocks all later ones.
type Conn struct {
	server *Server
	host   Host
	owner  *fairshare.Owner
	id     int64
	name   string
	lib    struct{ name, version string } // The client reports its library with CLIENT SETINFO.
	v3     bool                           // The client has chosen RESP3.
	db     database

	parser  resp.Parser
	current command
	// order decides when a command starts. request describes the current command to it, if that has
	// isOrdered set.
	order   order.Order
	request order.Request
	// inputPaused is true between Host.Hold and Host.Release.
	inputPaused bool
	// hasBacklog is true while the input may hold complete commands that Data has yet to serve.
	hasBacklog bool
	// metadataWaitStart is the loop time at which the next command began to wait for routes or
	// other metadata. It is 0 if the command has not waited.
	metadataWaitStart int64
	// closeReason, once set, discards further input, and closes the connection after its replies.
	closeReason error
	// closed is set by Closed. Timers cannot be canceled, so their callbacks check it.
	closed bool

	departure departure
	replyMode replyMode
	// commandToSkip is the commandCount of the command whose reply CLIENT REPLY SKIP drops.
	commandToSkip uint64
	// isApplication is set by HELLO, CLIENT SETINFO or a data command, which no health check sends.
	isApplication bool
	// isReadOnly is true from READONLY to READWRITE or RESET.
	isReadOnly bool

	// timeoutReplyDeferred is true while the next reply is a timeout whose wording depends on the
	// rest of its pipeline. pipelineTimerSet is true while the timer that ends this wait is set.
	timeoutReplyDeferred bool
	pipelineTimerSet     bool

	replies       replyQueue
	writer        resp.Writer // replyWith reuses it to save an allocation.
	room          replyRoom
	calls         callList
	writeQueue    writeQueue
	largeCommands largeCommands

	// transaction is nil outside MULTI. txMemory accounts for it and for watchedKeys.
	transaction *transaction
	watchedKeys []*watchedKey
	txMemory    membudget.Claim
	// windowedSplit is the split command whose parts have not all started, or nil.
	windowedSplit *splitCommand
	// blocked is the running blocking command, or nil. blockedTimerAt is the loop time at which its
	// timer fires, or 0 if none is set.
	blocked        *blockedCommand
	blockedTimerAt int64
	subscriber     *subscriber    // subscriber is nil until ensureSubscriber creates it.
	monitor        *monitor       // monitor is nil unless MONITOR is in effect.
	tracking       *trackingState // tracking is nil until ensureTracking creates it.
	scripts        scriptFinder
	geo            geoExecutor

	// lastSentinelView is the view that the client last learned, or nil if it has sent no SENTINEL.
	lastSentinelView *sentinel.View
	onSentinelPort   bool

	stats     statsRecorder
	published publishedState
	// commandCount counts the served commands, including refused ones, but not the current one.
	commandCount    uint64
	lastCommandName string
}

// New makes a connection. id is unique in the cluster.
func New(s *Server, h Host, id int64, seed uint64) *Conn {
	c := &Conn{server: s, host: h, owner: h.Owner(), id: id, db: database{server: s}, stats: statsRecorder{Loop: h.Inspection()}}
	c.replies = replyQueue{host: h, stats: &c.stats}
	c.room.Reservation = h.Reservation()
	c.calls = callList{conn: c, rand: route.Rand(seed), window: window{limit: initialWindow}}
	c.calls.memory = s.Memory.Account(membudget.Requests, c.owner)
	c.scripts, c.geo = scriptFinder{conn: c, cache: &s.scriptCache, scope: &c.db.scope}, geoExecutor{conn: c}
	c.txMemory = s.Memory.Claim(membudget.Transactions, c.owner)
	c.largeCommands = largeCommands{conn: c, memory: s.Memory.ModestClaim(membudget.Requests, c.owner)}
	s.scriptCache.setBudget(s.Memory)
	c.db.switchTo(0, s.Databases()[0])
	c.updateMemoryOwner()
	now := time.Since(processStart)
	c.published.state = clientState{conn: c, id: id, address: h.Address(), localAddress: h.LocalAddress(), openedAt: now, lastActiveAt: now, queuedCommands: -1, redirectionID: -1}
	s.clients.add(&c.published)
	c.stats.Open(id, inspectedConn{c})
	return c
}

// Closed is called when the connection has ended. The outcome of its writes in flight is unknown.
func (c *Conn) Closed() {
	c.closed, c.inputPaused = true, false
	c.geo.stop()
	c.calls.close()
	c.largeCommands.clear()
	c.room.Release()
	c.blocked.close()
	c.txMemory.Clear()
	c.subscriber.clear()
	c.tracking.close()
	c.server.clients.remove(&c.published, c.commandCount)
	c.stats.Close(c.id)
}

// Resume continues the commands that need another request.
func (c *Conn) Resume() {
	c.calls.resume()
	c.sendBatch()
	c.geo.resume()
	c.blocked.advance()
}

// pauseInput stops the input until resumeInput, which every flush of the replies calls.
func (c *Conn) pauseInput() {
	c.inputPaused = true
	c.host.Hold()
}

// resumeInput lets the input continue.
func (c *Conn) resumeInput() {
	if c.inputPaused {
		c.inputPaused = false
		c.host.Release()
	}
}

// closeAfterReplies closes the connection once all replies are sent.
func (c *Conn) closeAfterReplies(why error) {
	c.closeReason = why
	c.flushReplies()
}

// replyWith answers a command at once.
func (c *Conn) replyWith(write func(*resp.Writer)) {
	w := &c.writer
	before := c.replies.buffer()
	*w = c.newReply(before)
	write(w)
	if w.Refused() {
		w.B = before // the output must not keep the buffer that has grown
	}
	c.addReady(c.endReply(w), len(before))
	w.B = nil
}

func (c *Conn) replyEncoded(text []byte) {
	if string(text) != timedOutReply && string(text) != unknownOutcomeReply && !largebuf.Is(text) {
		buffer := c.replies.buffer()
		c.addReady(append(buffer, text...), len(buffer))
		return
	}
	c.fillReply(c.replies.reserve(), 0, text) // the queue rewords a timeout, closes, or avoids a copy
}

// addReady sends or queues the reply that begins at an offset of replyQueue.buffer.
func (c *Conn) addReady(buffer []byte, start int) {
	if c.replies.isEmpty() {
		c.stats.countReply(c.replies.headNumber, buffer[start:])
	}
	if !c.replies.currentIsMuted {
		c.replies.addReady(buffer)
	}
	c.releaseReplyRoom()
}

func (c *Conn) replyWithError(text string) {
	if text == timedOutReply[1:len(timedOutReply)-2] {
		c.replyEncoded([]byte(timedOutReply))
		return
	}
	c.replyWith(func(w *resp.Writer) { w.Error(text) })
}

// replyLater returns the function that answers the current command. The connection processes no
// other command until it is called.
func (c *Conn) replyLater() func(text []byte) {
	number := c.replies.reserve()
	c.order.BeginExclusive()
	return func(text []byte) {
		if !c.closed {
			c.order.EndExclusive()
			c.publishState()
			c.fillReply(number, 0, text)
		}
	}
}

// fillReply stores the reply to one part of a command, and sends the replies that are ready.
func (c *Conn) fillReply(number uint64, part int, text []byte) {
	if c.tracking != nil && c.tracking.delayForInvalidations(number, text) {
		return
	}
	c.windowedSplit.recordPartReply(number, text)
	c.replies.fill(number, part, text, c.v3)
	if c.replies.isTruncated {
		c.closeReason = ErrUnknownOutcome
	}
	c.flushReplies()
}

// flushReplies sends the replies that are ready, and resumes the input to retry a postponed
// command.
func (c *Conn) flushReplies() {
	c.replies.pipeline.redirectsBySlot = c.db.redirectsBySlot()
	if c.timeoutReplyDeferred = c.replies.flush(); c.timeoutReplyDeferred && !c.pipelineTimerSet {
		c.pipelineTimerSet = true
		c.host.After(maxPipelineWait, c.endPipelineWait)
	}
	c.order.Advance(c.replies.headNumber)
	if c.timeoutReplyDeferred { // the rest of its pipeline must not wait for it
		c.order.Advance(c.replies.firstIncomplete())
	}
	c.stats.countLatencies(&c.replies)
	if c.tracking != nil {
		c.tracking.sendDue()
	}
	if c.closeReason != nil && c.replies.isDrained() {
		c.host.Close(c.closeReason)
	}
	if c.order.Due() > 0 {
		c.host.Soon()
	}
	c.largeCommands.releaseAnswered()
	c.releaseReplyRoom()
	c.resumeInput()
}

// endPipelineWait ends the wait of a timeout for the rest of its pipeline.
func (c *Conn) endPipelineWait() {
	c.pipelineTimerSet = false
	if c.timeoutReplyDeferred && !c.closed {
		c.replies.pipeline.waitExpired = true
		c.flushReplies()
	}
}
