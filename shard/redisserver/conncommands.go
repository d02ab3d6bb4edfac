package redisserver

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/resp"
)

// connCommand is a command about the connection or the server.
type connCommand struct {
	name  string
	arity int // as in redis.Command
	group string
	note  string
	// keys and write describe the command to COMMAND, by which cluster clients route it.
	keys  redis.Keys
	write bool
	// open allows it before authentication. control executes it at once, even inside MULTI.
	open, control bool
	// waits marks a blocking command. In a transaction it is tried once.
	waits bool
	// fresh means that it needs recent routing information for a slot-layout table.
	fresh bool
	// showsMode means that its reply depends on the table's layout, although it needs no table.
	showsMode bool
	// barrier: it waits until all earlier commands have been answered, because it reads the whole
	// table, or changes the user or protocol with which they are sent and answered.
	barrier bool
	// tell answers a command that needs only its arguments, which may be part of a transaction. run
	// handles all others and, like Conn.command, returns false if the command has to wait. With
	// both, tell is used only in transactions.
	tell func(c *Conn, words [][]byte, w *resp.Writer)
	run  func(c *Conn, words [][]byte) bool
}

var (
	connCommands []*connCommand // in the order of registration
	connByName   = map[string]*connCommand{}
)

// register adds commands, from the init function of the file that implements them. One that has
// the name of a data command takes its place outside transactions.
func register(commands ...connCommand) {
	for i := range commands {
		o := &commands[i]
		if connByName[o.name] != nil {
			panic("redisserver: command registered twice: " + o.name)
		}
		connCommands, connByName[o.name] = append(connCommands, o), o
	}
}

func (o *connCommand) fits(words int) bool {
	return words == o.arity || o.arity < 0 && words >= -o.arity
}

func (o *connCommand) execute(c *Conn, words [][]byte) bool {
	if o.barrier && c.next < len(c.pending) {
		return false
	}
	if o.showsMode && !c.knowsLayout() && c.await(routingTimeout) {
		return false
	}
	if o.fresh && c.layout.BySlot && !c.recent(c.table.View()) {
		return false
	}
	if o.run != nil {
		return o.run(c, words)
	}
	c.say(func(w *resp.Writer) { o.tell(c, words, w) })
	return true
}

