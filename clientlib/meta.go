package clientlib

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// metaGroup knows which meta server to ask: route.Metas over the addresses that the given names stand for now.
type metaGroup struct {
	mu       sync.Mutex
	given    []string // replaced, never changed
	group    route.Group
	core     route.Metas   // over the addresses of group
	resolved time.Duration // when; 0 means never

	cluster        proto.ClusterUUID // that group belongs to
	polled, hinted time.Duration     // when the leader and a replica server were last asked for it

	heard     bool                   // a meta server has answered this client
	troubles  map[string]metaFailure // by address, since one answered as leader
	view      groupView
	surveying bool // somebody is asking for the next view
}

// resolveEvery is the least time between two look-ups of the names, resolvePatience how long one may take.
const (
	resolveEvery    = time.Second
	resolvePatience = 2 * time.Second
)

// pick returns the address to ask. The names of the meta servers are looked up before the first question, and again when a
// round of all found no leader.
func (c *Client) pickMeta(ctx context.Context) string {
	m := &c.metas
	m.mu.Lock()
	stale := m.resolved == 0 || m.core.Lost() && c.now()-m.resolved > resolveEvery
	if stale {
		m.resolved = max(c.now(), 1)
	}
	given := m.given
	m.mu.Unlock()
	if stale {
		listed := c.resolve(ctx, given)
		m.mu.Lock()
		if slices.Equal(given, m.given) {
			m.group.Listed = listed
			m.core.Set(m.group.Addresses())
		}
		m.mu.Unlock()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.core.Pick()
}

// resolve turns names into addresses, as many as each stands for. A name that cannot be looked up is kept: the dialer may
// know it, and will say what is wrong.
func (c *Client) resolve(ctx context.Context, given []string) (list []route.Listed) {
	ctx, cancel := context.WithTimeout(ctx, resolvePatience)
	defer cancel()
	for _, g := range given {
		add := func(address string) { list = append(list, route.Listed{Given: g, Address: address}) }
		host, port, _ := net.SplitHostPort(g)
		if net.ParseIP(host) != nil {
			add(g)
			continue
		}
		found, err := c.opt.Resolve(ctx, host)
		if err != nil || len(found) == 0 {
			add(g)
		}
		for _, ip := range found {
			add(net.JoinHostPort(ip, port))
			c.opt.dialer.NoteMeta(host, ip, port)
		}
	}
	return list
}

// referralRetry is the least time between two attempts at a leader that is not in the list.
const referralRetry = 250 * time.Millisecond

// answered takes the error in the answer of a meta server, as route.Metas does. next is the address
// to ask now, or "" for the one that pickMeta returns.
//
// A leader that is not in the list is tried between the listed servers: one of those may be a
// tunnel to it, and no round of the list would come back to it.
func (m *metaGroup) answered(from string, code proto.ErrCode, leader string, now time.Duration) (again bool, pause time.Duration, next string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heard = true
	listed := leader
	if !slices.Contains(m.core.List(), leader) {
		listed = ""
	}
	if again, pause = m.core.Answered(from, code, listed); !again {
		clear(m.troubles)
		m.view = groupView{}
		return false, 0, ""
	}
	var why error = &ServerError{Code: code}
	if code == proto.ErrForwardToOthers {
		why = notLeader{leader}
	}
	m.recordFailure(from, why, now)
	if t := m.troubles[leader]; leader != listed && (t.err == nil || now-t.at >= referralRetry) {
		return true, 0, leader
	}
	return true, pause, ""
}

// failed takes the error of a meta server that did not answer. An attempt that the caller's
// deadline has cut short says less than the previous one.
func (m *metaGroup) failed(from string, err error, cutShort bool, now time.Duration) (pause time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.troubles[from]; !cutShort || t.err == nil || now-t.at > surveyTimeout {
		m.recordFailure(from, err, now)
	}
	return m.core.Failed(from)
}

// count returns how many meta servers there are.
func (m *metaGroup) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.core.List())
}

// lost tells whether the last round of all meta servers found no leader.
func (m *metaGroup) lost() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.core.Lost()
}

