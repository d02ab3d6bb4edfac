// Package redisserver serves the connection of a Redis client. Commands arrive in order, are executed
// by whichever server owns their keys, and are answered in the same order. It also answers the
// commands about the connection and the server.
//
// A Conn belongs to the event loop of its connection. It sends Pegasus requests (package proto), so
// the same permissions, limits and guarantees apply as to any client.
package redisserver

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine/geoindex"
	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/readiness"
	"pegasus/shard/internal/routes"
)

// Host is the interface that a connection needs from its event loop.
type Host interface {
	// Out returns the output buffer, to be appended to and passed to SetOut.
	Out() []byte
	SetOut([]byte)
	// Send sends a request for a partition to the server at an address. The reply is passed to
	// Conn.Reply, possibly before Send returns, or is lost.
	Send(c *Call, g proto.GPID, address string)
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
	// Close ends the connection when everything has been sent.
	Close(why error)

	// Login verifies a password and calls done on the loop.
	Login(name, password string, done func(refused error))
	// User returns the authenticated user, or "". Stranger reports whether the client must
	// authenticate first.
	User() string
	NeedsLogin() bool
	// Address returns the client's address.
	Address() string
	// Nodes returns the live servers of the cluster, in the same order on every server.
	Nodes() []Node
}

// Server holds the state that the connections of a server share.
type Server struct {
	Routes *routes.Routes
	// Tables are the numbered databases.
	Tables []string
	// Indexes maps each geo table to its index table. Layout applies to all indexes.
	Indexes map[string]string
	Layout  geoindex.Layout
	// Flush allows FLUSHDB and FLUSHALL.
	Flush bool
	// Most limits the pending commands of a connection.
	Most int
	// MaxBytes bounds a command.
	MaxBytes int
	// Self is the ID of this server.
	Self string
	// Address is this server's address in routing tables.
	Address string
	// Apart is the offset of each server's Redis port from the port in its address.
	Apart int
	// Port is this server's Redis port, and Release its Pegasus version.
	Port    int
	Release string
	// Readiness returns the state that PING reports; nil means always ready.
	Readiness func() readiness.State

	keyCursors, elementCursors redis.Cursors
	keyCounts                  keyCounts
	clients                    clients
	scripts                    scriptCache
}

// Conn is a connection.
type Conn struct {
	server *Server
	host   Host
	parser resp.Parser
	id     int64
	name   string
	lib    struct{ name, version string } // the client library, as the client reports it
	v3     bool
	db     int
	table  *routes.Table
	index  *routes.Table // the index of table, if it is a geo table
	layout redis.Layout  // the layout of table for the current command
	rand   route.Rand

	pending []answer // pending replies in command order, starting at next
	next    int
	first   uint64 // number of the command that owed[next] is for
	early   []byte // buffer for the texts of pending replies
	bulk    []byte // buffer for encoding such a reply
	calls   calls
	busy    [2][buckets]uint16 // reads and writes in flight, by hash key bucket
	sent    int                // calls in flight
	waiting []*Call            // calls to retry, in order
	resumed []*Call            // calls to continue
	stalled bool               // the next command waits for earlier ones
	timed   bool               // the expiry timer is set
	asking  int64              // since when the next command waits for routing information; 0: not waiting
	ending  error
	closed  bool
	stores  stores
	wide    *wideCommand

	shown    published
	commands uint64 // executed so far
	latest   string // name of the latest command
	blocking bool   // the latest command is a blocking one

	blocked    *blocked    // the command that waits for a key, if any
	wakeAt     int64       // when the timer for blocked fires; 0: none is set
	subscribed *subscriber // nil before the first subscription command

	tasks     []*task // tasks of the current command
	tasksDone func()  // sends its reply

	script      scriptLookup
	transaction *transaction
	watched     []*watch
	watching    int // WATCH requests in flight
	alone       int // running commands that exclude all others
}

// buckets is the number of hash key buckets used to detect commands that must not overtake each
// other.
const buckets = 64

// answer is a pending reply.
type answer struct {
	text  []byte
	left  int  // calls still outstanding
	write bool // the split command is a write
	split redis.Split
	parts [][]byte
}

