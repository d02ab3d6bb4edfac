package serversim

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/sim/simcluster"
)

// hangTime is longer than any time limit of a server, and than a run's faults can hold a reply.
const hangTime = 2 * time.Minute

// outcome is what a client knows of a request.
type outcome uint8

const (
	unknown outcome = iota
	succeeded
	refused // it has had no effect
)

// client is a Redis client, which connects again after a failure.
type client struct {
	*world
	name, user string
	rand       random
	// timeout applies during the storm. 0: none.
	timeout time.Duration
	// onPush, if set, makes the client use RESP3. onConnect then prepares each connection.
	onPush    func(resp.Reply)
	onConnect func() bool

	address string // of the next connection; "": any server
	conn    *simcluster.RedisConn
	dialled time.Duration // when conn was
	server  string        // of conn
	table   int           // that conn has selected
	// endedInput is when the client has half-closed its latest connection; 0: it has not.
	endedInput time.Duration
	lastError  string
}

func (w *world) newClient(name string, r random, user string) *client {
	return &client{world: w, name: name, user: user, rand: r}
}

// reply is a reply with the moment of its arrival.
type reply struct {
	resp.Reply
	moment
}

func (c *client) hangUp() {
	if c.conn != nil {
		_ = c.conn.Close() // always nil
		c.conn = nil
	}
}

// connect reports whether the client has a connection.
func (c *client) connect() bool {
	if c.conn != nil {
		return true
	}
	c.server, c.dialled = cmp.Or(c.address, pick(c.rand, c.cluster.Replicas...).RedisAddress()), c.now()
	c.address, c.endedInput = "", 0
	var conn *simcluster.RedisConn
	var err error
	c.wait(func() { conn, err = c.cluster.DialRedis(c.server) })
	if err != nil {
		c.lost(err)
		return false
	}
	c.conn, c.table = conn, 0
	ready := (!c.cluster.Logins || c.send("auth", c.user, password)) && (c.onPush == nil || c.send("hello", "3")) &&
		(c.onConnect == nil || c.onConnect())
	if !ready {
		c.hangUp()
	}
	return ready
}

// send reports whether a command succeeds on the current connection.
func (c *client) send(words ...string) bool {
	_, result := c.ask(words)
	return result == succeeded
}

func (c *client) ask(words []string) (resp.Reply, outcome) {
	began := c.now()
	replies := c.exchange([][]string{words}, 0, false)
	if len(replies) == 0 {
		return resp.Reply{}, unknown
	}
	return replies[0].Reply, c.judge(replies[0].Reply, words, c.table, began)
}

// use connects and selects a table.
func (c *client) use(table int) bool {
	if c.connect() && c.table != table && c.send("select", strconv.Itoa(table)) {
		c.table = table
	}
	return c.conn != nil && c.table == table
}

// do executes a command in a table, and follows redirections.
func (c *client) do(table int, words ...string) (r resp.Reply, result outcome) {
	for range 3 {
		if !c.use(table) {
			return r, refused
		}
		r, result = c.ask(words)
		if !c.follow() {
			break
		}
	}
	return r, result
}

// follow leaves a server that has redirected the client, and reports whether it has.
func (c *client) follow() bool {
	if c.address != "" {
		c.hangUp()
	}
	return c.address != ""
}

// insist repeats a read after the storm until it succeeds.
func (c *client) insist(table int, words ...string) resp.Reply {
	for end := c.now() + hangTime; c.Failure == nil; c.sleep(100 * time.Millisecond) {
		if r, result := c.do(table, words...); result == succeeded {
			return r
		}
		if c.now() > end {
			c.fail("progress", "%v keeps failing: %s", words, c.lastError)
		}
	}
	return resp.Reply{}
}