// question is one request to the meta leader.
type question struct {
	code     proto.Code
	table    string                          // that it is about, for errors
	request  any                             // pointer to a struct of package proto
	response any                             // likewise
	verdict  func() (proto.ErrCode, *string) // of the response: its err, and its hint if it has one
	forward  func() string                   // of the response: where the leader is; nil when it cannot tell
	repeats  bool                            // asking twice does no harm
	// desperate changes the request once no meta server has answered as leader; may be nil.
	desperate func()
	id        proto.RequestID // of a change; may be zero
	// patient extends the wait for each server with every round in which all were too slow.
	patient  bool
	timeouts int  // of attempts
	quiet    bool // no caller waits, so a missing leader is not reported
}

// ask sends the question to the leader, wherever it is, until ctx ends. When all meta servers
// refuse, and have never answered this client, it gives up after Options.MetaPatience.
func (c *Client) ask(ctx context.Context, q *question) error {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	if err := c.identify(ctx, q); err != nil {
		return err
	}
	args := proto.AppendArgs(q.id.Append(nil), q.request, 1)
	begun := c.now()
	var told, lastRound time.Duration
	strange := 0          // how often a server did not let this client in
	class := ErrRetriable // becomes ErrUnknownOutcome once an answer was lost
	failed := func(cause error) error {
		return &OpError{Op: opName(q.code), Table: q.table, Partition: -1, Class: class, Cause: cause}
	}
	refused := func(cause error) error { // the refusal of a repeat says nothing about the lost attempt
		if class != ErrUnknownOutcome {
			class = ErrRefused
		}
		return failed(cause)
	}
	referred := "" // the leader that the last answer has named, if it is to be asked next
	for ctx.Err() == nil {
		address := referred
		if referred = ""; address == "" {
			address = c.pickMeta(ctx)
		}
		err := c.askOne(ctx, address, q, args)
		var pause time.Duration
		if err != nil {
			var s *ServerError
			if errors.As(err, &s) && c.resetIfPasswordChanged(address, s.Code) {
				continue
			}
			cause := fmt.Errorf("meta %s: %w", address, err.Cause)
			switch {
			case err.Class == ErrUnknownOutcome:
				if class = ErrUnknownOutcome; !q.repeats {
					return failed(cause)
				}
			case errors.Is(err, ErrLogin), errors.Is(err, errNeedsTLS):
				// One of them may not have heard of a new user yet.
				if strange++; strange >= c.metas.count() {
					return refused(cause)
				}
			case final(err):
				return refused(cause)
			case errors.Is(err, proto.ErrExpired): // every further attempt would get it too
				return failed(cause)
			case errors.Is(err, ErrClosed):
				return failed(ErrClosed)
			}
			pause = c.metas.failed(address, err.Cause, ctx.Err() != nil, c.now())
			c.askForHints()
		} else {
			code, hint := q.verdict()
			if c.resetIfPasswordChanged(address, code) {
				continue
			}
			leader := ""
			if code == proto.ErrForwardToOthers && q.forward != nil {
				leader = q.forward()
			}
			var again bool
			if again, pause, referred = c.metas.answered(address, code, leader, c.now()); !again {
				c.learnMembers(address, q.response)
				if code == proto.ErrOK {
					return nil
				}
				if hint == nil || *hint == "" {
					why := c.whyDenied(code)
					hint = &why
				}
				if class == ErrUnknownOutcome && precedesReceipt(q.code, code) {
					return failed(&ServerError{Code: code, Hint: *hint})
				}
				return Answered(q.code, q.request, code, *hint)
			}
		}
		if c.metas.lost() {
			if q.desperate != nil {
				q.desperate()
				args = proto.AppendArgs(q.id.Append(args[:0]), q.request, 1)
			}
			if c.metas.unreachable(begun) {
				left := c.opt.MetaPatience - (c.now() - begun)
				switch {
				case left > 0:
				case lastRound == 0: // an open circuit only repeats what was heard seconds ago
					lastRound = c.now()
					c.probeMetas()
				case c.metas.unreachable(lastRound):
					return failed(c.whyNoLeader())
				}
				pause = min(pause, left)
			}
			c.refreshGroupView()
			c.askForHints()
			if now := c.now(); !q.quiet && now-begun >= tellAfter && now-told >= tellEvery {
				told = now
				c.waits(q)
			}
		}
		if pause > 0 {
			if err := c.pause(ctx, pause); errors.Is(err, ErrClosed) {
				return failed(err)
			}
		}
	}
	return failed(joined{ended(ctx), c.whyNoLeader()})
}