func init() {
	register([]connCommand{
		{name: "ping", arity: -1, group: "connection", tell: ping, note: "fails while the server is not ready"},
		{name: "echo", arity: 2, group: "connection", tell: echo},
		{name: "quit", arity: -1, group: "connection", open: true, control: true, run: quit},
		{name: "reset", arity: 1, group: "connection", open: true, control: true, barrier: true, run: reset, note: "keeps the login"},
		{name: "hello", arity: -1, showsMode: true, group: "connection", open: true, barrier: true, run: hello},
		{name: "auth", arity: -2, group: "connection", open: true, barrier: true, run: auth, note: "a user of the cluster; without a name that of the password is `default`"},
		{name: "select", arity: 2, group: "connection", run: selectTable, note: "a number of `redis.tables`, or the name of any table"},
		{name: "client", arity: -2, group: "connection", tell: client, note: "ID, INFO, LIST, GETNAME, SETNAME, SETINFO, NO-EVICT, NO-TOUCH"},

		{name: "multi", arity: 1, group: "transactions", control: true, run: multi},
		{name: "exec", arity: 1, group: "transactions", control: true, run: exec, note: "for keys of one hash tag, or any keys with `redis.layout=single`"},
		{name: "discard", arity: 1, group: "transactions", control: true, run: discard},
		{name: "watch", arity: -2, group: "transactions", control: true, run: watchKeys, keys: allKeys},
		{name: "unwatch", arity: 1, group: "transactions", run: unwatch},

		{name: "blpop", arity: -3, group: "lists", run: blpop, keys: keysBeforeTimeout, write: true, waits: true},
		{name: "brpop", arity: -3, group: "lists", run: brpop, keys: keysBeforeTimeout, write: true, waits: true},
		{name: "blmove", arity: 6, group: "lists", run: blmove, keys: twoKeys, write: true, waits: true},
		{name: "brpoplpush", arity: 4, group: "lists", run: brpoplpush, keys: twoKeys, write: true, waits: true},
		{name: "blmpop", arity: -5, group: "lists", run: blmpop, keys: keysAfterTimeout, write: true, waits: true},
		{name: "bzpopmin", arity: -3, group: "sorted sets", run: bzpopmin, keys: keysBeforeTimeout, write: true, waits: true},
		{name: "bzpopmax", arity: -3, group: "sorted sets", run: bzpopmax, keys: keysBeforeTimeout, write: true, waits: true},
		{name: "bzmpop", arity: -5, group: "sorted sets", run: bzmpop, keys: keysAfterTimeout, write: true, waits: true},

		{name: "scan", arity: -2, group: "keys", fresh: true, barrier: true, run: scan},
		{name: "keys", arity: 2, group: "keys", fresh: true, barrier: true, run: keys, note: "goes through the whole table"},
		{name: "randomkey", arity: 1, group: "keys", barrier: true, run: randomkey},
		{name: "dbsize", arity: 1, group: "keys", fresh: true, barrier: true, run: dbsize, note: "goes through the whole table"},

		{name: "flushdb", arity: -1, group: "keys", run: flushdb, note: "if `redis.flush` allows it"},
		{name: "flushall", arity: -1, group: "keys", run: flushall, note: "the tables of `redis.tables`, if `redis.flush` allows it"},

		{name: "info", arity: -1, showsMode: true, group: "server", run: info, tell: infoInTransaction, note: "key counts lag in large tables; `expires` is not counted"},
		{name: "role", arity: 1, group: "server", tell: role},
		{name: "wait", arity: 3, group: "server", barrier: true, tell: wait, note: "answers at once, because acknowledged writes are on all replicas"},
		{name: "time", arity: 1, group: "server", tell: clock},
		{name: "command", arity: -1, group: "server", tell: command, note: "COUNT, INFO, DOCS, LIST, GETKEYS"},
		{name: "config", arity: -2, showsMode: true, group: "server", tell: config, run: configure, note: "GET, for what tools ask for; SET of `notify-keyspace-events`"},
		{name: "cluster", arity: -2, group: "cluster", tell: cluster, fresh: true, note: "INFO, SLOTS, SHARDS, NODES, MYID, KEYSLOT"},
		{name: "readonly", arity: 1, group: "cluster", tell: fine},
		{name: "readwrite", arity: 1, group: "cluster", tell: fine},
		{name: "asking", arity: 1, group: "cluster", tell: fine},
	}...)
}

// Key positions that several commands share.
var (
	allKeys           = redis.Keys{First: 1, Last: -1, Step: 1}
	twoKeys           = redis.Keys{First: 1, Last: 2, Step: 1}
	keysBeforeTimeout = redis.Keys{First: 1, Last: -2, Step: 1}
	keysAfterTimeout  = redis.Keys{First: 2, Counted: true}
)

// findConnCommand returns the command with a name, ignoring case, or nil.
func findConnCommand(name []byte) *connCommand {
	var room [24]byte
	if len(name) > len(room) {
		return nil
	}
	lower := room[:len(name)]
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		lower[i] = c
	}
	return connByName[string(lower)]
}

func fine(_ *Conn, _ [][]byte, w *resp.Writer) { w.Status("OK") }

func ping(c *Conn, words [][]byte, w *resp.Writer) {
	if why := c.server.notReady(); why != "" {
		w.Error(why)
		return
	}
	switch len(words) {
	case 1:
		w.Status("PONG")
	case 2:
		w.Bulk(words[1])
	default:
		w.Error("ERR wrong number of arguments for 'ping' command")
	}
}

func echo(_ *Conn, words [][]byte, w *resp.Writer) { w.Bulk(words[1]) }

