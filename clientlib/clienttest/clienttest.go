// Package clienttest is a cluster in one process, for unit tests of applications and clients. Its
// meta servers and replica servers speak the real protocol on loopback ports, and run the servers'
// own operation code on an in-memory store, so results, expiry and default limits are those of a
// real cluster. It needs neither cgo nor any other module.
//
// A test can advance time (Advance) and inject faults (SetRule, Kill, Stall, Move, Split). There is
// no replication, durability or Redis port. Of the administrative requests it serves those that
// create, drop and list tables and list servers, and of the table settings only default_ttl.
//
// Writes are executed exactly once, as on real servers: after LoseReply, WithholdReply, Kill or
// CloseConns the client repeats a write and gets its result. A write that meets Ignore, Close,
// Hold, Stall or a rule's proto.ErrTimeout cannot be recovered, so a test can provoke an unknown
// outcome.
package clienttest

import (
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/engine/receipt"
	"pegasus/engine/rrdb"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
)

// maxFrame is the default of limits.max_frame.
const maxFrame = 65 << 20

// Action is what a server does with a request.
type Action int

// The actions.
const (
	Serve  Action = iota // answer as it should
	Ignore               // never answer
	Close                // close the connection without an answer
	Hold                 // answer after the next request of the connection that is served: out of order

	LoseReply     // execute the request, then close the connection without an answer
	WithholdReply // execute the request, and never answer
)

// TB is what New needs of *testing.T and *testing.B.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
	Cleanup(func())
}

// Cluster is a fake cluster. It starts with the table named Table, to which its methods refer;
// clients may create more.
type Cluster struct {
	Table      string
	Partitions int

	mu       sync.Mutex
	servers  []*server // metas first
	metas    int
	apps     int32            // the last id given
	leader   int              // index of a meta
	primary  []int            // index of a replica server by partition, -1 for none
	main     *table           // has the name Table; nil while there is none
	tables   map[int32]*table // by id, including those that have lost their name
	requests map[proto.Code]int
	rule     func(node int, req *proto.Request) (Action, proto.ErrCode)
	frames   func(frame []byte)

	receipts  receipt.Budget
	lost      map[writeKey]<-chan struct{} // see lose
	swallowed uint64                       // writes that stalled servers have read
	noIDs     bool
	started   time.Time

	zones []string // by replica server; nil unless EnableLocalReads was called

	door atomic.Pointer[login.Authenticator]

	shardPort int32 // that replica servers announce for their only shard, 0 for none
	maxWrite  int
	scans     rrdb.Scans
	advanced  time.Duration // the fraction of a second that Advance has not yet applied
}

// New starts a cluster and stops it when the test ends. Partition i is at first on replica server i modulo replicas.
func New(t TB, metas, replicas, partitions int) *Cluster {
	t.Helper()
	c := &Cluster{
		Table: "temp", Partitions: partitions, metas: metas, apps: 1, maxWrite: defaultMaxWrite,
		tables: map[int32]*table{}, requests: map[proto.Code]int{}, started: time.Now(),
		lost: map[writeKey]<-chan struct{}{},
		rule: func(int, *proto.Request) (Action, proto.ErrCode) { return Serve, proto.ErrOK },
	}
	for i := range partitions {
		c.primary = append(c.primary, i%replicas)
	}
	c.CreateTable()
	for i := range metas + replicas {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatalf("%v", err)
		}
		s := &server{cluster: c, index: i, listener: l, conns: map[net.Conn]struct{}{}}
		c.servers = append(c.servers, s)
	}
	for _, s := range c.servers { // only now: a server reads c.servers as soon as it has a request
		s.start(s.listener)
	}
	t.Cleanup(func() {
		for _, s := range c.servers {
			s.stop()
		}
	})
	return c
}

// Metas returns the addresses of the meta servers.
func (c *Cluster) Metas() []string { return c.addresses(0, c.metas) }

// Replicas returns the addresses of the replica servers.
func (c *Cluster) Replicas() []string { return c.addresses(c.metas, len(c.servers)) }

func (c *Cluster) addresses(from, to int) []string {
	var out []string
	for _, s := range c.servers[from:to] {
		out = append(out, s.address().String())
	}
	return out
}

// Kill ends a replica server: its connections break, its port refuses.
func (c *Cluster) Kill(replica int) { c.servers[c.metas+replica].stop() }

// KillMeta ends a meta server.
func (c *Cluster) KillMeta(meta int) { c.servers[meta].stop() }

// Restart starts a replica server that was killed, on another port.
func (c *Cluster) Restart(t TB, replica int) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("%v", err)
	}
	c.servers[c.metas+replica].start(l)
}

// Stall makes a server, metas counted first, accept connections and read requests, but answer nothing, like a process that is
// stopped; with false it goes on, and the requests that came meanwhile stay without an answer.
// Writes among them end with an unknown outcome; WithholdReply simulates a silent server whose
// writes are recovered.
func (c *Cluster) Stall(server int, on bool) { c.servers[server].stalled.Store(on) }

// DropTable makes the table unknown and its data go.
func (c *Cluster) DropTable() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(c.main)
}

// CreateTable makes the table again, with another id.
func (c *Cluster) CreateTable() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.main = c.create(len(c.primary))
}