// waits tells why a question waits.
func (c *Client) waits(q *question) {
	if c.opt.Observer != nil {
		c.observe(Event{Kind: EventNoLeader, Table: q.table, Op: q.code, Err: c.whyNoLeader()})
	} else if !c.logged.Swap(true) {
		c.opt.Logger.Warn("waiting for the meta servers of Pegasus", "reason", c.whyNoLeader())
	}
}

// tellAfter is how long a question waits for a leader before anybody is told, tellEvery how often
// the observer is told then.
const (
	tellAfter = 1500 * time.Millisecond
	tellEvery = time.Second
)

// ended is why a context has ended: ErrTimeout, or that it was canceled.
func ended(ctx context.Context) error {
	if err := ctx.Err(); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return ErrTimeout
}

// maxDoublings bounds the patience of a patient question.
const maxDoublings = 3

// askOne asks one meta server, and waits for it no longer than another might take to answer.
// A request that cannot be repeated has no other server to try once it is sent, so it waits until
// ctx ends or the server stops answering pings.
func (c *Client) askOne(ctx context.Context, address string, q *question, args []byte) (failure *OpError) {
	patience, n, metas := route.MetaPatience, c.node(address), c.metas.count()
	switch {
	case q.patient:
		patience <<= min(q.timeouts/max(metas, 1), maxDoublings)
	case q.code == proto.CodeCMQueryPartitionConfigByIndex && n.overdue.Load() && metas > 1:
		patience = route.OverduePatience
	}
	attempt, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	defer func(ctx context.Context) {
		if failure != nil && attempt.Err() != nil && ctx.Err() == nil {
			n.overdue.Store(true)
			q.timeouts++
		}
	}(ctx)
	c.observe(Event{Kind: EventAsked, Node: address, Op: q.code})
	cn, err := c.connectFor(attempt, address, q.code)
	if err != nil {
		return err
	}
	if q.repeats && !(q.patient && metas == 1) {
		ctx = attempt
	}
	return c.exchangeOn(ctx, cn, proto.GPID{}, q.code, q.request, args, q.response)
}

// exchange sends one request to one server and decodes its response. REQUIRES: ctx has a deadline.
func (c *Client) exchange(ctx context.Context, address string, g proto.GPID, code proto.Code, request any, args []byte, response any) *OpError {
	cn, err := c.connectFor(ctx, address, code)
	if err != nil {
		return err
	}
	return c.exchangeOn(ctx, cn, g, code, request, args, response)
}

// connectFor returns the connection for a request, or the error of that request.
func (c *Client) connectFor(ctx context.Context, address string, code proto.Code) (*conn, *OpError) {
	cn, err := c.node(address).connect(ctx)
	class := ErrRetriable
	switch {
	case err == nil:
		return cn, nil
	case errors.Is(err, context.DeadlineExceeded):
		err = ErrTimeout
	case errors.Is(err, ErrLogin):
		class = ErrRefused
	}
	return nil, &OpError{Op: opName(code), Partition: -1, Node: address, Class: class, Cause: err}
}

// exchangeOn is exchange on an open connection.
func (c *Client) exchangeOn(ctx context.Context, cn *conn, g proto.GPID, code proto.Code, request any, args []byte, response any) *OpError {
	failed := func(class, cause error) *OpError {
		return &OpError{Op: opName(code), Partition: -1, Node: cn.node.address, Class: class, Cause: cause}
	}
	p := newPending(code)
	defer p.release()
	p.Args = append(p.Args[:0], args...)
	reads := onlyReads(code, request)
	if err := p.await(ctx, c, func(call *Call) { c.startAt(cn, call, g) }); err != nil {
		var op *OpError
		if !errors.As(err, &op) {
			return failed(ErrRetriable, err)
		}
		var s *ServerError
		if errors.As(op.Cause, &s) {
			return failed(classOf(s.Code, reads), s)
		}
		if op.Class == ErrUnknownOutcome && reads {
			return failed(ErrRetriable, op.Cause)
		}
		return failed(op.Class, op.Cause)
	}
	if err := proto.UnmarshalArgs(p.Result, response); err != nil {
		class := ErrUnknownOutcome
		if reads {
			class = ErrRetriable
		}
		return failed(class, joined{ErrReply, err})
	}
	if c.opt.dialer.Learn(response) {
		c.dropMovedServers()
	}
	return nil
}
