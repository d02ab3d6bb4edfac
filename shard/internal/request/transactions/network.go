package transactions

import (
	"time"

	"pegasus/consensus/split"
	"pegasus/consensus/txn"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/network/relay"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/request/session"
)

// Network connects a Shard to the other primaries.
type Network struct {
	Address string // of this server, as in routes
	Routes  *routes.Routes
	Relays  *relay.Relays
	// MaxFrame bounds a request to another server; 0: no limit.
	MaxFrame int
	// Owner returns the Shard of this server that has a partition.
	Owner func(proto.GPID) *Shard
	// Find returns the state of a replica of this loop if it is the primary, and otherwise the
	// address of the primary, if that is known.
	Find func(proto.GPID) (t *Primary, primary string)
}

const (
	// stepTimeout is generous, because probes detect a failover.
	stepTimeout  = 20 * time.Second
	checkTimeout = time.Second
	// maxLockCalls leaves room on the links for the messages that release locks. A whole round fits
	// into the part that one table cannot take.
	maxLockCalls = 6 * txn.MaxLockRound
)

// fitsConnection reports whether a connection can carry a message. A larger one would fail in every
// attempt, or close a connection that other requests share.
func (s *Shard) fitsConnection(bytes int) bool {
	limit := s.Replies.MaxOutbound / 2
	return limit == 0 || bytes+session.ResultFraming <= limit
}

// fitsRequest is fitsConnection for a request, which the receiver also takes as one frame.
func (s *Shard) fitsRequest(r *txn.Request) bool {
	bytes := maxHeaderBytes(r) + len(r.Payload)
	return s.fitsConnection(bytes) && (s.MaxFrame == 0 || bytes+session.ResultFraming <= s.MaxFrame)
}

// maxHeaderBytes is an upper bound on the size of a request without its payload.
func maxHeaderBytes(r *txn.Request) int { return 128 + 9*len(r.Locks) }

func failureResponse(o txnwire.Outcome) *txn.Response {
	return &txn.Response{Status: txn.Failed, Result: (&txnwire.Reply{Outcome: o}).Append(nil)}
}

// Send implements txn.Host.
func (h *host) Send(r *txn.Request, done func(*txn.Response)) {
	s := h.shard
	if !s.fitsRequest(r) {
		s.schedule(func() { done(failureResponse(txnwire.MessageTooLarge)) })
		return
	}
	if name := h.replica.TableName(); h.table == nil || h.table.Name != name {
		h.table = s.Routes.Table(name)
	}
	table := h.table
	m := table.View().Map
	if m == nil || m.App != h.replica.GPID().App {
		table.Hurry()
		s.schedule(func() { done(nil) })
		return
	}
	g := proto.GPID{App: m.App, Part: m.Partition(r.Hash)}
	arrived := func(resp *txn.Response) {
		if resp == nil || resp.Count == 0 { // no primary has served it
			table.Suspect(g.Part, m)
		}
		s.schedule(func() { done(resp) })
	}
	switch address := m.Entries[g.Part].Primary; address {
	case "":
		arrived(nil)
	case s.Address:
		s.sendLocal(g, r, false, arrived)
	default:
		s.sendRemote(address, g, r, arrived)
	}
}

// sendLocal hands a request to the loop of a partition on this server. respond runs on this loop.
func (s *Shard) sendLocal(g proto.GPID, r *txn.Request, child bool, respond func(*txn.Response)) {
	owner := s.Owner(g)
	if owner == s {
		s.schedule(func() { s.handle(g, r, child, respond) })
		return
	}
	owner.Loop.Post(func() {
		owner.handle(g, r, child, func(resp *txn.Response) { s.Loop.Post(func() { respond(resp) }) })
	})
}

// sendRemote sends a request to another server. respond may be called before it returns.
func (s *Shard) sendRemote(address string, g proto.GPID, r *txn.Request, respond func(*txn.Response)) {
	timeout, locks := r.Wait+stepTimeout, 0
	switch r.Kind {
	case txn.KindQuery, txn.KindProbe, txn.KindAbort:
		timeout = checkTimeout
	case txn.KindLock:
		if !s.lockCalls.Admits(g.App, 1, maxLockCalls) {
			s.Ledger.Account(g.App).Shed(fairshare.QueueFull)
			respond(&txn.Response{Status: txn.Refused, Err: proto.ErrBusy, Count: r.Count})
			return
		}
		locks = 1
	}
	s.lockCalls.Add(g.App, locks)
	req := proto.Request{
		Code: proto.CodeTransactionStep, GPID: g, TimeoutMS: int32(min(timeout, time.Hour).Milliseconds()),
		Args: r.Payload,
	}
	head := *r
	head.Payload = nil // it ends the message, and may be too large to copy on the loop
	s.Relays.CallWithPrefix(address, true, head.Append(make([]byte, 0, maxHeaderBytes(r))), &req, func(result []byte) {
		s.lockCalls.Add(g.App, -locks)
		resp := new(txn.Response)
		if resp.Decode(result) != nil {
			resp = nil
		} else {
			resp.Result = largebuf.Keep(resp.Result)
		}
		respond(resp)
	})
}

// Serve takes a TRANSACTION_STEP of another server.
func (s *Shard) Serve(c session.Call, req *proto.Request) {
	r := new(txn.Request)
	if r.Decode(req.Args) != nil {
		s.Replies.Fail(&c, proto.ErrInvalidParameters)
		return
	}
	r.Payload = largebuf.Keep(r.Payload)
	s.handle(req.GPID, r, false, func(resp *txn.Response) {
		switch {
		case resp == nil:
			s.Replies.Fail(&c, proto.ErrInvalidState)
		case len(resp.Result) == 0 || s.Replies.Room(&c, len(resp.Result)):
			head := *resp
			head.Result = nil // like the payload in sendRemote
			buf, mark := s.Replies.Begin(&c)
			s.Replies.EndWith(&c, head.Append(buf), mark, resp.Result)
		}
	})
}

// handle gives a request to its primary. The routes lack the child of a split until all partitions
// are split, so the parent passes the request on; child marks such a request.
func (s *Shard) handle(g proto.GPID, r *txn.Request, child bool, respond func(*txn.Response)) {
	t, primary := s.Find(g)
	switch {
	case t == nil && child && primary != "":
		s.sendRemote(primary, g, r, respond)
	case t == nil || !t.Refresh() || t.replica.Partitions() <= 0:
		respond(nil)
	case t.state.Range().Contains(r.Hash):
		t.state.Handle(r, respond)
	case child:
		respond(nil)
	default:
		s.sendLocal(proto.GPID{App: g.App, Part: split.NextHalf(g.Part, r.Hash)}, r, true, respond)
	}
}
