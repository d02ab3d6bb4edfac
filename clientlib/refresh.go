package clientlib

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

const (
	// askPatience bounds one question about a table, over all metas. Then the next one is made, which
	// may be about more.
	askPatience = 10 * time.Second
	// lookEvery is how long a table is used, half as much more or less, before meta is asked whether it
	// still has its name.
	lookEvery = 6 * time.Second
	// lookPatience is how long OpenTable waits for that where the client knows a table of the name
	// already.
	lookPatience = 2 * time.Second
)

// suspect has meta asked about a partition that was not served where the map of a version said.
func (t *Table) suspect(part int32, version uint64) {
	t.mu.Lock()
	newer := t.route.Suspect(part, version)
	t.mu.Unlock()
	if !newer {
		t.kick()
	}
}

// suspectNode has meta asked about every partition that is routed to a silent server.
func (c *Client) suspectNode(n *node) {
	c.mu.Lock()
	tables := slices.Collect(maps.Values(c.tables))
	c.mu.Unlock()
	for _, t := range tables {
		r := t.routing.Load()
		if r == nil || r.gone != proto.ErrOK {
			continue
		}
		for part, at := range r.nodes {
			if at == n || at != nil && at.whole == n {
				t.suspect(int32(part), r.m.Version)
			}
		}
	}
}

// kick sees to it that somebody carries the questions of the table to meta.
func (t *Table) kick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.asking {
		t.asking = t.client.spawn(t.carry)
	}
}

// carry asks meta as long as there is something to ask.
func (t *Table) carry() {
	c := t.client
	for {
		now := c.now()
		t.mu.Lock()
		q, wait, ok := t.route.Next(now)
		if !ok && wait < 0 || c.ctx.Err() != nil {
			t.asking = false
			t.mu.Unlock()
			return
		}
		t.mu.Unlock()
		if !ok {
			_ = c.pause(c.ctx, wait) // its end shows in the next round
			continue
		}
		ctx, cancel := context.WithTimeout(c.ctx, askPatience)
		resp, err := c.queryConfig(ctx, t.name, q.Partitions, true, t.routing.Load() == nil)
		cancel()
		if err == nil {
			err = c.denied(t.name, resp.Err)
		}
		t.learn(resp, err)
	}
}

// ask asks meta about all partitions, and waits for the answer, unless a question has ended for a
// reason that stays.
func (t *Table) ask(ctx context.Context) error {
	since := t.client.now()
	t.mu.Lock()
	t.route.Refresh()
	t.mu.Unlock()
	t.kick()
	for waited := false; ; waited = true {
		news, known, failed := t.heard()
		if known >= since {
			return nil
		}
		// A question that was under way has had its patience, but not that of this caller.
		noMeta := errors.Is(failed, ErrNoMeta) && !errors.Is(failed, ErrTimeout) && t.failedSince(since)
		if waited && (noMeta || errors.Is(failed, ErrRefused)) {
			return failed
		}
		if err := t.await(ctx, news, failed); err != nil {
			return err
		}
	}
}

// look asks meta which table has the name, and waits until that is known as it was at a time or
// later. heard is false when no meta answers: then what the client knows has to do. An error is
// that of ctx while a table of the name is being made.
func (t *Table) look(ctx context.Context, since time.Duration) (heard bool, err error) {
	short, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	for {
		news, known, failed := t.heard()
		if known >= since {
			return true, nil
		}
		t.wantLook()
		switch {
		case errors.Is(failed, proto.ErrBusyCreating):
			if err := t.await(ctx, news, failed); err != nil {
				return false, err
			}
		case failed != nil || t.unheard.Load(): // nobody waits again before a meta answers
			return false, nil
		default:
			if t.await(short, news, nil) != nil {
				t.unheard.Store(ctx.Err() == nil)
				return false, nil
			}
		}
	}
}

// wantLook has somebody ask meta which table has the name.
func (t *Table) wantLook() {
	t.mu.Lock()
	t.route.Look()
	t.mu.Unlock()
	t.kick()
}

// heard returns what is closed with the next answer, since when the last one holds, and why the
// last question has none.
func (t *Table) heard() (news chan struct{}, known time.Duration, failed error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.routing.Load(); r != nil {
		return t.news, r.known, t.askErr
	}
	return t.news, -1, t.askErr
}

// failedSince tells whether the last question that failed was put at a time or later.
func (t *Table) failedSince(since time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.route.Failed() >= since
}

// await waits for the end of a question.
func (t *Table) await(ctx context.Context, news chan struct{}, failed error) error {
	select {
	case <-news:
		return nil
	case <-ctx.Done():
		switch failed = causeOf(failed); {
		case failed == nil:
			failed = t.client.whyNoLeader()
		case errors.Is(failed, ErrTimeout): // of the question
			return failed
		}
		return joined{ended(ctx), failed}
	case <-t.client.ctx.Done():
		return ErrClosed
	}
}

func (t *Table) answered() uint64 {
	if r := t.routing.Load(); r != nil {
		return r.answers
	}
	return 0
}

