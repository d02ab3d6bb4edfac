package redisserver

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/blocking"
	"pegasus/shard/internal/redis/pubsub"
)

// world is one primary with several clients, on a clock that the test advances. Requests reach the
// primary in a random order of the connections.
type world struct {
	t       *testing.T
	base    *fakeHost // has the clock, the timers and the routes
	primary *partition
	queues  blocking.Queues[sentCall]
	hub     pubsub.Hub
	clients []*worldClient
	rand    *rand.Rand

	down   bool // the primary refuses everything
	old    bool // it is of a release without REDIS_WAIT
	mute   bool // it executes requests but does not reply
	writes int  // REDIS_WRITE requests so far

	beforeAttempt func(*proto.RedisRequest) // unless nil, runs before each evaluation
}

type sentCall struct {
	from *worldClient
	Call
}

// worldClient is a connection and its Host.
type worldClient struct {
	*fakeHost
	world    *world
	sent     []sentCall
	input    []byte
	frozen   bool // its server is paused
	denied   bool // it lacks the read permission
	aborted  error
	departed bool
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, base: newFakeHost(t, seed), primary: newPartition(t), rand: rand.New(rand.NewPCG(seed, 3))}
	w.base.now, w.hub.Loop = 1, hubLoop{w.base}
	w.queues.Answer = func(c sentCall, r blocking.Response) { w.reply(c, proto.ErrOK, proto.AppendResult(nil, &r)) }
	return w
}

// client connects and sends commands that are separated by ";".
func (w *world) client(pipeline string) *worldClient {
	c := &worldClient{fakeHost: &fakeHost{t: w.t}, world: w}
	c.conn = New(w.base.conn.server, c, int64(len(w.clients)), 1)
	w.clients = append(w.clients, c)
	c.send(pipeline)
	return c
}

func (c *worldClient) send(pipeline string) {
	c.input = append(c.input, encode(strings.Split(pipeline, ";")...)...)
	c.world.settle()
}

// got checks the output since the last call, with spaces for line ends.
func (c *worldClient) got(want string) {
	c.t.Helper()
	if got := strings.TrimSpace(strings.ReplaceAll(string(c.out), "\r\n", " ")); got != want {
		c.t.Fatalf("got  %q\nwant %q", got, want)
	}
	c.out = nil
}

func (c *worldClient) Now() int64                       { return c.world.base.now }
func (c *worldClient) Time() time.Time                  { return time.Now() }
func (c *worldClient) After(d time.Duration, fn func()) { c.world.base.After(d, fn) }
func (c *worldClient) Hub() *pubsub.Hub                 { return &c.world.hub }
func (c *worldClient) Restricted() bool                 { return c.denied }
func (c *worldClient) MayRead(access.Table) bool        { return !c.denied }
func (c *worldClient) Cancel(int32)                     {}
func (c *worldClient) Departed() bool                   { return c.departed }
func (c *worldClient) Unsent() int                      { return len(c.out) }
func (c *worldClient) Pushed(int)                       {}
func (c *worldClient) Abort(why error)                  { c.aborted = why }

func (c *worldClient) Broadcast(r *pubsub.Request, done func(*pubsub.Result)) {
	c.world.hub.Handle(r, done)
}

func (c *worldClient) Configure(_, _, value string, done func(error)) {
	if value == "KEA" || value == "AKE" {
		done(errors.New("NOPERM not this one"))
		return
	}
	classes, _ := redis.ParseEventClasses(value)
	c.After(30*time.Millisecond, func() { c.world.primary.env.RedisEvents = uint16(classes) })
	done(nil)
}

func (c *worldClient) Send(call *Call, _ proto.GPID, _ string) {
	c.sent = append(c.sent, sentCall{c, Call{Code: call.Code, Seq: call.Seq, Args: bytes.Clone(call.Args)}})
}

func (w *world) reply(c sentCall, code proto.ErrCode, result []byte) {
	if !w.mute && !c.from.frozen {
		c.from.answer(&event{call: c.Call}, code, result)
	}
}

