package redisserver

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/inspect"
)

var monitorTime = regexp.MustCompile(`(?m)^\+\d{10}\.\d{6} `)

// shows checks the lines that a monitor gets next, without their times.
func (c *fleetClient) shows(want ...string) {
	c.t.Helper()
	c.fleet.pass(2 * idlePollInterval)
	got := strings.Split(monitorTime.ReplaceAllString(string(c.out), ""), "\r\n")
	c.out = nil
	if !slices.Equal(got[:len(got)-1], want) {
		c.t.Errorf("%s sees\n%q, want\n%q", c.user, got, want)
	}
}

func (f *fleet) monitor(server int, user string) *fleetClient {
	c := f.connect(server, user)
	c.expect([][2]string{{"monitor", `^\+OK$`}})
	return c
}

func TestMonitorShowsOnlyWhatItsUserMayRead(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.rights[[2]string{"ann", "t"}] = 0
	admin, ann, bob := f.monitor(0, "admin"), f.monitor(1, "ann"), f.connect(2, "bob")
	bob.lastReply("set shared 1;echo private;select 0;set secret 2;publish secret 3;nonsense;get")
	admin.shows(`[1 client:3] "set" "shared" "1"`, `[1 client:3] "echo" "private"`, `[0 client:3] "select" "0"`,
		`[0 client:3] "set" "secret" "2"`, `[0 client:3] "publish" "secret" "3"`)
	f.connect(2, "ann").lastReply("ping")
	ann.shows(`[1 client:3] "set" "shared" "1"`, `[1 client:4] "ping"`)

	f.rights[[2]string{"ann", proto.LayoutSingle}] = 0
	f.pass(rightsInterval + idlePollInterval)
	if ann.closed != errMonitorRevoked {
		t.Errorf("the monitor without permissions was closed with %v", ann.closed)
	}
	f.connect(0, "ann").expect([][2]string{{"monitor", "^-NOPERM"}, {"client info", "flags=N"}})
	admin.lastReply("auth ann ann")
	f.pass(2 * idlePollInterval)
	if admin.closed != errMonitorRevoked {
		t.Errorf("the monitor with another login was closed with %v", admin.closed)
	}
}

func TestMonitorOfAHalfClosedConnectionIsAnsweredAndEnds(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for _, user := range []string{"admin", "ann"} {
		c := f.connect(0, user)
		c.lastReply("get k")
		c.out = nil
		_, _, _ = c.conn.Data(encode("monitor"))
		c.conn.PeerEnded()
		c.conn.InputConsumed()
		f.pass(idlePollInterval)
		if string(c.out) != "+OK\r\n" || c.closed == nil {
			t.Errorf("%s gets %q, and is closed with %v", user, c.out, c.closed)
		}
	}
}

func TestMonitorShowsNoPasswords(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	m := f.monitor(0, "admin")
	f.connect(1, "ann").lastReply("auth pw;AUTH ann pw;hello 2 setname auth auth ann pw;hello 9 auth ann pw;" +
		"config set requirepass pw;acl setuser ann >pw;sentinel set m auth-pass pw;migrate h 1 k 0 0 auth pw;get auth")
	const hidden = ` "(redacted)"`
	m.shows(`[1 client:2] "auth"`+hidden, `[1 client:2] "AUTH"`+hidden+hidden,
		`[1 client:2] "hello" "2" "setname" "auth"`+hidden+hidden+hidden, `[1 client:2] "get" "auth"`)
}

func TestMonitorCatchesUpWithASilentServerAndEndsWithReset(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	m, c := f.monitor(0, "admin"), f.connect(1, "ann")
	c.lastReply("get a")
	m.shows(`[1 client:2] "get" "a"`)
	f.silent[1] = true
	c.lastReply("get b")
	m.shows()
	f.silent[1] = false
	m.shows(`[1 client:2] "get" "b"`)

	m.expect([][2]string{{"get a", monitorUsesKeys}, {"client info", "flags=O"}, {"reset", "RESET"}, {"get a", `^\$-1$`}})
	c.lastReply("get c")
	m.shows()
	f.pass(inspect.WatchLease)
	if slices.ContainsFunc(f.loops, (*inspect.Loop).Watched) {
		t.Error("a loop still records commands")
	}
}

func TestSlowMonitorIsDisconnectedAndKeepsNoMemory(t *testing.T) {
	t.Parallel()
	f, budget := newFleet(t), membudget.New(membudget.Limits{Total: 1 << 30})
	f.conn.server.Memory, f.loops[1].Server.Memory = budget, budget
	stuck, c := f.monitor(0, "admin"), f.connect(1, "ann")
	stuck.out = make([]byte, maxUnsentMessages+1)
	c.lastReply("ping")
	f.pass(2 * idlePollInterval)
	if stuck.closed != errSlowSubscriber {
		t.Errorf("the monitor that does not read was closed with %v", stuck.closed)
	}
	stuck.conn.Closed()

	behind := f.monitor(0, "admin")
	c.lastReply(strings.Repeat("echo "+strings.Repeat("x", maxMonitoredWord)+";", 2100) + "ping")
	f.pass(2 * idlePollInterval)
	if behind.closed != errSlowMonitor {
		t.Errorf("the monitor that has missed commands was closed with %v", behind.closed)
	}
	behind.conn.Closed()
	f.pass(inspect.WatchLease)
	if budget.Usage(membudget.Subscribers).Held != 0 {
		t.Errorf("usage: %+v", budget.Usage(membudget.Subscribers))
	}
}

func TestMonitorsOfAUserAreLimited(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for range maxMonitors {
		f.monitor(0, "ann")
	}
	f.connect(0, "ann").expect([][2]string{{"monitor", "^-ERR a user may have 16 monitors"}})
	f.monitor(0, "bob")
}
