package redisserver

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/access"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/loopstall"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/redis/inspect"
	"pegasus/shard/internal/redis/pubsub"
)

func newInspection(address string, timers inspect.Timers) *inspect.Loop {
	server := &inspect.Server{Address: address, Syncs: true, Slow: &slowlog.Log{Logger: zap.NewNop()}}
	server.Stalls = loopstall.New(loopstall.Config{SlowAfter: new(atomic.Int64), Logger: zap.NewNop()}, 1)
	return server.NewLoop(timers, new(keystore.Tally))
}

func (h *fakeHost) Inspection() *inspect.Loop {
	if h.loop == nil {
		h.loop = newInspection("server:1", hubLoop{h})
	}
	return h.loop
}

func (h *fakeHost) Inquire(q *inspect.Query, _ bool, done func([]inspect.Report)) {
	done([]inspect.Report{h.loop.Answer(q)})
}

func (h *fakeHost) Recent() int64                   { return h.now }
func (h *fakeHost) LocalAddress() string            { return "host:1" }
func (h *fakeHost) AuditKill(_, _, _ string)        {}
func (h *fakeHost) MayMonitor() bool                { return false }
func (h *fakeHost) Rights(access.Table) proto.Right { return access.AllRights }

// fleet is three servers with one loop each, on one clock. Its databases are the table "t", without
// a layout, and "single". The user "admin" is an administrator.
type fleet struct {
	*fakeHost
	loops   []*inspect.Loop
	silent  map[int]bool
	rights  map[[2]string]proto.Right // by user and table; all by default
	clients []*fleetClient
	audited []string
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{fakeHost: newFakeHost(t, 1, proto.LayoutSingle), silent: map[int]bool{}, rights: map[[2]string]proto.Right{}}
	for i := range 3 {
		f.loops = append(f.loops, newInspection(fmt.Sprint("server:", 1+i), hubLoop{f.fakeHost}))
	}
	return f
}

// pass lets time go by on the servers and their connections.
func (f *fleet) pass(d time.Duration) {
	for range d / time.Millisecond {
		f.step()
		for _, c := range f.clients {
			c.step()
		}
	}
}

// fleetClient is a connection and its Host.
type fleetClient struct {
	*loginHost
	fleet  *fleet
	server int
	hub    pubsub.Hub
}

// connect returns a connection of a user to a server, which has selected "single". Clients have the
// IDs 1, 2 and so on, and the addresses client:1, client:2 and so on.
func (f *fleet) connect(server int, user string) *fleetClient {
	base := &fakeHost{t: f.t, r: f.r, parts: f.parts, queues: make([][]*event, len(f.queues)), loop: f.loops[server]}
	c := &fleetClient{loginHost: &loginHost{fakeHost: base, user: user}, fleet: f, server: server}
	f.clients, c.hub.Loop = append(f.clients, c), hubLoop{base}
	c.conn = New(f.conn.server, c, int64(len(f.clients)), 1)
	c.conn.db.switchTo(1, proto.LayoutSingle)
	c.conn.publishState()
	return c
}

func (c *fleetClient) Inquire(q *inspect.Query, everywhere bool, done func([]inspect.Report)) {
	var sum, decoded pubsub.Result
	for i, loop := range c.fleet.loops {
		if i == c.server || everywhere && !c.fleet.silent[i] {
			var r pubsub.Request
			if err := proto.UnmarshalArgs(proto.AppendArgs(nil, &pubsub.Request{Inquiry: q}, 1), &r); err != nil {
				c.t.Fatal(err)
			}
			sum.Reports = append(sum.Reports, loop.Answer(r.Inquiry))
		}
	}
	if err := proto.UnmarshalArgs(proto.AppendResult(nil, &sum), &decoded); err != nil {
		c.t.Fatal(err)
	}
	c.After(0, func() { done(decoded.Reports) })
}