var errQuit = errors.New("the client sent QUIT")

func quit(c *Conn, _ [][]byte) bool {
	c.ok()
	c.end(errQuit)
	return true
}

func reset(c *Conn, _ [][]byte) bool {
	c.subscribed.clear()
	c.transaction, c.watched, c.v3, c.name = nil, nil, false, ""
	c.use(0)
	c.say(func(w *resp.Writer) { w.Status("RESET") })
	return true
}

// Version is the Redis version that is reported to clients.
const Version = "7.4.0"

func hello(c *Conn, words [][]byte) bool {
	v3, name, user, password, login := c.v3, c.name, "", "", false
	if len(words) > 1 {
		switch string(words[1]) {
		case "2":
			v3 = false
		case "3":
			v3 = true
		default:
			c.fail("NOPROTO unsupported protocol version")
			return true
		}
	}
	for i := 2; i < len(words); i++ {
		option := strings.ToUpper(string(words[i]))
		switch {
		case option == "AUTH" && i+2 < len(words):
			user, password, login = string(words[i+1]), string(words[i+2]), true
			i += 2
		case option == "SETNAME" && i+1 < len(words):
			name = string(words[i+1])
			i++
		default:
			c.fail("ERR Syntax error in HELLO option '" + string(words[i]) + "'")
			return true
		}
	}
	greet := func() []byte {
		c.v3, c.name = v3, name
		w := resp.Writer{V3: v3}
		if !login && c.host.NeedsLogin() {
			w.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option " +
				"can be used to authenticate the client and select the RESP protocol version at the same time")
			return w.B
		}
		w.Map(7)
		for _, f := range [][2]string{{"server", "redis"}, {"version", Version}} {
			w.Text(f[0])
			w.Text(f[1])
		}
		w.Text("proto")
		w.Int(map[bool]int64{false: 2, true: 3}[v3])
		w.Text("id")
		w.Int(c.id)
		w.Text("mode")
		w.Text(c.mode())
		w.Text("role")
		w.Text("master")
		w.Text("modules")
		w.Array(0)
		return w.B
	}
	if login {
		c.login(user, password, greet)
		return true
	}
	text := greet()
	c.say(func(w *resp.Writer) { w.B = append(w.B, text...) })
	return true
}

func auth(c *Conn, words [][]byte) bool {
	if len(words) > 3 {
		c.fail("ERR syntax error")
		return true
	}
	user := "default"
	if len(words) == 3 {
		user = string(words[1])
	}
	c.login(user, string(words[len(words)-1]), func() []byte { return []byte("+OK\r\n") })
	return true
}

// login verifies a password and replies with the result of welcome. The connection processes no
// other command meanwhile.
func (c *Conn) login(user, password string, welcome func() []byte) {
	number := c.queueReply(answer{left: 1})
	c.alone++
	c.host.Login(user, password, func(refused error) {
		if c.closed {
			return
		}
		w := resp.Writer{}
		if refused != nil {
			w.Error(refused.Error())
		} else {
			w.B = welcome()
		}
		c.alone--
		c.publish()
		c.answered(number, 0, w.B)
	})
}

func selectTable(c *Conn, words [][]byte) bool {
	db, err := strconv.Atoi(string(words[1]))
	switch {
	case err != nil && len(words[1]) > 0 && len(words[1]) <= maxName:
		c.useTable(0, string(words[1]))
	case err != nil || db < 0 || db >= len(c.server.Tables):
		c.fail("ERR DB index is out of range")
		return true
	default:
		c.use(db)
	}
	c.ok()
	return true
}

// maxName bounds the names of tables and clients.
const maxName = 1 << 10

