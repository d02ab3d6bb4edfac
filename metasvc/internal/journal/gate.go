package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// gate filters the messages between Raft and the other members. It keeps Raft out of the group
// until this member may safely take part, and answers the status queries of this package.
type gate struct {
	*transport
	rpcs   chan raft.RPC
	member gated
	stop   chan struct{}
	ended  chan struct{}

	campaign campaign

	// term is the lowest term whose leader is accepted; shut accepts none.
	term atomic.Uint64
	// from is the entry that the log must have before this member takes part in elections.
	from atomic.Uint64
	// caller is the last leader that was rejected, for a member that knows no other.
	caller atomic.Pointer[Member]
	// alone: the group consists of this member since it began.
	alone atomic.Bool
	// withdrawn: the disk is stalled and the others continue without this member. recheck wakes run
	// when that begins.
	withdrawn atomic.Bool
	recheck   chan struct{}
	// cluster is the tag that requests carry, see cluster.go.
	cluster atomic.Pointer[[]byte]
}

// gated is the gate's interface to its member.
type gated interface {
	view() view
	last() uint64 // entry in the log
	claimed(by string)
	amend(command any) // changes the request in place
	look() Status
	answerProbe(full bool) (*raft.AppendEntriesResponse, error)
}

// shut is a term that no leader has.
const shut = math.MaxUint64

var (
	errShut    = errors.New("this member has an empty data directory and is yet to join the group")
	errStalled = errors.New("the disk of this member is stalled")
	errElector = errors.New("this member has lost its data and takes no part in elections until it has caught up")

	errOwnRequest = errors.New("the address of another member leads to the sender itself")
)

func newGate(t *transport, m gated) *gate {
	return &gate{transport: t, member: m, rpcs: make(chan raft.RPC), recheck: make(chan struct{}, 1),
		stop: make(chan struct{}), ended: make(chan struct{})}
}

func (g *gate) close() {
	close(g.stop)
	<-g.ended
}

// run passes messages on. Until it runs, nothing reaches Raft but heartbeats.
func (g *gate) run() {
	defer close(g.ended)
	for {
		select {
		case rpc := <-g.NetworkTransport.Consumer():
			g.pass(rpc)
		case <-g.stop:
			return
		}
	}
}

// pass answers a message or hands it to Raft, which takes none while it waits for the disk.
func (g *gate) pass(rpc raft.RPC) {
	if q, ok := rpc.Command.(*raft.RequestPreVoteRequest); ok && q.LastLogIndex >= g.member.last() && g.member.look().LeaderID == "" {
		if !g.campaign.yield(string(q.ID)) {
			rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: q.Term}, nil)
			return
		}
	}
	for !g.answers(rpc) {
		g.member.amend(rpc.Command)
		select {
		case g.rpcs <- rpc:
			return
		case <-g.recheck:
		case <-g.stop:
			rpc.Respond(nil, raft.ErrTransportShutdown)
			return
		}
	}
}

// withdraw sets whether messages for Raft are refused because the disk is stalled.
func (g *gate) withdraw(on bool) {
	if !g.withdrawn.Swap(on) && on {
		select {
		case g.recheck <- struct{}{}:
		default:
		}
	}
}

// answers responds to status queries and refused messages, and reports whether it did.
func (g *gate) answers(rpc raft.RPC) bool {
	if c, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && c.Term == 0 {
		if c.PrevLogTerm == probeMark {
			rpc.Respond(g.member.answerProbe(len(*senderField(c)) > 0))
		} else {
			rpc.Respond(reply(g.campaign.self, g.member.view()))
		}
		return true
	}
	err := g.refuses(rpc.Command)
	if err == nil {
		return false
	}
	if rpc.Reader != nil { // a snapshot; the next message follows it
		if _, err := io.Copy(io.Discard, rpc.Reader); err != nil {
			rpc.Respond(nil, err)
			return true
		}
	}
	rpc.Respond(nil, err)
	return true
}

