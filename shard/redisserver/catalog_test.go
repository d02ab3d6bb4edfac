package redisserver

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/engine/geoindex"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/redis/order"
)

const noLayout = ""

var allLayouts = []string{noLayout, proto.LayoutSlots, proto.LayoutSingle, proto.LayoutSpread}

// catalogHost is a cluster whose tables can be replaced and dropped, on the clock of the test. A
// table keeps its data in one store, and its partitions check that a request fits its layout.
type catalogHost struct {
	*tableHost
	tables   map[string]*catalogTable
	apps     int32
	metaDown bool
	// refuse, unless nil, may refuse a request that fits its table.
	refuse func(*loggedRequest) proto.ErrCode
	log    []*loggedRequest
	input  []byte
}

type catalogTable struct {
	app    int32
	layout string
	data   *partition
}

// loggedRequest is a request as its primary has received it.
type loggedRequest struct {
	proto.RedisRequest
	table, user string // table is empty if it no longer exists
	code        proto.Code
	executed    bool
}

// catalogDriver implements routes.Driver.
type catalogDriver struct{ *catalogHost }

func (d catalogDriver) Now() time.Duration { return time.Duration(d.now) }

func (d catalogDriver) Query(name string, done func(*proto.QueryCfgResponse, error)) {
	d.After(time.Millisecond, func() {
		switch table := d.tables[name]; {
		case d.metaDown:
			done(nil, proto.ErrTimeout)
		case table == nil:
			done(&proto.QueryCfgResponse{Err: proto.ErrObjectNotFound}, nil)
		default:
			done(table.describe(), nil)
		}
	})
}

func (t *catalogTable) describe() *proto.QueryCfgResponse {
	answer := &proto.QueryCfgResponse{
		AppID: t.app, PartitionCount: fakeParts, RedisSlots: t.layout == proto.LayoutSlots,
		RedisSingle: t.layout == proto.LayoutSingle, RedisSpread: t.layout == proto.LayoutSpread,
	}
	for i := range int32(fakeParts) {
		answer.Partitions = append(answer.Partitions, proto.PartitionConfiguration{
			PID: proto.GPID{App: t.app, Part: i}, Ballot: 1, HPPrimary: proto.NewHostPort("server", 1),
		})
	}
	return answer
}

// newCatalogHost connects the user "ann" to the table "t". The table "u" has the same layout, and
// "points" is a geo table.
func newCatalogHost(t *testing.T, layout string) *catalogHost {
	base := &fakeHost{t: t, now: 1, ids: new(WriteIDs)}
	h := &catalogHost{tableHost: &tableHost{loginHost: &loginHost{fakeHost: base, user: "ann"}}}
	h.hub.Loop, h.tables = hubLoop{base}, map[string]*catalogTable{}
	server := &Server{
		Limits: timelimit.Default(), Routes: routes.NewDriven(catalogDriver{h}), Address: "server:1",
		Tables: []string{"t", "u"}, Indexes: map[string]string{"points": "index"}, GeoLayout: geoindex.Default,
		AllowFlush: true, MaxPendingCommands: 1000, MaxBytes: 1 << 20,
	}
	server.scriptCache.clock = h.Now
	announce(server)
	h.conn = New(server, h, 1, 1)
	h.setLayout("t", layout)
	h.setLayout("u", layout)
	h.setLayout("points", noLayout)
	h.exchange("select points;ping;readonly;select u;readonly;select t;readonly")
	return h
}

// setLayout creates a table, or replaces it by a copy.
func (h *catalogHost) setLayout(name, layout string) {
	if h.tables[name] == nil {
		h.tables[name] = &catalogTable{data: newPartition(h.t)}
		h.tables[name].data.env.RedisSingle = true
	}
	h.apps++
	h.tables[name].app, h.tables[name].layout = h.apps, layout
}

func (h *catalogHost) Login(name, _ string, done func(error)) {
	h.user = name
	done(nil)
}

func (h *catalogHost) Send(c *Call, g proto.GPID, _ string) {
	e, r := &event{call: *c}, &loggedRequest{user: h.user, code: c.Code}
	args := bytes.Clone(c.Args)
	switch c.Code {
	case proto.CodeRedisWait:
		h.answer(e, proto.ErrHandlerNotFound, nil)
		return
	case proto.CodeGet:
		hash, name := redis.StringArg(args)
		r.HashKey, r.Commands = hash, resp.AppendCommand(nil, []byte("mget"), name)
	default:
		if err := r.DecodeArgs(args); err != nil {
			h.t.Fatal(err)
		}
	}
	h.log = append(h.log, r)
	h.After(2*time.Millisecond, func() {
		code, result := h.execute(r, g)
		h.answer(e, code, result)
	})
}

