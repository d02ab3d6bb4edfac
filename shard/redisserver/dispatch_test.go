package redisserver

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/pubsub"
)

// The tests in this file walk the whole command table. In their commands "@" is a hash tag.

const (
	// callScript runs its arguments as a command, and returns an error unchanged.
	callScript = `eval "return redis.pcall(unpack(ARGV))" 1 @s `

	sampleData     = "flushdb;" + redistest.SampleData
	readSampleData = `dbsize;get @s;expiretime @s;hgetall @h;hexpiretime @h fields 1 f;smembers @e;lrange @l 0 -1;
		zrange @z 0 -1 withscores;pfcount @p;zcard @g;xrange @x - +;xinfo groups @x;xpending @x g;type @d`
)

func commandList(text string) []string { return redistest.CommandList(text, "t") }

// eachSample runs a subtest for every entry of the table.
func eachSample(t *testing.T, db int, test func(t *testing.T, cmd *redis.Command, line string)) {
	for _, cmd := range Commands() {
		t.Run(cmd.Name, func(t *testing.T) {
			test(t, &cmd, strings.Replace(redistest.Sample(t, cmd.Name, "t"), "DB", fmt.Sprint(db), 1))
		})
	}
}

// The databases of tableHost.
const (
	plainDB = iota
	singleDB
	pointsDB
)

// tableHost supports every command.
type tableHost struct {
	*loginHost
	hub pubsub.Hub
}

func newTableHost(t *testing.T) *tableHost {
	h := &tableHost{loginHost: &loginHost{fakeHost: newFakeHost(t, 1, proto.LayoutSingle, "points", "index")}}
	h.allowPointsAndFlush()
	h.conn.server.scriptCache.clock, h.hub.Loop = h.Now, hubLoop{h.fakeHost}
	h.session("ann", plainDB)
	return h
}

func (h *tableHost) Hub() *pubsub.Hub          { return &h.hub }
func (h *tableHost) Restricted() bool          { return false }
func (h *tableHost) MayMonitor() bool          { return true }
func (h *tableHost) MayRead(access.Table) bool { return true }
func (h *tableHost) Unsent() int               { return 0 }
func (h *tableHost) Pushed(int)                {}
func (h *tableHost) Abort(error)               {}

func (h *tableHost) Broadcast(r *pubsub.Request, done func(*pubsub.Result)) { h.hub.Handle(r, done) }

// session sends commands on a new connection to a database, and returns their replies.
func (h *tableHost) session(user string, db int, lines ...string) []string {
	h.conn.Closed()
	h.timers, h.closed, h.held = nil, nil, false
	h.conn, h.user = New(h.conn.server, h, 1, 1), user
	h.conn.db.switchTo(db, h.conn.server.Tables[db])
	h.run(encode(lines...))
	return h.replies()
}

// try sends commands on sampleData, and returns their replies and the data afterwards.
func (h *tableHost) try(db int, lines ...string) (replies []string, data string) {
	h.session("ann", db, commandList(sampleData)...)
	replies = h.session("ann", db, lines...)
	return replies, strings.Join(h.session("ann", db, commandList(readSampleData)...), "")
}

func inScript(line string) string { return commandList(callScript)[0] + " " + line }

func errorLine(text string) string { return "-" + text + "\r\n" }

const (
	aborted     = "-EXECABORT Transaction discarded because of previous errors.\r\n"
	notInScript = "-ERR This Redis command is not allowed from script"
)

// sameReply compares replies, or only their types if they differ between correct calls.
func sameReply(cmd *redis.Command, a, b string) bool {
	return a == b || slices.Contains([]string{"randomkey", "time", "scan"}, cmd.Name) && a[0] == b[0]
}