// exchange sends a pipeline, and returns the replies that arrive. If any is missing, the connection
// is gone. blocks is the time for which the commands may block.
func (c *client) exchange(commands [][]string, blocks time.Duration, halfClose bool) (replies []reply) {
	conn, began, patience := c.conn, c.now(), hangTime
	if conn == nil {
		return nil
	}
	if c.timeout > 0 && c.phase == storming {
		patience = c.timeout + blocks
	}
	if halfClose {
		c.endedInput = began
	}
	c.Counts["operations"] += len(commands)
	var err error
	c.wait(func() {
		err = errors.Join(conn.SetDeadline(time.Now().Add(patience)), conn.Send(commands...))
		if halfClose {
			_ = conn.CloseWrite() // always nil
		}
	})
	for err == nil && len(replies) < len(commands) {
		var r resp.Reply
		c.wait(func() { r, err = conn.Receive() })
		if r.Kind == '>' && c.onPush != nil {
			c.onPush(r)
		}
		// In RESP3 the confirmation of a subscription is a push.
		if err == nil && (r.Kind != '>' || string(r.At(0).Text) == commands[len(replies)][0]) {
			replies = append(replies, reply{r, c.moment()})
		}
	}
	switch {
	case err == nil && !halfClose:
		return replies
	case err == nil:
	case !errors.Is(err, os.ErrDeadlineExceeded):
		c.lost(fmt.Errorf("%w after %d replies to %.20q of %v, half-closed %v", err, len(replies), commands, began, halfClose))
	case patience == hangTime:
		c.fail("progress", "%s: no reply since %v to %.200q", c.name, began, commands[len(replies)])
	default:
		c.Counts["timeouts"]++
	}
	c.hangUp()
	return replies
}

// mayFail reports whether a disturbance or the small limits explain the failure of a request.
func (w *world) mayFail(began time.Duration, causes effect) bool {
	if w.smallLog && causes&fullDisk != 0 {
		return true // a full log refuses writes until a flush; see log.max_total_size
	}
	// A port that has been idle learns of a new table only by a refusal.
	return w.small && causes&shedding != 0 || w.disturbances.during(0, w.now(), causes&reshaping) ||
		!w.inCalm(began) && w.disturbances.during(0, w.now(), causes)
}

// mayFail also allows that a server gives up after a second for a client that has half-closed.
func (c *client) mayFail(began time.Duration, causes effect) bool {
	return c.world.mayFail(began, causes) || c.endedInput != 0 && c.now() >= c.endedInput+time.Second && causes&outage != 0
}

// complain fails the run because of an error without a cause.
func (w *world) complain(began time.Duration, format string, args ...any) {
	checker := "error"
	if w.inCalm(began) {
		checker = "progress"
	}
	w.fail(checker, format, args...)
}

func (c *client) lost(err error) {
	c.lastError = err.Error()
	c.Counts["lost connections"]++
	if !c.mayFail(c.dialled, outage|shedding) {
		c.complain(c.dialled, "%s loses its connection to %s at %v without a cause: %v", c.name, c.server, c.now(), err)
	}
}

// documentedErrors are those of the manual, by their first words, with their meaning and causes.
var documentedErrors = []struct {
	prefix string
	means  outcome
	causes effect
}{
	{"ERR ERR_TIMEOUT the outcome is unknown", unknown, outage | shedding},
	{"ERR ERR_TIMEOUT", refused, outage | shedding},
	{"LOADING ", refused, outage | shedding},
	{"CLUSTERDOWN ", refused, outage | shedding},
	{"MASTERDOWN ", refused, outage},
	{"TRYAGAIN ", refused, outage | shedding | reshaping},
	{"ERR ERR_BUSY the server is overloaded or the table is throttled: the command was not executed", refused, outage | shedding},
	{"ERR ERR_BUSY", unknown, outage | shedding},
	{"ERR the command was executed for some of its keys only", unknown, outage | shedding | reshaping},
	{"ERR a transaction on ", refused, outage},
	{"OOM ", refused, shedding},
	{"ERR ERR_INVALID_DATA the command is larger", refused, shedding},
	{"ERR ERR_DISK_INSUFFICIENT", refused, fullDisk},
	{"NOPERM ", refused, missingTable}, // the grants name the table
	{"ERR ERR_APP_NOT_EXIST there is no table", refused, missingTable},
}

// judge returns the outcome of a command by its reply, and checks that an error has a cause.
func (c *client) judge(r resp.Reply, words []string, table int, began time.Duration) outcome {
	if !r.IsError() {
		return succeeded
	}
	text, t, now := string(r.Text), c.tables[table], c.now()
	code, _, _ := strings.Cut(text, " ")
	c.lastError = text
	c.Counts["errors"]++
	switch {
	case code == "MOVED" && t.mayHave(began, now, proto.LayoutSlots):
		c.address = strings.Fields(text)[2]
		return refused
	case (code == "CROSSSLOT" || code == "EXECABORT") && !t.joinsTags(c.oldestRoutes(began), now),
		code == "NOPERM" && c.user == reader && table == changingTable:
		return refused
	}
	for _, e := range documentedErrors {
		if strings.HasPrefix(text, e.prefix) && c.mayFail(began, e.causes) {
			return e.means
		}
	}
	c.complain(began, "%s: %.200q in %s at %v gets at %v: %s", c.name, words, t.name, began, now, text)
	return unknown
}