func (h *catalogHost) execute(r *loggedRequest, g proto.GPID) (proto.ErrCode, []byte) {
	for name, table := range h.tables {
		if table.app == g.App {
			r.table = name
		}
	}
	table := h.tables[r.table]
	if table == nil {
		return proto.ErrObjectNotFound, nil
	}
	layout := keystore.LayoutNamed(table.layout)
	at, _, _ := placeAll(layout, r.Commands)
	if at.Spread && !r.CrossTag && !layout.Spread {
		return proto.ErrOK, valueResult([]byte(errorLine(redis.CrossSlot)))
	}
	if at.Keys > 0 && (at.Spread != r.CrossTag || !bytes.Equal(at.Hash, r.HashKey) || at.Spread && !layout.Spread) {
		h.t.Errorf("%q with the hash key %q does not fit the layout %q", r.Commands, r.HashKey, table.layout)
	}
	if h.refuse != nil {
		if code := h.refuse(r); code != proto.ErrOK {
			return code, nil
		}
	}
	req, p := r.RedisRequest, table.data
	req.HashKey, req.CrossTag, r.executed = keystore.Layout{Single: true}.HashKey(nil), false, true
	reply, batch := p.evaluate(h.t, p.store, &req)
	p.apply(h.t, p.store, batch)
	if r.code != proto.CodeGet {
		return proto.ErrOK, valueResult(reply)
	}
	list, _ := resp.Decode(reply)
	if !list.Items[0].IsString() {
		return proto.ErrOK, (&proto.ReadResponse{Error: proto.StorageNotFound}).AppendResult(nil)
	}
	return proto.ErrOK, valueResult(list.Items[0].Text)
}

// submit adds commands, separated by ";", to the input.
func (h *catalogHost) submit(pipeline string) {
	h.input = append(h.input, encode(strings.Split(pipeline, ";")...)...)
}

// pass lets the connection and the cluster work for some time.
func (h *catalogHost) pass(d time.Duration) {
	for end := h.now + int64(d); h.now < end; h.step() {
		if !h.held && len(h.input) > 0 && !h.conn.closed {
			n, _, _ := h.conn.Data(h.input)
			h.input = h.input[n:]
		}
	}
}

// settle waits until all commands have ended, and returns their replies with spaces for line ends.
func (h *catalogHost) settle() (replies []string) {
	h.t.Helper()
	for end := h.now + int64(time.Minute); len(h.input) > 0 || !h.conn.replies.isEmpty() || h.conn.order.IsExclusive(); {
		h.pass(time.Millisecond)
		if h.now > end || h.closed != nil {
			h.t.Fatalf("no end after the replies %.200q; closed with %v", h.out, h.closed)
		}
	}
	h.pass(time.Millisecond)
	h.expectAtRest()
	for _, reply := range h.replies() {
		replies = append(replies, strings.Join(strings.Fields(reply), " "))
	}
	return replies
}

func (h *catalogHost) exchange(pipeline string) []string {
	h.t.Helper()
	h.submit(pipeline)
	return h.settle()
}

// expectAtRest checks that the connection counts no call.
func (h *catalogHost) expectAtRest() {
	h.t.Helper()
	c, l := h.conn, &h.conn.calls
	if l.head != len(l.active) || l.window.inFlight != 0 {
		h.t.Errorf("calls are still counted: %+v", *l)
	}
	if n := countedCalls(&c.order); n != 0 {
		h.t.Errorf("the order still counts %d calls", n)
	}
	if !c.closed && (c.order.IsExclusive() || c.order.IsWatching() || c.order.HasQueue() || c.writeQueue.bytes != 0) {
		h.t.Errorf("order %+v, queue %+v", c.order, c.writeQueue)
	}
	for g, s := range h.ids.streams {
		if !s.Idle() {
			h.t.Errorf("partition %v: a write has not ended", g)
		}
	}
}

// countedCalls sums the private counters of an Order.
func countedCalls(o *order.Order) (n uint64) {
	for _, bucket := range reflect.ValueOf(o).Elem().FieldByName("active").Seq2() {
		for _, count := range bucket.Seq2() {
			n += count.Uint()
		}
	}
	return n
}

// requestsWith returns the requests whose commands contain a text.
func (h *catalogHost) requestsWith(text string) []*loggedRequest {
	return slices.DeleteFunc(slices.Clone(h.log), func(r *loggedRequest) bool {
		return !bytes.Contains(r.Commands, []byte(text))
	})
}
