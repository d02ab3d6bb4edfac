package redisserver

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"pegasus/engine/geoindex"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// loginHost requires a login, which takes some time. Passwords equal user names, and the user
// "blocked" has no rights.
type loginHost struct {
	*fakeHost
	user string
}

// newLoginHost serves the plain tables "t" and "u", and "points" with its index.
func newLoginHost(t *testing.T, seed uint64) *loginHost {
	h := &loginHost{fakeHost: newFakeHost(t, seed, "u", "points", "index")}
	h.allowPointsAndFlush()
	h.conn = New(h.conn.server, h, 1, seed)
	return h
}

func (h *loginHost) allowPointsAndFlush() {
	server := h.conn.server
	server.Tables, server.AllowFlush = server.Tables[:3], true
	server.Indexes, server.GeoLayout = map[string]string{"points": "index"}, geoindex.Default
}

func (h *loginHost) User() string     { return h.user }
func (h *loginHost) NeedsLogin() bool { return h.user == "" }

func (h *loginHost) Login(name, password string, done func(error)) {
	h.After(time.Duration(h.r.IntN(10))*time.Millisecond, func() {
		if name != password {
			done(errors.New("WRONGPASS"))
			return
		}
		h.user = name
		done(nil)
	})
}

func (h *loginHost) Send(c *Call, g proto.GPID, address string) {
	if h.user == "blocked" {
		h.answer(&event{call: *c}, proto.ErrACLDeny, nil)
		return
	}
	h.fakeHost.Send(c, g, address)
}

func encode(lines ...string) (input []byte) {
	for _, line := range lines {
		words, _ := resp.Split(nil, []byte(line))
		input = resp.AppendCommand(input, words...)
	}
	return input
}

// replies takes the output of the connection apart.
func (h *fakeHost) replies() (list []string) {
	for len(h.out) > 0 {
		n := resp.Size(h.out)
		list, h.out = append(list, string(h.out[:n])), h.out[n:]
	}
	return list
}

// commandClass is a set of commands that take the same path through a connection. Commands that
// belong together are separated by ";". K is any key, T one of a common hash tag, N a number.
type commandClass struct {
	weight    int
	templates []string
	// composite commands make several requests that change something, so that TRYAGAIN for one
	// request does not mean that nothing was changed. They are left out when partitions refuse.
	composite bool
}

var commandClasses = []commandClass{
	{weight: 8, templates: []string{"set K N", "incr K", "append K N", "del K", "hset K f N", "rpush K N", "zadd K N m", "getdel K"}},
	{weight: 6, templates: []string{"get K", "get K", "strlen K", "hgetall K", "lrange K 0 -1", "type K", "hscan K 0"}},
	{weight: 2, templates: []string{"rename T T", "copy T T replace", "mset T N T N", "mget T T", "lmove T T left right"}},
	{weight: 2, templates: []string{"mget K K K", "exists K K"}},
	{weight: 2, composite: true, templates: []string{"mset K N K N", "del K K"}},
	{weight: 3, templates: []string{"keys *", "dbsize", "scan 0 count 100", "randomkey", "flushdb;set K N;randomkey", "flushall"}},
	{weight: 3, templates: []string{
		"multi;incr T;get T;exec", "multi;get T;strlen T;exec", "multi;set T N;discard",
		"multi;client setname nN;get T;exec;client getname", "multi;client getname;set T N;exec;client setname nN",
	}},
	{weight: 2, composite: true, templates: []string{
		"watch T;multi;incr T;exec", "watch T;set T N;multi;get T;exec", "watch T;unwatch;multi;del T;exec",
	}},
	{weight: 1, templates: []string{"blpop K K 0.01", "bzpopmin K 0.01", "blmove T T left right 0.01"}},
	{weight: 3, templates: []string{"select 0", "select 1", "hello 2", "hello 3", "reset", "ping", "client info", "nonsense"}},
	{weight: 2, templates: []string{"auth ann ann", "auth bob wrong", "hello 3 auth bob bob", "auth blocked blocked;set K N;auth ann ann"}},
	{weight: 1, composite: true, templates: []string{
		"select 2;get K;geoadd g N N K;get K;geopos g K K;select 0", "select 2;incr K;del K;exists K;geodist g K K;select 1",
	}},
}

func randomPipeline(r *rand.Rand, composite bool) []string {
	var templates [][]string
	for _, class := range commandClasses {
		for i := 0; i < class.weight && (composite || !class.composite); i++ {
			templates = append(templates, class.templates)
		}
	}
	keys := []string{"a", "b", "c", "{t}a", "{t}b"}
	lines := []string{"get a", "auth ann ann"}
	for len(lines) < 200 {
		class := templates[r.IntN(len(templates))]
		var text strings.Builder
		for _, letter := range class[r.IntN(len(class))] {
			switch letter {
			case 'K':
				text.WriteString(keys[r.IntN(len(keys))])
			case 'T':
				text.WriteString(keys[3+r.IntN(2)])
			case 'N':
				fmt.Fprint(&text, r.IntN(80))
			default:
				text.WriteRune(letter)
			}
		}
		lines = append(lines, strings.Split(text.String(), ";")...)
	}
	return lines
}

var scanCursor = regexp.MustCompile(`^\*2\r\n\$\d+\r\n[1-9]\d*\r\n`)

var clientAge = regexp.MustCompile(`^[$=]\d+| age=\d+ idle=\d+`)

