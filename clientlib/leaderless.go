package clientlib

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/resolver"
)

// This file diagnoses why no meta server answers as leader. It uses the last error from each
// address, and asks a live meta server for the state of the other members.

const (
	// surveyEvery is the minimum interval between two membership queries. surveyTimeout bounds one
	// query; meta servers wait up to two seconds for each other.
	surveyEvery   = time.Second
	surveyTimeout = 4 * time.Second
)

// notLeader is recorded for a meta server that replies that it is not the leader.
type notLeader struct {
	leader string // the server that it names, "" for none
}

func (notLeader) Error() string { return "does not lead" }

// metaFailure is the last error from a meta server, with its time.
type metaFailure struct {
	err error
	at  time.Duration
}

// groupView is the meta group as one of its members sees it.
type groupView struct {
	at      time.Duration // 0 if there has been no query
	from    string        // the queried member
	members []groupMember
	waiting string // why the queried member is not participating
}

// stateAlive is the state that meta servers report for a participating member.
const stateAlive = "alive"

type groupMember struct {
	Address string `json:"address"`
	Leader  bool   `json:"leader"`
	State   string `json:"state"`
}

// isUnreachable reports whether an error means that no server is at the address: the connection is
// refused, or the host or port does not exist.
func isUnreachable(err error) bool {
	var dns *net.DNSError
	var address *net.AddrError
	return errors.Is(err, errConnRefused) || errors.As(err, &dns) && dns.IsNotFound || errors.As(err, &address)
}

// reason summarizes an error from a meta server in a few words.
func reason(err error) string {
	var dns *net.DNSError
	var op *net.OpError
	var address *net.AddrError
	switch {
	case errors.As(err, &address):
		return address.Err
	case errors.Is(err, errConnRefused):
		return "connection refused"
	case errors.As(err, &dns) && dns.IsNotFound:
		return "unknown host"
	case errors.Is(err, resolver.ErrSilent):
		return resolver.ErrSilent.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return "no answer"
	case errors.As(err, &op):
		return op.Err.Error()
	}
	return err.Error()
}

// recordFailure records why a meta server did not answer as leader. REQUIRES: mu is held.
func (m *metaGroup) recordFailure(address string, err error, now time.Duration) {
	if m.troubles == nil {
		m.troubles = map[string]metaFailure{}
	}
	m.troubles[address] = metaFailure{err, now}
}

// unreachable reports whether every meta server has refused a connection since the given time, and
// none has ever answered this client. A server that has answered before is probably restarting.
func (m *metaGroup) unreachable(since time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := m.core.List()
	return !m.heard && len(list) > 0 && !slices.ContainsFunc(list, func(a string) bool {
		t := m.troubles[a]
		return t.err == nil || t.at < since || !isUnreachable(t.err)
	})
}

// probeMetas makes the next request to each meta server dial it, even if a dial failed recently.
func (c *Client) probeMetas() {
	c.metas.mu.Lock()
	list := slices.Clone(c.metas.core.List())
	c.metas.mu.Unlock()
	for _, address := range list {
		n := c.node(address)
		n.mu.Lock()
		n.circuit.Probe()
		n.mu.Unlock()
	}
}

// leaderless reports whether the latest requests to the meta servers found no leader.
func (c *Client) leaderless() bool {
	m := &c.metas
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.core.Lost() && len(m.troubles) > 0
}

// whyNoLeader returns the best known explanation of why no meta server answers as leader.
func (c *Client) whyNoLeader() error {
	m := &c.metas
	m.mu.Lock()
	defer m.mu.Unlock()
	var addresses []string
	var errs []error
	for _, a := range m.core.List() {
		if t := m.troubles[a]; t.err != nil {
			if host, _, _ := net.SplitHostPort(a); errors.Is(t.err, context.DeadlineExceeded) && c.opt.names.Unanswered(host) {
				t.err = errors.Join(resolver.ErrSilent, t.err)
			}
			addresses, errs = append(addresses, a), append(errs, t.err)
		}
	}
	all := func(is func(error) bool) bool {
		return !slices.ContainsFunc(errs, func(e error) bool { return !is(e) })
	}
	if text, cause := m.unreachableLeader(); cause != nil {
		return &metaError{ErrLeaderUnreachable, text, append(errs, cause, ErrNoLeader)}
	}
	switch {
	case len(errs) == 0:
		return ErrNoLeader
	case all(isUnreachable):
		return &metaError{ErrNoMeta, byReason(addresses, errs), errs}
	case m.view.at != 0 && c.now()-m.view.at < surveyEvery+surveyTimeout:
		if leader := m.view.leader(); leader != "" {
			text := fmt.Sprintf("%s names %s as the leader, which does not answer this client", m.view.from, leader)
			return &metaError{ErrLeaderUnreachable, text, append(errs, ErrNoLeader)}
		}
		if text := m.view.String(); text != "" {
			return &metaError{ErrNoLeader, text, errs}
		}
	}
	if !slices.ContainsFunc(errs, isReply) {
		return &metaError{errNoMetaAnswers, byReason(addresses, errs), append(errs, ErrNoLeader)}
	}
	return &metaError{ErrNoLeader, byReason(addresses, errs), errs}
}