// settle runs until nothing is left to do without the clock advancing.
func (w *world) settle() {
	for busy := true; busy; {
		busy = false
		for _, i := range w.rand.Perm(len(w.clients)) {
			switch c := w.clients[i]; {
			case c.frozen:
				continue
			case c.soon:
				c.soon = false
				c.conn.Resume()
			case len(c.sent) > 0:
				call := c.sent[0]
				c.sent = c.sent[1:]
				w.serve(call)
			case len(c.input) > 0 && !c.held:
				n, _, _ := c.conn.Data(c.input)
				c.input = c.input[n:]
			default:
				continue
			}
			busy = true
		}
	}
}

func (w *world) pass(d time.Duration) {
	const step = 10 * time.Millisecond
	for h, end := w.base, w.base.now+int64(d); h.now < end; {
		h.now += int64(step)
		timers := h.timers
		h.timers = nil
		for _, t := range timers {
			if t.at <= h.now {
				t.fn()
			} else {
				h.timers = append(h.timers, t)
			}
		}
		if h.now%int64(blocking.SweepInterval) < int64(step) {
			w.queues.Sweep(h.now)
		}
		w.settle()
	}
}

func (w *world) serve(c sentCall) {
	now, p := w.base.now, w.primary
	var wait blocking.Request
	var req proto.RedisRequest
	switch {
	case w.down:
		w.reply(c, proto.ErrInvalidState, nil)
	case c.from.denied:
		w.reply(c, proto.ErrACLDeny, nil)
	case c.Code == proto.CodeRedisWait && w.old:
		w.reply(c, proto.ErrHandlerNotFound, nil)
	case c.Code == proto.CodeRedisWait && proto.UnmarshalArgs(c.Args, &wait) == nil:
		w.queues.Wait(&wait, c, now)
	case req.DecodeArgs(c.Args) == nil:
		if w.beforeAttempt != nil {
			w.beforeAttempt(&req)
		}
		if c.Code == proto.CodeRedisWrite {
			w.writes++
		}
		text, batch := p.evaluate(w.t, p.store, &req)
		p.apply(w.t, p.store, batch)
		var keys [][]byte
		for r := engine.ReadBatch(batch); r.Next(); {
			keys = append(keys, keystore.KeyOf(r.Record().Key))
			w.queues.Served(keys[len(keys)-1], req.Waiter, now)
		}
		for _, key := range slices.CompactFunc(keys, bytes.Equal) {
			w.queues.Proposed(key, now)
			w.queues.Committed(key, now)
		}
		events := p.work.TakeEvents()
		w.hub.Handle(&pubsub.Request{Table: "t", Events: events}, func(result *pubsub.Result) {
			w.reply(c, proto.ErrOK, valueResult(redis.WithReceivers(text, events, result.Count)))
		})
	default:
		w.t.Fatalf("a malformed %v", c.Code)
	}
}

// failOver ends the waits, and lets a new primary take over after a while.
func (w *world) failOver(after time.Duration) {
	w.down = true
	w.queues.Clear(func(c sentCall) { w.reply(c, proto.ErrInvalidState, nil) })
	w.pass(after)
	w.down = false
}

func popped(key, element string) string {
	return fmt.Sprintf("*2 $%d %s $%d %s", len(key), key, len(element), element)
}

const entry = "*1 *2 $1 s *1 *2 $3 1-1 *2 $1 f $1 v"

func TestEntryWakesAllReadersAndOneConsumerOfEachGroup(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	producer := w.client("xgroup create s a $ mkstream;xgroup create s b $")
	read := func(group, consumer string) *worldClient {
		return w.client("xreadgroup group " + group + " " + consumer + " block 0 streams s >")
	}
	served := []*worldClient{read("a", "1"), read("b", "1"), w.client("xread block 0 streams s $"), w.client("xread block 0 streams s 0")}
	second, third := read("a", "2"), read("a", "3")
	producer.send("xadd s 1-1 f v")
	for _, c := range served {
		c.got(entry)
	}
	second.got("")
	producer.send("xgroup destroy s a")
	if !bytes.HasPrefix(second.out, []byte("-NOGROUP")) || !bytes.HasPrefix(third.out, []byte("-NOGROUP")) {
		t.Errorf("after the group was destroyed: %q and %q", second.out, third.out)
	}
}