func (c *fleetClient) Address() string {
	for i, other := range c.fleet.clients {
		if other == c {
			return fmt.Sprint("client:", 1+i)
		}
	}
	return ""
}

func (c *fleetClient) Rights(t access.Table) proto.Right {
	if rights, limited := c.fleet.rights[[2]string{c.user, t.Name}]; limited {
		return rights
	}
	return access.AllRights
}

func (c *fleetClient) Send(call *Call, g proto.GPID, address string) {
	if c.Rights(access.Table{Name: c.conn.server.Tables[g.App-1]}) == 0 {
		c.answer(&event{call: *call}, proto.ErrACLDeny, nil)
		return
	}
	c.fakeHost.Send(call, g, address)
}

func (c *fleetClient) AuditKill(filter, outcome, detail string) {
	c.fleet.audited = append(c.fleet.audited, fmt.Sprintf("%s: %s: %s", c.user, filter, cmp.Or(detail, outcome)))
}

func (c *fleetClient) Audit(_, target, outcome string) { c.AuditKill(target, outcome, "") }

func (c *fleetClient) LocalAddress() string        { return fmt.Sprint("port:", c.server) }
func (c *fleetClient) MayMonitor() bool            { return !c.Restricted() }
func (c *fleetClient) Restricted() bool            { return c.user != "admin" }
func (c *fleetClient) Hub() *pubsub.Hub            { return &c.hub }
func (c *fleetClient) MayRead(t access.Table) bool { return c.Rights(t)&proto.RightRead != 0 }
func (c *fleetClient) Unsent() int                 { return len(c.out) }
func (c *fleetClient) Pushed(int)                  {}
func (c *fleetClient) Abort(why error)             { c.closed = why }

func (c *fleetClient) Broadcast(r *pubsub.Request, done func(*pubsub.Result)) { c.hub.Handle(r, done) }

// ids returns the client IDs in the last reply of a pipeline.
func (c *fleetClient) ids(pipeline string) string {
	return string(bytes.Join(regexp.MustCompile(`\bid=\d+`).FindAll([]byte(c.lastReply(pipeline)), -1), []byte(" ")))
}

func TestClientListCoversAllServersOfASingleTable(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	admin, ann := f.connect(2, "admin"), f.connect(0, "ann")
	f.connect(1, "ann").lastReply("subscribe news")
	f.connect(1, "bob")
	for _, step := range []struct {
		from           *fleetClient
		pipeline, want string
	}{
		{admin, "client list", "id=1 id=2 id=3 id=4"},
		{admin, "client list type pubsub", "id=3"},
		{admin, "client list type normal", "id=1 id=2 id=4"},
		{admin, "client list id 4 2 2 9", "id=2 id=4"},
		{admin, "multi;set a 1;client list id 4;exec", "id=4"},
		{ann, "client list", "id=2 id=3"},
		{ann, "client list id 4", ""},
		{ann, "select 0;client list", "id=2"},
	} {
		if got := step.from.ids(step.pipeline); got != step.want {
			t.Errorf("%s: %s: got %q, want %q", step.from.user, step.pipeline, got, step.want)
		}
	}
	admin.expect([][2]string{
		{"info clients", "connected_clients:4 blocked_clients:0 tracking_clients:0 pubsub_clients:1"},
		{"multi;info clients;exec", "connected_clients:4 "},
		{"select 0;info clients", "connected_clients:1 "},
	})
}

func TestOtherServersAreNotAskedDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.conn.server.ClusterVersion = func() proto.ClusterVersion { return clusterversion.Inquiries - 1 }
	c := f.connect(0, "admin")
	f.connect(1, "admin")
	for _, line := range []string{"client kill id 2", "slowlog len", "monitor", "waitaof 0 0 0", "config resetstat"} {
		c.expect([][2]string{{line, "^-ERR '.*' needs cluster version 6"}})
	}
	c.expect([][2]string{{"client list", `^\$\d+ id=1 [^\n]*$`}, {"info clients", "connected_clients:1 "}})
}