// errNoMetaAnswers words an ErrNoLeader for which the group may well have a leader. It is not
// ErrNoMeta, which lets callers give up early.
var errNoMetaAnswers = errors.New(ErrNoMeta.Error())

// isReply reports whether a recorded failure is the reply of a meta server.
func isReply(err error) bool {
	return errors.As(err, new(notLeader)) || errors.As(err, new(*ServerError))
}

// unreachableLeader describes a leader that a listed server names and that has not answered. cause
// is nil if there is none. REQUIRES: mu is held.
func (m *metaGroup) unreachableLeader() (text string, cause error) {
	for _, address := range m.core.List() {
		named, _ := m.troubles[address].err.(notLeader)
		if cause := m.troubles[named.leader].err; cause != nil && !isReply(cause) {
			return fmt.Sprintf("%s names %s as the leader: %s", address, named.leader, reason(cause)), cause
		}
	}
	return "", nil
}

// metaError is a finding such as ErrNoLeader, with the errors from the individual meta servers.
type metaError struct {
	err  error
	text string
	errs []error
}

func (e *metaError) Error() string   { return e.err.Error() + ": " + e.text }
func (e *metaError) Unwrap() []error { return append([]error{e.err}, e.errs...) }

// byReason formats addresses, grouped by their error.
func byReason(addresses []string, errs []error) string {
	var reasons []string
	at := map[string][]string{}
	for i, a := range addresses {
		r := reason(errs[i])
		if at[r] == nil {
			reasons = append(reasons, r)
		}
		at[r] = append(at[r], a)
	}
	for i, r := range reasons {
		reasons[i] = strings.Join(at[r], ", ") + ": " + r
	}
	return strings.Join(reasons, "; ")
}

// leader returns the address of the live leader, or "".
func (v *groupView) leader() string {
	for _, m := range v.members {
		if m.Leader && m.State == stateAlive {
			return m.Address
		}
	}
	return ""
}

// String describes which members are alive, or returns "" if the view is empty.
func (v *groupView) String() string {
	var alive, others []string
	var states []error
	for _, m := range v.members {
		if m.State == stateAlive {
			alive = append(alive, m.Address)
		} else {
			others, states = append(others, m.Address), append(states, errors.New(cmp.Or(m.State, "state unknown")))
		}
	}
	all, need := len(v.members), len(v.members)/2+1
	switch {
	case v.waiting != "":
		return v.waiting
	case all == 0:
		return ""
	case len(alive) >= need:
		return fmt.Sprintf("%d of %d are alive, and about to elect one", len(alive), all)
	}
	return fmt.Sprintf("only %s is alive, and %d of %d must be (%s)", strings.Join(alive, ", "), need, all, byReason(others, states))
}

// refreshGroupView asks a live meta server for the state of the group's members, in the background and at
// most once per surveyEvery.
func (c *Client) refreshGroupView() {
	m := &c.metas
	m.mu.Lock()
	now := c.now()
	var ask []string
	for _, a := range m.core.List() {
		if t := m.troubles[a]; t.err != nil && !isUnreachable(t.err) {
			ask = append(ask, a)
		}
	}
	due := !m.surveying && len(ask) > 0 && (m.view.at == 0 || now-m.view.at >= surveyEvery)
	if due {
		m.surveying = true
	}
	m.mu.Unlock()
	if due {
		c.spawn(func() {
			v := c.askMembers(ask)
			m.mu.Lock()
			m.view, m.surveying = v, false
			m.mu.Unlock()
		})
	}
}

// askMembers queries the meta servers in turn until one returns the group's members.
func (c *Client) askMembers(ask []string) (v groupView) {
	ctx, cancel := context.WithTimeout(c.ctx, surveyTimeout)
	defer cancel()
	request := proto.Command{Cmd: "meta.members"}
	args := proto.AppendArgs(nil, &request, 1)
	for _, address := range ask {
		var text string
		if c.exchange(ctx, address, proto.GPID{}, proto.CodeCLICall, &request, args, &text) != nil {
			continue
		}
		var answer struct {
			Members []groupMember `json:"members"`
			Waiting string        `json:"waiting"`
		}
		// Apache Pegasus meta servers do not know the command and reply with plain text.
		if json.Unmarshal([]byte(text), &answer) == nil && len(answer.Members)+len(answer.Waiting) > 0 {
			v.from, v.members, v.waiting = address, answer.Members, answer.Waiting
			break
		}
	}
	v.at = max(c.now(), 1)
	return v
}