func TestBlockedCommandsAreWokenByTheWrite(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"blpop a b 0", "rpush b x y", popped("b", "x")},
		{"brpop {t}a {t}b {t}a 0", "multi;rpush {t}b x y;exec", popped("{t}b", "y")},
		{"blmove {t}a {t}b left right 0", "rpush {t}c x;rename {t}c {t}a", "$1 x"},
		{"brpoplpush {t}a {t}b 0", "rpush {t}a x", "$1 x"},
		{"brpoplpush {t}a {t}b 0", "set {t}b s;rpush {t}a x", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
		{"blmpop 0 2 {t}a {t}b left count 2", "set {t}b s;del {t}b;rpush {t}b x y z", "*2 $4 {t}b *2 $1 x $1 y"},
		{"blmpop 0 2 {t}a {t}b left", "set {t}a s;rpush {t}b x", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
		{"bzpopmin z 0", "zadd z 2 n 1 m", "*3 $1 z $1 m $1 1"},
		{"bzpopmax z 0", "rpush z x;del z;zadd z 2 n 1 m", "*3 $1 z $1 n $1 2"},
		{"bzmpop 0 1 z min", "zadd z 1 m", "*2 $1 z *1 *2 $1 m $1 1"},
		{"xread block 0 streams s $", "set s x;del s;xadd s 1-1 f v", entry},
		{"xread block 0 streams {t}a s{t} 0 5", "xadd s{t} 1-1 f v;del s{t};xadd {t}a 1-1 f v", strings.Replace(entry, "$1 s", "$4 {t}a", 1)},
		{"blpop k 0", "set k string;del k;rpush k x", popped("k", "x")},
	} {
		w := newWorld(t, 1)
		waiter := w.client(c[0] + ";ping")
		waiter.got("")
		w.client(c[1]) // the clock stands still
		waiter.got(c[2] + " +PONG")
		w.pass(blocking.SweepInterval)
		if !w.queues.Empty() {
			t.Errorf("%s is still in a queue", c[0])
		}
	}
}

func TestBlockedCommandsAreServedInArrivalOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		w := newWorld(t, seed)
		var waiters []*worldClient
		for range 8 {
			waiters = append(waiters, w.client("blpop k 0"))
			w.pass(10 * time.Millisecond)
		}
		if seed%2 == 0 {
			w.failOver(time.Second)
		}
		w.pass(2 * blocking.Hold)
		w.client("rpush k 0;rpush k 1 2 3;rpush k 4;rpush k 5 6 7")
		for i, c := range waiters {
			c.got(popped("k", fmt.Sprint(i)))
		}
	}
}

func TestIdleCommandsMakeNoAttempts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	for range 20 {
		w.client("blpop k 0")
	}
	w.writes = 0
	w.pass(time.Minute)
	if w.writes != 0 {
		t.Errorf("%d attempts in an idle minute", w.writes)
	}
	w.client("rpush k x")
	if w.writes != 3 {
		t.Errorf("%d writes, want the push, the pop and one more attempt", w.writes)
	}
}

func TestNoElementGoesToAClientThatHasLeft(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	gone, late, mover := w.client("blpop k 0"), w.client("blpop k 0.5"), w.client("blmove k k left left 0.5")
	w.pass(490 * time.Millisecond)
	late.got("")
	w.pass(10 * time.Millisecond)
	late.got("*-1")
	mover.got("*-1")
	next := w.client("blpop k 0")
	gone.conn.Closed()
	pusher := w.client("rpush k x y")
	next.got(popped("k", "x"))
	pusher.send("lrange k 0 -1")
	pusher.got(":2 *1 $1 y")
}

