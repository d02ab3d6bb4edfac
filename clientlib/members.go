package clientlib

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// A client learns the members of the meta group with its routes. Routes can stay valid while all
// members are replaced, so it also asks a replica server when a meta server fails, and polls.

const (
	// hintEvery is the minimum interval between two queries to replica servers.
	hintEvery = time.Second
	// pollEvery is the interval of the polls. A client without open tables has no replica server to
	// ask, so it polls every pruneEvery.
	pollEvery = 5 * time.Minute
)

// SetMetas replaces Options.Metas, for a program that reloads its configuration. The servers must
// belong to the same cluster.
func (c *Client) SetMetas(metas []string) error {
	metas, err := parseMetas(metas)
	if err != nil {
		return classified{ErrRefused, err}
	}
	c.metas.mu.Lock()
	defer c.metas.mu.Unlock()
	c.metas.give(metas)
	return nil
}

// FollowsMetas reports whether the client has learned the members of the meta group. It then no
// longer depends on the servers in Options.Metas.
func (c *Client) FollowsMetas() bool {
	c.metas.mu.Lock()
	defer c.metas.mu.Unlock()
	return c.metas.group.Follows()
}

// give starts over with the given names. REQUIRES: mu is held.
func (m *metaGroup) give(names []string) {
	m.given, m.group, m.resolved = names, route.Group{}, 0
	for _, name := range names { // for requests that are made while the names are looked up
		m.group.Listed = append(m.group.Listed, route.Listed{Given: name, Address: name})
	}
	m.core.Reset(m.group.Addresses())
}

// learnMembers takes the final answer to a question.
func (c *Client) learnMembers(from string, response any) {
	r, ok := response.(*proto.QueryCfgResponse)
	if !ok || r.Cluster == nil || r.Age != nil { // without a leader, the members may be outdated
		return
	}
	m := &c.metas
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cluster, m.polled = r.Cluster.UUID, max(c.now(), 1)
	if m.group.Learn(from, r.Metas) {
		m.core.Set(m.group.Addresses())
		for _, member := range r.Metas {
			c.opt.prefetch(member.Name.Host)
		}
	}
}

// routedServers returns the replica servers in the routes of the open tables, with repeats.
func (c *Client) routedServers() (servers []*node) {
	c.mu.Lock()
	tables := slices.Collect(maps.Values(c.tables))
	c.mu.Unlock()
	for _, t := range tables {
		if r := t.routing.Load(); r != nil {
			servers = append(servers, r.nodes...)
		}
	}
	return slices.DeleteFunc(servers, func(n *node) bool { return n == nil })
}

// pollMembers asks the leader for the members in the background, if that is due.
func (c *Client) pollMembers(now time.Duration) {
	c.mu.Lock()
	noTables := len(c.tables) == 0
	c.mu.Unlock()
	m := &c.metas
	m.mu.Lock()
	due := m.heard && (now-m.polled >= pollEvery || noTables && (m.polled == 0 || m.group.Follows()))
	if due {
		m.polled = now
	}
	m.mu.Unlock()
	if due {
		c.spawn(func() {
			ctx, cancel := context.WithTimeout(c.ctx, pruneEvery)
			defer cancel()
			var resp proto.QueryCfgResponse
			q := clusterQuestion(&resp)
			q.quiet = true
			_ = c.ask(ctx, q) // the next poll tries again
		})
	}
}

// askForHints asks a replica server for the members, in the background.
func (c *Client) askForHints() {
	m, now := &c.metas, c.now()
	m.mu.Lock()
	due, cluster := m.group.Follows() && (m.hinted == 0 || now-m.hinted >= hintEvery), m.cluster
	if due {
		m.hinted = now
	}
	m.mu.Unlock()
	if !due {
		return
	}
	c.spawn(func() {
		servers := c.routedServers()
		if len(servers) == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(c.ctx, surveyTimeout)
		defer cancel()
		var text string
		var answer proto.MetaList
		server := servers[rand.IntN(len(servers))]
		err := c.AskNode(ctx, cmp.Or(server.whole, server).address, proto.CodeCLICall, proto.GPID{}, &proto.Command{Cmd: proto.MetaListCommand}, &text)
		if err != nil || json.Unmarshal([]byte(text), &answer) != nil || answer.Cluster != cluster.String() {
			return
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.group.Hints = answer.Metas
		if list := m.group.Addresses(); !slices.Equal(list, m.core.List()) {
			m.core.Set(list)
		}
	})
}