// refuses returns the reason why a message must not reach Raft, or nil.
func (g *gate) refuses(command any) error {
	if err := g.foreign(command); err != nil {
		return err
	}
	if g.withdrawn.Load() {
		return errStalled
	}
	if senderField(command) != nil && string(command.(raft.WithRPCHeader).GetRPCHeader().ID) == g.campaign.self {
		return errOwnRequest // a leader would step down for its own heartbeat
	}
	least := g.term.Load()
	switch c := command.(type) {
	case *raft.AppendEntriesRequest:
		return g.follows(c.Term, least, c.RPCHeader)
	case *raft.InstallSnapshotRequest:
		return g.follows(c.Term, least, c.RPCHeader)
	}
	if least == shut {
		return errShut
	}
	return g.elector()
}

func (g *gate) follows(term, least uint64, leader raft.RPCHeader) error {
	switch {
	case least == shut:
		g.caller.Store(callerOf(string(leader.ID), string(leader.Addr)))
		return errShut
	case term < least:
		return fmt.Errorf("a leader of term %d has a successor in term %d", term, least)
	case g.alone.Load():
		g.member.claimed(string(leader.ID))
		return errors.New("this member has a group of its own")
	}
	return nil
}

// callerOf builds a Member from a leader's ID and listen address. If that is a wildcard address,
// the host is taken from the ID.
func callerOf(id, address string) *Member {
	host, port, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err == nil && (host == "" || ip != nil && ip.IsUnspecified()) {
		if name, _, err := net.SplitHostPort(id); err == nil {
			address = net.JoinHostPort(name, port)
		}
	}
	return &Member{ID: id, Address: address}
}

// elector returns the reason why this member takes no part in elections, or nil.
func (g *gate) elector() error {
	if from := g.from.Load(); from > 0 {
		if g.member.last() < from {
			return errElector
		}
		g.from.Store(0)
	}
	return nil
}

// Consumer implements raft.Transport.
func (g *gate) Consumer() <-chan raft.RPC { return g.rpcs }

// SetHeartbeatHandler implements raft.Transport.
func (g *gate) SetHeartbeatHandler(handle func(raft.RPC)) {
	g.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if err := g.refuses(rpc.Command); err != nil {
			rpc.Respond(nil, err)
			return
		}
		handle(rpc)
	})
}

// RequestVote implements raft.Transport.
func (g *gate) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	if err := g.elector(); err != nil {
		return err
	}
	return g.transport.RequestVote(id, to, tagged(g, q), r)
}

// RequestPreVote implements raft.WithPreVote.
func (g *gate) RequestPreVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	if err := g.elector(); err != nil {
		return err
	}
	leaderless := func() bool { s := g.member.look(); return s.LeaderID == "" && s.Term < q.Term && r.Term <= q.Term }
	return g.campaign.preVote(string(id), r, leaderless, func() error { return g.transport.RequestPreVote(id, to, q, r) })
}

// A status query is an AppendEntries request of term 0, which no leader has. Members of earlier
// releases also answer it, with their term and last log index, and otherwise ignore it. The rest of
// the answer travels in the field for the sender's address, which Raft does not read.

func reply(self string, v view) (*raft.AppendEntriesResponse, error) {
	text, err := json.Marshal(v.about)
	if err != nil {
		return nil, err
	}
	return &raft.AppendEntriesResponse{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: text}, Term: v.Term, LastLog: v.Last,
	}, nil
}

// ask queries the status of a member. It blocks for up to the transport's timeouts.
func (g *gate) ask(m Member) (view, error) {
	q := raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	var r raft.AppendEntriesResponse
	if err := g.AppendEntries(raft.ServerID(m.ID), raft.ServerAddress(m.Address), &q, &r); err != nil {
		return view{}, err
	}
	v := view{Term: r.Term, Last: r.LastLog}
	if len(r.Addr) > 0 && r.Addr[0] == '{' {
		v.about = new(about)
		if err := json.Unmarshal(r.Addr, v.about); err != nil {
			return view{}, fmt.Errorf("journal: answer of %s: %w", m.ID, err)
		}
	}
	return v, nil
}
