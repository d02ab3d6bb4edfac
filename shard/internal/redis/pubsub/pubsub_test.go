package pubsub

import (
	"slices"
	"testing"
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// reader may read one table.
type reader struct {
	table   string
	got     []string
	revoked bool
}

func (r *reader) MayRead(t access.Table) bool { return t.Name == r.table }
func (r *reader) Revoked()                    { r.revoked = true }
func (r *reader) Ready(int) bool              { return true }

func (r *reader) Deliver(_ Kind, _ string, channel, payload []byte) bool {
	r.got = append(r.got, string(channel)+" "+string(payload))
	return true
}

func TestTablesSeparateTenants(t *testing.T) {
	hub := newTestHub("first", "second")
	readers := map[string]*reader{}
	for _, table := range []string{"second", "unlisted"} {
		readers[table] = &reader{table: table}
		s := &Subscriber{Client: readers[table]}
		hub.Subscribe(s, Pattern, "*", table)
		hub.Subscribe(s, Channel, "of "+table, table)
	}
	events := []redis.Event{
		{Kind: redis.Keyspace, Name: []byte("k"), Text: []byte("set")},
		{Kind: redis.Keyevent, Name: []byte("k"), Text: []byte("set")},
	}
	for table, db := range map[string]string{"second": "1", "unlisted": "unlisted"} {
		result := hub.handle(&Request{Table: table, Events: events})
		want := []string{"__keyspace@" + db + "__:k set", "__keyevent@" + db + "__:set k"}
		if r := readers[table]; !slices.Equal(r.got, want) || r.revoked || !slices.Equal(result.Counts, []int64{1, 1}) {
			t.Errorf("%s: %+v, counted %v", table, r, result.Counts)
		}
		names := hub.handle(&Request{Table: table, Query: &Query{List: true, Pattern: "*"}}).Names
		if !slices.Equal(names, []string{"of " + table}) {
			t.Errorf("%s sees the channels %q", table, names)
		}
	}
}

// fakeHost has one local receiver, and servers that answer when the test says so.
type fakeHost struct {
	servers []Server
	calls   map[string][]func([]byte)
	timer   func()
	now     int64
}

func (h *fakeHost) Now() int64                           { return h.now }
func (h *fakeHost) Servers() []Server                    { return h.servers }
func (h *fakeHost) Local(_ *Request, done func(*Result)) { done(&Result{Counts: []int64{1}}) }

func (h *fakeHost) Call(to Server, _ []byte, done func([]byte)) {
	h.calls[to.Address] = append(h.calls[to.Address], done)
}

func (h *fakeHost) After(_ time.Duration, fn func()) func() {
	h.timer = fn
	return func() { h.timer = nil }
}

// answer answers the oldest call to a server with a number of receivers, or fails it if that is 0.
func (h *fakeHost) answer(address string, receivers int64) {
	done := h.calls[address][0]
	h.calls[address] = h.calls[address][1:]
	if receivers == 0 {
		done(nil)
	} else {
		done(proto.AppendResult(nil, &Result{Counts: []int64{receivers}}))
	}
}

func TestBroadcastWaitsOnlyForResponsiveServers(t *testing.T) {
	h := &fakeHost{servers: []Server{{"a", true}, {"b", true}, {"dead", false}}, calls: map[string][]func([]byte){}}
	c := Cluster{Host: h}
	var counts []int64
	publish := func() { c.Broadcast(&Request{}, func(r *Result) { counts = append(counts, r.Count(0)) }) }

	publish() // b is of an earlier release
	h.answer("a", 10)
	h.answer("b", 0)
	publish() // b hangs
	h.answer("a", 20)
	h.timer()
	publish() // and delays no further message
	h.answer("a", 30)
	h.answer("b", 100)
	h.answer("b", 100)
	publish() // until it is back
	h.answer("a", 40)
	h.answer("b", 100)
	if !slices.Equal(counts, []int64{11, 21, 31, 141}) || h.timer != nil || len(h.calls["dead"]) != 4 {
		t.Errorf("counts %v, %d messages for the dead server", counts, len(h.calls["dead"]))
	}
}

func TestTableIsCongestedWhileAServerIsBehind(t *testing.T) {
	h := &fakeHost{servers: []Server{{"a", true}}, calls: map[string][]func([]byte){}}
	c := Cluster{Host: h}
	for i, step := range []struct {
		behind, congested bool
		later             time.Duration
	}{{true, true, 0}, {false, false, 0}, {true, false, behindFor}} {
		c.Broadcast(&Request{Table: "t"}, nil)
		h.calls["a"][i](proto.AppendResult(nil, &Result{Behind: step.behind}))
		h.now += int64(step.later)
		if c.Congested("t") != step.congested || c.Congested("other") {
			t.Errorf("step %d: congested: %v, another table: %v", i, c.Congested("t"), c.Congested("other"))
		}
	}
}

func TestBacklogOfATableDoesNotHideAServerFromOthers(t *testing.T) {
	h := &fakeHost{servers: []Server{{"a", true}}, calls: map[string][]func([]byte){}}
	c := Cluster{Host: h}
	c.Broadcast(&Request{Table: "noisy"}, func(*Result) {})
	h.timer()
	var count int64
	c.Broadcast(&Request{Table: "quiet"}, func(r *Result) { count = r.Count(0) })
	h.calls["a"][1](proto.AppendResult(nil, &Result{Counts: []int64{10}}))
	if count != 11 {
		t.Errorf("%d receivers, want 11", count)
	}
}

func TestFailedCallDoesNotEndCongestion(t *testing.T) {
	h := &fakeHost{servers: []Server{{"a", true}}, calls: map[string][]func([]byte){}}
	c := Cluster{Host: h}
	c.Broadcast(&Request{Table: "t"}, nil)
	c.Broadcast(&Request{Table: "t"}, nil)
	h.calls["a"][0](proto.AppendResult(nil, &Result{Behind: true}))
	h.calls["a"][1](nil)
	if !c.Congested("t") {
		t.Error("the table is not congested")
	}
}

func TestManyUnansweredBroadcastsAreCongestion(t *testing.T) {
	h := &fakeHost{servers: []Server{{"a", true}, {"dead", false}}, calls: map[string][]func([]byte){}}
	c := Cluster{Host: h}
	for range maxUnawaited + 1 {
		c.Broadcast(&Request{Table: "t"}, nil)
	}
	for i, want := range []bool{true, true, false} {
		if c.Congested("t") != want || c.Congested("other") {
			t.Errorf("after %d answers: congested: %v, another table: %v", i, c.Congested("t"), c.Congested("other"))
		}
		h.answer("a", 1)
	}
}

func TestForgedChannels(t *testing.T) {
	d := Databases{"first", "second"}
	for _, c := range []struct {
		channel, table string
		forged         bool
	}{
		{"news", "first", false},
		{"__keyspace@0__:k", "first", false},
		{"__keyevent@own__:del", "own", false},
		{"__keyspace@1__:k", "first", true},
		{"__keyevent@1__", "first", true},
		{"__keyevent@unlisted__:del", "first", true},
		{"__keyspace@0__:k", "0", true},
		{"__keyspace@0__:x__:k", "0__:x", true},
	} {
		if got := d.Forged([]byte(c.channel), c.table); got != c.forged {
			t.Errorf("%s from table %s: forged: %v", c.channel, c.table, got)
		}
	}
}
