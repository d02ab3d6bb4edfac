// Package session holds a loop's state of each connection, and routes a reply to its connection
// from whichever loop served the request.
//
// A request is served by the loop that owns its partition, which is often not the loop that
// received it. It is then forwarded in one batch with the other requests of the turn (Requests),
// and the replies return the same way (Batch). Nothing is locked: everything belongs to one loop,
// and batches change owners.
package session

import (
	"math"
	"pegasus/netcore/access"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/login"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"time"
)

// State is a loop's state of a connection.
type State struct {
	Dialect  proto.Dialect
	InFlight int   // requests whose reply has not been written yet
	LastRead int32 // sequence number of the last request, for proto.ClosingNotice
	HTTP     httpfront.Parser
	Peer     proto.NodeID // the other replica server, on a connection between servers
	// PeerIncarnation identifies the process of Peer.
	PeerIncarnation int64
	// Pieces is the beginning of a message of Peer.
	Pieces proto.ReplJoiner
	Identity

	// Front takes the replies, if the client does not speak the protocol that they are in.
	Front Front
	// Pushed is the part of the unsent output that is counted as the memory of a subscriber.
	Pushed int
	// Memory counts the connection's reservations, apart from replies.
	Memory fairshare.Owner
	// Relays marks the connection of a server that relays for its clients. It gets no window of
	// memory, because each of those clients has one there.
	Relays bool

	writes  int  // requests in InFlight with Dest.Write
	parked  int  // requests in InFlight that wait for an event
	served  bool // a request was answered with a result
	backups bool // has asked secondaries
	flow    flow
	owed    int   // counted bytes of replies that the client has not read
	queued  int   // bytes of replies that the front holds
	polled  bool  // listed in Large.owing
	took    int64 // when the client last read some of them
}

// Front translates for a client that speaks another protocol. Its methods must not issue requests.
type Front interface {
	// Reply gets a complete reply, which is valid until it returns.
	Reply(frame []byte)
	// Result gets a large result in place of its reply, and may keep it.
	Result(seq int32, result []byte)
	// ReplyProgress reports that more of a large reply has arrived from another server.
	ReplyProgress()
}

// Identity is the authentication state of a connection.
type Identity struct {
	Who *access.Principal // nil: not authenticated
	// Asked is the principal of the last HTTP request; each request authenticates itself.
	Asked *access.Principal
	// Dialog is the state of a login, nil before the first. While Proving is set another goroutine
	// owns it, and the session is paused.
	Dialog  *login.Dialog
	Proving bool
	// Unnamed: requests came before a login, which counts; Visit is that of another server.
	Unnamed bool
	Visit   login.UnauthenticatedPeer
}

// User returns the name of the authenticated user, or "".
func (id *Identity) User() string {
	if id.Who == nil {
		return ""
	}
	return id.Who.Name
}

// New is the state of a connection that was just accepted.
func New() *State { return &State{flow: flow{reads: firstReply}} }

// Received records a request. It reports whether the session has had a reply that only a primary
// gives.
func (st *State) Received(req *proto.Request) (known bool) {
	st.InFlight++
	// A login has sequence numbers of its own, and a cancellation repeats an earlier number.
	if req.Code != proto.CodeNegotiation && req.Code != proto.CodeCancel {
		st.LastRead = int32(req.Seq)
	}
	if parks(req.Code) {
		st.parked++
	}
	st.backups = st.backups || req.Backup || req.Local
	return st.served && !st.backups
}

// Classify counts a received write apart from the other requests, so that stalled writes do not
// hold them back. A front, whose replies are ordered anyway, need not call it.
func (st *State) Classify(d *Dest, req *proto.Request) {
	if d.Write = req.Code.IsWrite() && req.Reject == proto.ErrOK; d.Write {
		st.writes++
	}
}

// parks reports whether a request stays unanswered until an event. One connection from another
// server carries those of thousands of clients, so they must not count as load.
func parks(code proto.Code) bool { return code == proto.CodeRedisWait || code == proto.CodeRedisTrack }

// Load returns the number of unanswered requests that the server is working on, except classified
// writes.
func (st *State) Load() int { return max(st.InFlight-st.parked-st.writes, 0) }

// LoadOfClass returns the number of unanswered requests of the same class as a request.
func (st *State) LoadOfClass(d *Dest) int {
	if d.Write {
		return st.writes
	}
	return st.Load()
}

// unsent returns the bytes of replies in a session's output.
func (st *State) unsent(s *loop.Session) int { return max(s.Unsent()-st.Pushed, 0) }

// ReplyBytes returns the memory of the replies that the client has not read.
func (st *State) ReplyBytes(s *loop.Session) int { return st.unsent(s) + st.queued }

// Dest is where a reply goes: a session of the shard that accepted the request.
type Dest struct {
	Ref   loop.Ref
	Shard proto.ShardID
	Known bool   // the session has had a reply that only a primary gives; see package relay
	Write bool   // see State.Classify
	Trace uint32 // ID in Replies if the request is traced; usually 0
	At    int64  // when it came, on the server's clock: the beginning of the turn that read it
	Until int64  // when it is no longer worth starting; 0: no deadline
	Who   *access.Principal

	reserved int32 // bytes; see Replies.Reserve
	// unread is how many microseconds it waited in its socket before At. As an estimate, it counts
	// for the reported latency and for no deadline.
	unread int32
}

// SetUnread notes how long the request waited in its socket for a stalled loop.
func (d *Dest) SetUnread(wait time.Duration) {
	d.unread = int32(min(wait.Microseconds(), math.MaxInt32))
}

// Arrived returns when the request reached the server, on the scale of At.
func (d *Dest) Arrived() int64 { return d.At - int64(d.unread)*int64(time.Microsecond) }

// Call is one unanswered request. It holds no view into a frame.
type Call struct {
	Dest
	To proto.ReplyTo
}

// SendClosingNotice ends a THFT session, or a new one whose first request may be on its way.
func SendClosingNotice(s *loop.Session) {
	st, ok := s.State.(*State)
	if !ok || st.Front != nil || s.Closing() || s.Handshaking() {
		return
	}
	if st.Dialect == proto.DialectTHFT || st.Dialect == proto.DialectUnknown {
		s.SetOut(proto.ClosingNotice{LastRead: st.LastRead}.Append(s.Out()))
		s.CloseAcknowledged(loop.ErrStopped)
	}
}