// withoutRandomParts removes what differs between two correct servers.
func withoutRandomParts(line, reply string) string {
	switch {
	case line == "randomkey" && reply[0] == '$' && reply[1] != '-':
		return "some key"
	case line == "client info":
		return clientAge.ReplaceAllString(reply, "")
	case strings.HasPrefix(line, "scan "):
		return scanCursor.ReplaceAllString(reply, "some cursor ")
	}
	return reply
}

// The model is a client that waits for each reply before it sends the next command. A pipeline
// must get the same replies and leave the same data, however its requests are delayed or refused.
//
// It is not parallel: WATCH tracks absent keys in counters of the whole process, so another test's
// deletion of an equally named key would abort a transaction on only one of the two hosts.
func TestPipelineEqualsSequentialExecution(t *testing.T) {
	for seed := range uint64(90) {
		h, model := newLoginHost(t, seed), newLoginHost(t, seed)
		h.refusalPercent = int(seed%3) * 10
		lines := randomPipeline(h.r, h.refusalPercent == 0)
		h.run(encode(lines...))
		h.refusalPercent = 0
		for _, db := range []string{"0", "1", "2"} {
			final := []string{"select " + db, "keys *", "mget a b c {t}a {t}b"}
			h.run(encode(final...))
			lines = append(lines, final...)
		}
		replies := h.replies()
		if len(replies) != len(lines) {
			t.Fatalf("seed %d: %d replies to %d commands", seed, len(replies), len(lines))
		}
		for i, line := range lines {
			if strings.HasPrefix(replies[i], "-TRYAGAIN") { // it must have had no effect
				if line == "exec" {
					model.run(encode("discard"))
					model.replies()
				}
				continue
			}
			model.run(encode(line))
			got, want := withoutRandomParts(line, replies[i]), withoutRandomParts(line, model.replies()[0])
			if got != want {
				t.Errorf("seed %d: got %q, want %q for the second line of\n%s\n%s\n%s", seed, got, want,
					strings.Join(lines[max(0, i-8):i], "; "), line, strings.Join(lines[i+1:min(i+5, len(lines))], "; "))
				break
			}
		}
	}
}

// The size limit for clients that have not logged in must not hit a command that follows AUTH.
func TestLargeCommandFollowsLoginInOnePacket(t *testing.T) {
	h := newLoginHost(t, 1)
	h.run(encode("auth ann ann", "set k "+strings.Repeat("v", 2*maxUnauthenticatedBytes)))
	if got := string(h.out); got != "+OK\r\n+OK\r\n" {
		t.Errorf("got %q", got)
	}
}

// scriptedHost leaves it to the test to answer requests.
type scriptedHost struct {
	*fakeHost
	sent []*event
}

func (h *scriptedHost) Send(c *Call, _ proto.GPID, _ string) {
	h.sent = append(h.sent, &event{call: *c})
}

// TRYAGAIN promises that a command had no effect, and clients repeat the command. A write that is
// sent again must not undo a later write whose outcome is unknown.
func TestUnknownOutcomeIsNeverRetried(t *testing.T) {
	const refused, unknown, done = proto.ErrInvalidState, proto.ErrTimeout, proto.ErrOK
	for _, tc := range []struct {
		name     string
		pipeline string
		codes    []proto.ErrCode // answers to the requests of the pipeline
		want     []string        // beginnings of the replies
	}{
		{"single write", "incr a", []proto.ErrCode{unknown}, []string{hangUp}},
		{"transaction", "multi;incr a;exec", []proto.ErrCode{unknown}, []string{"+OK", "+QUEUED", hangUp}},
		{"blocking pop", "blpop a 1", []proto.ErrCode{unknown}, []string{hangUp}},
		{"refused before an unknown outcome", "set a 1;set a 2", []proto.ErrCode{refused, unknown}, []string{"-TRYAGAIN", hangUp}},
		{"one key refused, one unknown", "del a b;del a", []proto.ErrCode{refused, unknown, done}, []string{hangUp}},
		{"one key on a full disk, one unknown", "del a b", []proto.ErrCode{proto.ErrDiskInsufficient, unknown}, []string{hangUp}},
		{"one key refused, one written", "del a b;del a", []proto.ErrCode{refused, done, done}, []string{"-ERR the command was", ":1"}},
		{"all keys refused", "del a b;del a;del b", []proto.ErrCode{refused, refused, done, done}, []string{"-TRYAGAIN", ":1", ":1"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
			h.conn = New(h.conn.server, h, 1, 1)
			if _, _, err := h.conn.Data(encode(strings.Split(tc.pipeline, ";")...)); err != nil || len(h.sent) != len(tc.codes) {
				t.Fatalf("%d requests, %v", len(h.sent), err)
			}
			for i, code := range tc.codes {
				var result []byte
				if code == done {
					result = valueResult([]byte(":1\r\n"))
				}
				h.answer(h.sent[i], code, result)
			}
			h.run(nil)
			if len(h.sent) > len(tc.codes) {
				t.Errorf("%d requests were sent again", len(h.sent)-len(tc.codes))
			}
			got := h.repliesAndHangUp()
			for i, want := range tc.want {
				if i >= len(got) || !strings.HasPrefix(got[i], want) {
					t.Fatalf("got %q, want %q", got, tc.want)
				}
			}
		})
	}
}