func client(c *Conn, words [][]byte, w *resp.Writer) {
	sub := strings.ToUpper(string(words[1]))
	switch {
	case sub == "ID":
		w.Int(c.id)
	case sub == "GETNAME" && c.name == "":
		w.Null()
	case sub == "GETNAME":
		w.Text(c.name)
	case sub == "SETNAME" && len(words) == 3:
		if !printable(words[2]) {
			w.Error("ERR Client names cannot contain spaces, newlines or special characters.")
			return
		}
		c.name = string(words[2])
		w.Status("OK")
	case sub == "SETINFO" && len(words) == 4:
		c.setInfo(strings.ToLower(string(words[2])), words[3], w)
	case sub == "NO-EVICT", sub == "NO-TOUCH":
		w.Status("OK")
	case sub == "INFO":
		c.publish()
		var text strings.Builder
		c.shown.state.describe(&text, time.Since(processStart))
		w.Verbatim(text.String())
	case sub == "LIST":
		if match, problem := clientFilter(words[2:]); problem != "" {
			w.Error(problem)
		} else {
			c.listClients(w, match)
		}
	default:
		w.Error("ERR unknown subcommand '" + string(words[1]) + "'")
	}
}

// printable reports whether a word is allowed in the output of CLIENT INFO.
func printable(word []byte) bool {
	return len(word) <= maxName && !strings.ContainsFunc(string(word), func(r rune) bool { return r <= ' ' || r > '~' })
}

func (c *Conn) setInfo(what string, value []byte, w *resp.Writer) {
	field := map[string]*string{"lib-name": &c.lib.name, "lib-ver": &c.lib.version}[what]
	switch {
	case field == nil:
		w.Error("ERR Unrecognized option '" + what + "'")
	case !printable(value):
		w.Error("ERR " + what + " cannot contain spaces, newlines or special characters.")
	default:
		*field = string(value)
		w.Status("OK")
	}
}

func role(_ *Conn, _ [][]byte, w *resp.Writer) {
	w.Array(3)
	w.Text("master")
	w.Int(0)
	w.Array(0)
}

// wait answers with the number of secondaries that every partition of the table has.
func wait(c *Conn, words [][]byte, w *resp.Writer) {
	for _, word := range words[1:] {
		if _, ok := resp.ParseInt(word); !ok {
			w.Error("ERR value is not an integer or out of range")
			return
		}
	}
	least := 0
	if m := c.table.View().Map; m != nil {
		for i, e := range m.Entries {
			if i == 0 || e.Ballot >= 0 && len(e.Secondaries) < least {
				least = len(e.Secondaries)
			}
		}
	}
	w.Int(int64(least))
}

func clock(c *Conn, _ [][]byte, w *resp.Writer) {
	now := c.host.Time()
	w.Array(2)
	w.Text(strconv.FormatInt(now.Unix(), 10))
	w.Text(strconv.Itoa(now.Nanosecond() / 1000))
}

// config answers the CONFIG GET queries that tools make at startup.
func config(c *Conn, words [][]byte, w *resp.Writer) { c.writeConfig(words, w) }

// writeConfig is config with further parameters and their values.
func (c *Conn) writeConfig(words [][]byte, w *resp.Writer, more ...[2]string) {
	if !strings.EqualFold(string(words[1]), "get") || len(words) < 3 {
		w.Error("ERR only notify-keyspace-events can be set: this server is configured by a file")
		return
	}
	clusterEnabled := "yes"
	if c.standalone() {
		clusterEnabled = "no"
	}
	var found [][2]string
	for _, s := range append([][2]string{
		{"appendonly", "yes"}, {"bind", ""}, {"cluster-enabled", clusterEnabled}, {"databases", strconv.Itoa(len(c.server.Tables))}, {"maxmemory", "0"},
		{"maxmemory-policy", "noeviction"}, {"proto-max-bulk-len", strconv.Itoa(c.server.MaxBytes)}, {"save", ""}, {"timeout", "0"},
	}, more...) {
		for _, pattern := range words[2:] {
			if redis.Match([]byte(strings.ToLower(string(pattern))), []byte(s[0])) {
				found = append(found, s)
				break
			}
		}
	}
	w.Map(len(found))
	for _, s := range found {
		w.Text(s[0])
		w.Text(s[1])
	}
}