// learn takes the answer to a question, publishes what it says, and lets those go who wait for it.
func (t *Table) learn(resp *proto.QueryCfgResponse, err error) {
	c := t.client
	now := c.now()
	t.mu.Lock()
	changed := false
	if err == nil {
		changed, err = t.route.Answer(now, resp)
	} else {
		t.route.Fail(now)
	}
	t.askErr = err
	t.looking.Store(false)
	t.unheard.Store(false)
	gone := t.route.Gone()
	var old, next *routing
	if err == nil && (t.route.Map() != nil || gone != proto.ErrOK) {
		old, next = t.routing.Load(), &routing{
			m: t.route.Map(), gone: gone, missing: t.route.Missing(), known: t.route.Known(), answers: t.answered() + 1,
			lookAt: now + t.rnd.Spread(lookEvery),
		}
		if next.m != nil {
			next.nodes, next.readers = c.nodesOf(next.m), c.readersOf(next.m, &t.rnd)
			if old != nil {
				next.ids = old.ids
			}
			if resp.Err == proto.ErrOK && resp.AppID == next.m.App {
				next.ids.update(resp.Cluster, next.m, now)
			}
		}
		t.routing.Store(next)
	}
	close(t.news)
	t.news = make(chan struct{})
	t.mu.Unlock()
	if changed || gone != proto.ErrOK {
		c.clerk.releaseAll(t)
	}
	if changed && old != nil && next != nil {
		t.reroute(old, next, now)
	}
	if changed && next != nil && next.m != nil && c.opt.hedging() {
		c.warmSecondaries(next.m)
	}
	c.observe(Event{Kind: EventRouted, Table: t.name, Err: err})
}

// reroute sends reads and identified writes again that wait for a server which no longer has their
// partition: it may stand still for long. Other writes wait on, since they may have been executed.
func (t *Table) reroute(old, next *routing, now time.Duration) {
	moved := func(part int32) bool {
		i := int(part)
		return len(old.nodes) != len(next.nodes) || old.m.App != next.m.App || i < len(next.nodes) && old.nodes[i] != next.nodes[i]
	}
	movedRead := func(call *Call) bool { return !call.harmful() && moved(call.part) }
	movedWrite := func(call *Call) bool {
		// After a split or a replacement of the table, the same server still gives the best answer.
		i := int(call.part)
		return !call.write.id.IsZero() && next.ids.accepts(call.write.stream) && call.version < next.m.Version &&
			i < min(len(old.nodes), len(next.nodes)) && old.nodes[i] != next.nodes[i]
	}
	seen := map[*node]bool{}
	for i, n := range old.nodes {
		if n == nil || seen[n] || !moved(int32(i)) {
			continue
		}
		seen[n] = true
		for _, at := range []*node{n, n.whole} {
			if at == nil {
				continue
			}
			t.client.clerk.releaseAll(at) // calls that wait for a connection
			if cn := at.conn.Load(); cn != nil {
				for _, call := range cn.takeMoved(t, movedRead) {
					t.try(call, now, false)
				}
				t.repeatMoved(cn, movedWrite)
			}
		}
	}
}

// repeatMoved repeats the writes that a former primary leaves unanswered. After a planned move it
// is about to answer, and a repeat would put them in doubt for nothing. So unless it is silent
// already, it gets route.SuspectAfter to do so.
func (t *Table) repeatMoved(cn *conn, moved func(*Call) bool) {
	c := t.client
	c.spawn(func() {
		if !cn.silent() && c.pause(c.ctx, route.SuspectAfter) != nil {
			return
		}
		for _, call := range cn.takeMoved(t, moved) {
			t.judge(call, c.now(), route.Lost, proto.ErrOK, errPrimaryChanged)
		}
	})
}

// nodesOf finds the servers of a map.
func (c *Client) nodesOf(m *route.Map) []*node {
	nodes := make([]*node, len(m.Entries))
	for i := range m.Entries {
		if at := m.Entries[i].Primary; at != "" {
			nodes[i] = c.memberNode(m, at, int32(i))
		}
	}
	return nodes
}

// memberNode returns the node at which a server wants the requests for a partition.
func (c *Client) memberNode(m *route.Map, address string, part int32) *node {
	whole := c.node(address)
	if shard := m.Shard(address, part); shard != address {
		return c.shardNode(shard, whole)
	}
	return whole
}

// queryConfig asks for the configurations of some partitions of a table, all if none is named. Errors of the meta leader
// about the table are in the answer. With short it has nothing but where they are served, and the
// cluster's version and time. With anyAge a meta server may answer while nobody leads.
func (c *Client) queryConfig(ctx context.Context, table string, parts []int32, short, anyAge bool) (*proto.QueryCfgResponse, error) {
	want := true
	req := proto.QueryCfgRequest{AppName: table, PartitionIndices: parts, WantShards: &want, Short: short && len(parts) == 0, WantCluster: short || table == ""}
	var resp proto.QueryCfgResponse
	q := question{
		code: proto.CodeCMQueryPartitionConfigByIndex, table: table, request: &req, response: &resp, repeats: true,
		verdict: func() (proto.ErrCode, *string) { return resp.Err, nil },
		forward: func() string { return c.metas.leaderOf(&resp) },
	}
	if anyAge {
		q.desperate = func() { req.AnyAge = &anyAge }
	}
	err := c.ask(ctx, &q)
	if _, answered := err.(*ServerError); err != nil && !answered {
		return nil, err
	}
	if err := resp.Expand(); err != nil {
		return nil, err
	}
	return &resp, nil
}