// New makes a connection. id is unique among those of the server.
func New(s *Server, h Host, id int64, seed uint64) *Conn {
	c := &Conn{server: s, host: h, id: id, rand: route.Rand(seed), parser: resp.Parser{MaxBytes: s.MaxBytes}}
	c.use(0)
	now := time.Since(processStart)
	c.shown.state = clientState{id: id, address: h.Address(), opened: now, active: now, queued: -1}
	s.clients.add(&c.shown)
	return c
}

func (c *Conn) use(db int) { c.useTable(db, c.server.Tables[db]) }

func (c *Conn) useTable(db int, name string) {
	c.db, c.table, c.index = db, c.server.Routes.Table(name), nil
	if index, ok := c.server.Indexes[name]; ok {
		c.index = c.server.Routes.Table(index)
	}
}

// Closed is called when the client has disconnected.
func (c *Conn) Closed() {
	c.closed = true
	c.stopTasks()
	c.blocked.leave()
	c.subscribed.clear()
	c.server.clients.remove(&c.shown, c.commands)
}

// Data has the contract of loop.Sink.
func (c *Conn) Data(in []byte) (consumed, need int, err error) {
	defer c.publish()
	c.parser.MaxBytes = c.server.MaxBytes
	if c.host.NeedsLogin() {
		c.parser.MaxBytes = min(maxUnauthenticatedBytes, c.server.MaxBytes)
	}
	for consumed < len(in) && c.ending == nil {
		if c.host.Full() {
			return consumed, 0, nil
		}
		if c.alone > 0 { // not even parsed: a login under way may raise the size limit
			c.stall()
			return consumed, 0, nil
		}
		n, need, err := c.parser.Next(in[consumed:])
		if err != nil {
			c.say(func(w *resp.Writer) { w.Error("ERR " + err.Error()) })
			c.end(err)
			return len(in), 0, nil
		}
		if n == 0 {
			return consumed, need, nil
		}
		if words := c.parser.Words; len(words) > 0 && !c.command(words, in[consumed:consumed+n]) {
			c.stall()
			return consumed, 0, nil
		}
		consumed += n
		c.commands++
		c.asking = 0
	}
	if c.ending != nil {
		consumed = len(in)
	}
	return consumed, 0, nil
}

// stall stops the input until a command has been answered.
func (c *Conn) stall() {
	c.stalled = true
	c.host.Hold()
}

// maxUnauthenticatedBytes limits the size of a command from a client that has yet to authenticate.
const maxUnauthenticatedBytes = 64 << 10

// end closes the connection once all replies are sent.
func (c *Conn) end(why error) {
	c.ending = why
	c.flushReplies()
}

// command executes a command. It returns false if the command has to wait for earlier replies; it
// is then called again.
func (c *Conn) command(words [][]byte, raw []byte) bool {
	if len(c.pending)-c.next >= c.server.Most || len(c.waiting) > 0 {
		return false
	}
	own := findConnCommand(words[0])
	if c.blocking = own != nil && own.waits; own != nil {
		c.latest = own.name
	}
	if isHTTP(words[0]) {
		c.end(errWeb)
		return true
	}
	if c.host.NeedsLogin() && (own == nil || !own.open) {
		c.fail("NOAUTH Authentication required.")
		return true
	}
	if c.subscribed != nil && c.subscribed.intercepts(own, words) {
		return true
	}
	if (own == nil || own.group != "connection" && own.group != "server") && !c.knowsLayout() {
		if c.await(RequestTimeout) {
			return false
		}
		if c.transaction != nil {
			c.transaction.bad = true
		}
		c.say(func(w *resp.Writer) { w.B = append(w.B, errorText(proto.ErrTimeout)...) })
		return true
	}
	if c.transaction != nil && (own == nil || !own.control) {
		c.queue(words, raw)
		return true
	}
	if own != nil {
		if !own.fits(len(words)) {
			if c.transaction != nil {
				c.transaction.bad = true
			}
			c.fail("ERR wrong number of arguments for '" + own.name + "' command")
			return true
		}
		return own.execute(c, words)
	}
	cmd := redis.Find(words[0])
	switch {
	case cmd == nil || cmd.Group == "":
		c.fail("ERR unknown command '" + string(words[0]) + "'")
	case c.index != nil && c.layout != redis.Layout{}:
		c.fail("ERR a table of points, see redis.geo, cannot have a redis.layout")
	case c.index != nil && ofPoints(cmd):
		return c.points(cmd, words)
	case !cmd.AcceptsArity(len(words)):
		c.fail(cmd.ArityError(words[0]))
	case c.leavesDatabase(cmd, words):
		c.fail(otherDatabase)
	default:
		return c.data(cmd, words, raw)
	}
	return true
}