func TestEveryCommandActsAlikeAloneInATransactionAndInAScript(t *testing.T) {
	t.Parallel()
	h := newTableHost(t)
	for _, db := range []int{plainDB, singleDB} {
		_, before := h.try(db)
		eachSample(t, db, func(t *testing.T, cmd *redis.Command, line string) {
			replies, after := h.try(db, line)
			alone, spread := replies[0], cmd.Route == redis.ToTable && db != singleDB
			// EXEC and DISCARD need MULTI, and CLUSTER a table that is not standalone.
			fails := cmd.Name == "exec" || cmd.Name == "discard" || cmd.Name == "cluster" && db == singleDB
			if len(replies) != 1 || (alone[0] == '-') != fails {
				t.Fatalf("alone: %q", replies)
			}
			if !cmd.Write && after != before {
				t.Errorf("it is no write command, and changed the data to %q", after)
			}

			switch got, data := h.try(db, "multi", line, "exec"); {
			case cmd.Has(redis.Immediate):
				if got[1] == string(queuedReply) {
					t.Error("it was queued")
				}
			case cmd.NoMulti != "" || spread:
				if got[1] != errorLine(redis.NotInTransaction([]byte(cmd.Name))) || got[2] != aborted || data != before {
					t.Errorf("a transaction must refuse it: %q, data %q", got, data)
				}
			case got[1] != string(queuedReply) || !sameReply(cmd, strings.TrimPrefix(got[2], "*1\r\n"), alone) || data != after:
				t.Errorf("in a transaction: %q, data %q\nalone: %q, data %q", got, data, alone, after)
			}

			switch got, data := h.try(db, inScript(line)); {
			case cmd.Has(redis.NoScripts):
				if !strings.HasPrefix(got[0], notInScript) || data != before {
					t.Errorf("a script must refuse it: %q, data %q", got, data)
				}
			case spread:
				if !strings.Contains(got[0], "only in a table created with redis.layout=spread or redis.layout=single") {
					t.Errorf("a script must refuse it for the layout: %q", got)
				}
			case !sameReply(cmd, got[0], strings.ReplaceAll(alone, "*-1\r\n", "$-1\r\n")) || data != after: // Lua has one null
				t.Errorf("in a script: %q, data %q\nalone: %q, data %q", got, data, alone, after)
			}
		})
	}
}

func TestRefusalsFollowTheCommandTable(t *testing.T) {
	t.Parallel()
	h := newTableHost(t)
	eachSample(t, plainDB, func(t *testing.T, cmd *redis.Command, line string) {
		// expect checks whether the last reply of a session contains a text.
		expect := func(want bool, text, user string, db int, lines ...string) {
			t.Helper()
			if got := h.session(user, db, lines...); strings.Contains(got[len(got)-1], text) != want {
				t.Errorf("%q: got %q, want %q: %v", lines, got, text, want)
			}
		}
		h.session("ann", plainDB, commandList(sampleData)...)
		expect(!cmd.Has(redis.BeforeLogin), "-NOAUTH Authentication required", "", plainDB, line)
		expect(!cmd.Has(redis.WhileSubscribed), "-ERR Can't execute", "ann", plainDB, "subscribe a", line)

		if cmd.Route == redis.ToKeys {
			const text = "on a table of points, see redis.geo"
			expect(cmd.Points != redis.PointUnaffected, text, "ann", pointsDB, "multi", line)
			if !cmd.Has(redis.Blocking) { // it would wait for its missing key
				expect(cmd.Points == redis.PointRefused, text, "ann", pointsDB, line)
			}
		}
		if !cmd.Has(redis.NoScripts) && cmd.Route == redis.ToKeys {
			words, _ := resp.Split(nil, []byte(line))
			readOnly := strings.Replace(inScript(line), "eval", "eval_ro", 1)
			expect(cmd.Writes(words), "not allowed from read-only scripts", "ann", plainDB, readOnly)
		}

		wrong := cmd.Name + strings.Repeat(" x", max(cmd.Arity, -cmd.Arity-2, 0))
		if cmd.Arity != -1 {
			text := errorLine(cmd.ArityError([]byte(cmd.Name)))
			expect(true, text, "ann", plainDB, wrong)
			expect(true, text, "ann", plainDB, "multi", wrong)
			expect(true, aborted, "ann", plainDB, "multi", wrong, "exec")
			expect(true, "Wrong number of args", "ann", plainDB, inScript(wrong))
		}
	})
}

func TestInternalCommandsAreUnknownToClients(t *testing.T) {
	t.Parallel()
	h := newTableHost(t)
	for _, cmd := range redis.Commands() {
		got := h.session("ann", singleDB, "command info "+cmd.Name)
		if (got[0] == "*1\r\n$-1\r\n") != (cmd.Group == "") {
			t.Errorf("COMMAND INFO %s: %q", cmd.Name, got)
		}
		if cmd.Group != "" {
			continue
		}
		unknown := errorLine("ERR unknown command '" + cmd.Name + "'")
		got = h.session("ann", singleDB, cmd.Name, inScript(cmd.Name), "multi", cmd.Name)
		if got[0] != unknown || !strings.Contains(got[1], "Unknown Redis command") || got[3] != unknown {
			t.Errorf("%s: %q", cmd.Name, got)
		}
	}
}