func TestDeadServerDelaysAQueueBriefly(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	for range 30 {
		w.client("blpop k 0").frozen = true
	}
	first, second := w.client("blpop k 0"), w.client("blpop k 0")
	w.client("rpush k x")
	w.pass(2 * (blocking.Grace + blocking.SweepInterval))
	first.got(popped("k", "x"))
	second.got("")
}

func TestBlockedCommandOutlivesItsPrimary(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	idle, timed := w.client("blpop k 0"), w.client("blpop k 20")
	w.failOver(time.Minute)
	timed.got("*-1")
	w.pass(time.Second)
	w.mute = true // the next primary hangs
	w.pass(time.Minute)
	w.queues.Clear(func(sentCall) {})
	w.mute = false
	w.client("rpush k x")
	w.pass(RequestTimeout + time.Second)
	idle.got(popped("k", "x"))

	// An attempt without a reply may have taken an element, so it is not repeated.
	w.client("rpush k y z")
	w.mute = true
	idle.send("blpop k 0")
	w.pass(RequestTimeout)
	if got := idle.repliesAndHangUp(); len(got) != 1 || got[0] != hangUp {
		t.Errorf("got %q", got)
	}
}

func TestBlockedCommandPollsAnEarlierRelease(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.old = true
	c := w.client("blpop k 0")
	w.pass(time.Second)
	w.client("rpush k x")
	w.pass(pollInterval)
	c.got(popped("k", "x"))
}

func TestBlockingCommandsReportErrors(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.client("set s x")
	for line, want := range map[string]string{
		"blpop s 0":                "-WRONGTYPE",
		"blpop k -1":               "-ERR timeout is negative",
		"blmove a b left right 0":  "-CROSSSLOT",
		"blmove a a up right 0":    "-ERR syntax error",
		"blmpop 0 0 k left":        "-ERR numkeys",
		"blmpop 0 2 a b left":      "-CROSSSLOT",
		"bzmpop 0 1 k min count 0": "-ERR count",
		"blpop " + strings.Join(slices.Repeat([]string{"k"}, maxBlockingKeys+1), " ") + " 0": "-ERR a blocking command may have",
	} {
		if got := string(w.client(line).out); !strings.HasPrefix(got, want) {
			t.Errorf("%.40s: got %q, want %s", line, got, want)
		}
	}
	revoked := w.client("blpop k 0")
	revoked.denied = true
	w.pass(blocking.Hold + time.Second)
	revoked.got(strings.TrimSpace(string(errorText(proto.ErrACLDeny))))
}

func TestBlockingCommandsDoNotBlockInATransaction(t *testing.T) {
	h := newFakeHost(t, 1)
	commands := []string{
		"rpush {t}l a b c", "zadd {t}z 1 m", "blpop {t}none {t}l 0", "brpoplpush {t}l {t}k 0", "blmpop 0 1 {t}l left",
		"brpop {t}l 0", "bzpopmin {t}none {t}z 0",
	}
	h.run([]byte("multi\r\n" + strings.Join(commands, "\r\n") + "\r\nexec\r\n"))
	want := "+OK " + strings.Repeat("+QUEUED ", len(commands)) +
		"*7 :3 :1 *2 $4 {t}l $1 a $1 c *2 $4 {t}l *1 $1 b *-1 *3 $4 {t}z $1 m $1 1 "
	if got := strings.ReplaceAll(string(h.out), "\r\n", " "); got != want {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestDepartedClientMakesNoFirstAttempt(t *testing.T) {
	w := newWorld(t, 1)
	w.client("rpush q job").got(":1")
	gone := w.client("ping")
	gone.got("+PONG")
	gone.departed = true
	gone.send("blpop q 0")
	gone.got("")
	w.client("lpop q").got("$3 job")
}

func TestDepartedClientTakesNoElement(t *testing.T) {
	w := newWorld(t, 1)
	first, second := w.client("blpop q 0"), w.client("blpop q 0")
	first.departed = true
	w.client("rpush q job").got(":1")
	first.got("")
	if !first.conn.Blocked() {
		t.Error("the connection is not blocked, so its loop would not close it")
	}
	first.conn.Closed()
	w.settle()
	second.got("*2 $1 q $3 job")
}