const otherDatabase = "ERR a key cannot be copied to another database"

// leavesDatabase reports whether a command is a COPY to another database. Some clients always name
// the database.
func (c *Conn) leavesDatabase(cmd *redis.Command, words [][]byte) bool {
	for i := 3; cmd.Name == "copy" && i+1 < len(words); i++ {
		db, err := strconv.Atoi(string(words[i+1]))
		if err == nil && strings.EqualFold(string(words[i]), "DB") && db != c.db {
			return true
		}
	}
	return false
}

var errWeb = errors.New("HTTP request on the Redis port, possibly a cross-protocol attack")

// isHTTP reports whether a line is HTTP. A web page can make a browser send a request with embedded
// commands, so nothing after such a line is executed.
func isHTTP(word []byte) bool {
	return strings.EqualFold(string(word), "host:") || string(word) == "POST"
}

// say answers a command at once.
func (c *Conn) say(with func(*resp.Writer)) {
	if c.next == len(c.pending) {
		w := resp.Writer{B: c.host.Out(), V3: c.v3}
		with(&w)
		c.host.SetOut(w.B)
		return
	}
	w := resp.Writer{V3: c.v3}
	with(&w)
	c.queueReply(answer{text: w.B})
}

func (c *Conn) fail(text string) { c.say(func(w *resp.Writer) { w.Error(text) }) }

func (c *Conn) ok() { c.say(func(w *resp.Writer) { w.Status("OK") }) }

// queueReply queues a reply that cannot be sent yet, and returns its number.
func (c *Conn) queueReply(a answer) uint64 {
	if c.next > 0 && c.next == len(c.pending) {
		c.pending, c.next = c.pending[:0], 0
	}
	c.pending = append(c.pending, a)
	return c.first + uint64(len(c.pending)-c.next) - 1
}

func (c *Conn) answerOf(number uint64) *answer { return &c.pending[c.next+int(number-c.first)] }

// flushReplies sends the replies that are ready, in order.
func (c *Conn) flushReplies() {
	for c.next < len(c.pending) && c.pending[c.next].left == 0 {
		c.host.SetOut(append(c.host.Out(), c.pending[c.next].text...))
		c.pending[c.next] = answer{}
		c.next++
		c.first++
	}
	switch {
	case c.next == len(c.pending):
		c.pending, c.next, c.early = c.pending[:0], 0, c.early[:0]
		if c.blocking {
			c.publish()
		}
		if c.ending != nil {
			c.host.Close(c.ending)
		}
	case c.next > 1024 && c.next > len(c.pending)/2:
		n := copy(c.pending, c.pending[c.next:])
		clear(c.pending[n:])
		c.pending, c.next = c.pending[:n], 0
	}
	if c.stalled {
		c.stalled = false
		c.host.Release()
	}
}

// earlyBytes is the size of the buffer for replies that arrive before their turn.
const earlyBytes = 4 << 10

// keep returns a copy of a reply that is valid while any reply is pending.
func (c *Conn) keep(text []byte) []byte {
	if len(text) > earlyBytes/4 {
		return bytes.Clone(text)
	}
	if len(text) > cap(c.early)-len(c.early) {
		c.early = make([]byte, 0, earlyBytes)
	}
	c.early = append(c.early, text...)
	return slices.Clip(c.early[len(c.early)-len(text):])
}

// answered takes the reply to a part of a command.
func (c *Conn) answered(number uint64, part int, text []byte) {
	a := c.answerOf(number)
	if a.split == redis.Whole {
		if number == c.first { // it is next, so it is sent without a copy
			c.host.SetOut(append(c.host.Out(), text...))
			text = nil
		}
		a.left, a.text = 0, c.keep(text)
	} else {
		a.parts[part] = c.keep(text)
		c.partAnswered(number, text)
		if a.left--; a.left == 0 {
			a.text = merge(a, c.v3)
		}
	}
	c.flushReplies()
}