// RenameTable takes the name from the table, which goes on to be served, and returns its id.
func (c *Cluster) RenameTable() (id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.main != nil {
		id, c.main = c.main.id, nil
	}
	return id
}

// RenameBack gives the name to a table that had it before. REQUIRES: no table has it.
func (c *Cluster) RenameBack(id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.main = c.tables[id]
}

// Split doubles the number of partitions: the children are where their parents are.
func (c *Cluster) Split() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.primary = append(c.primary, c.primary...)
	c.Partitions = len(c.primary)
	if c.main != nil {
		c.main.split()
	}
}

// AnnounceShard makes the metas tell those who ask that every replica server has one shard, on this port.
func (c *Cluster) AnnounceShard(port int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shardPort = port
}

// SetFrames has every data request shown as it came; the frame is a view. It is called under the cluster's lock.
func (c *Cluster) SetFrames(show func(frame []byte)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frames = show
}

// SetLeader makes another meta server the leader; -1 means none.
func (c *Cluster) SetLeader(meta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = meta
}

// Move makes another replica server the primary of a partition; -1 means none. Partition i of
// a table that a client has created is on the server of partition i modulo Partitions.
func (c *Cluster) Move(partition, replica int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.primary[partition] = replica
}

// SetRule decides what becomes of data requests; node is the index of the replica server. An error code other than
// ErrOK is answered. The rule runs under the cluster's lock.
func (c *Cluster) SetRule(rule func(node int, req *proto.Request) (Action, proto.ErrCode)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rule = rule
}

// Requests returns how many requests came, by code.
func (c *Cluster) Requests() map[proto.Code]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.requests)
}

// CloseConns closes all connections to a replica server.
func (c *Cluster) CloseConns(replica int) { c.servers[c.metas+replica].closeConns() }

// handle answers one request. It returns the frame to send, nil for none. closed signals the end of
// the connection.
func (c *Cluster) handle(index int, user string, closed <-chan struct{}, req *proto.Request, frame []byte) ([]byte, Action) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if req.GPID.App == 0 && req.Code.IsData() { // a sign of life
		return proto.AppendErrorReply(nil, req, proto.ErrHandlerNotFound, 0), Serve
	}
	if code := c.refuseLost(req); code != proto.ErrOK { // the test has decided the fate of this write
		return proto.AppendErrorReply(nil, req, code, 0), Serve
	}
	c.requests[req.Code]++
	to := proto.ReplyTo{Framing: req.Framing, Code: req.Code, Seq: req.Seq}
	reply := func(code proto.ErrCode, result func([]byte) []byte) []byte {
		out, mark := proto.AppendReply(nil, &to, code, 0)
		if code == proto.ErrOK {
			out = result(out)
		}
		proto.FinishReply(out, mark)
		return out
	}
	if index < c.metas {
		result := c.meta(index, req)
		if result == nil {
			return proto.AppendErrorReply(nil, req, proto.ErrHandlerNotFound, 0), Serve
		}
		return reply(proto.ErrOK, func(b []byte) []byte { return proto.AppendResult(b, result) }), Serve
	}
	if req.GPID.App == 0 { // it is for a meta server
		return proto.AppendErrorReply(nil, req, proto.ErrHandlerNotFound, 0), Serve
	}
	if c.frames != nil {
		c.frames(frame)
	}
	node := index - c.metas
	action, code := c.rule(node, req)
	dropped := action == Ignore || action == Close
	if dropped || action == Hold {
		c.lose(req, closed)
	} else if code == proto.ErrTimeout {
		c.lose(req, nil)
	}
	if dropped {
		return nil, action
	}
	if code == proto.ErrOK {
		code = c.admit(node, req)
	}
	if req.Code == proto.CodeClearScanner && code == proto.ErrOK {
		c.scans.Clear(req.Args)
		return nil, Serve
	}
	var result []byte
	if code == proto.ErrOK {
		result, code = c.serveOnce(user, req)
	}
	switch action {
	case LoseReply:
		return nil, Close
	case WithholdReply:
		return nil, Ignore
	}
	return reply(code, func(b []byte) []byte { return append(b, result...) }), action
}

// admit makes the checks that a real server makes before it executes a request.
func (c *Cluster) admit(node int, req *proto.Request) proto.ErrCode {
	const messageBegin = 4 + 4 + 4 // version and type, length of the name, sequence number
	t, part := c.partitionOf(req.GPID)
	switch {
	case part == nil:
		return proto.ErrObjectNotFound
	case req.Backup, req.Local && c.zones != nil:
		return proto.ErrOK
	case c.primaryOf(req.GPID.Part) != node:
		return proto.ErrInvalidState
	case req.Code.IsWrite() && req.Code != proto.CodeTransaction &&
		messageBegin+len(req.Name)+len(req.Args) > c.maxWrite:
		return proto.ErrInvalidData
	case req.Hash%uint64(len(t.parts)) != uint64(req.GPID.Part):
		return proto.ErrParentPartitionMisused
	}
	return proto.ErrOK
}

func (c *Cluster) primaryOf(part int32) int { return c.primary[int(part)%len(c.primary)] }
