package redisserver

import (
	"bytes"
	"errors"
	"strconv"
	"strings"

	"pegasus/engine/redis"
	"pegasus/netcore/resp"
)

// The commands about the connection and the server.

func respondOK(_ *Conn, _ [][]byte, w *resp.Writer) { w.Status("OK") }

func ping(c *Conn, words [][]byte, w *resp.Writer) {
	if c.subscriber.restrictsCommands() && len(words) <= 2 {
		w.Array(2)
		w.Text("pong")
		w.Bulk(bytes.Join(words[1:], nil))
		return
	}
	if why := c.notReadyError(); why != "" {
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

func quit(c *Conn, _ *command) verdict {
	c.replyEncoded(okReply)
	c.closeAfterReplies(errQuit)
	return proceed
}

func reset(c *Conn, _ *command) verdict {
	c.subscriber.clear()
	c.tracking.stop()
	c.endTransaction()
	c.v3, c.name, c.monitor, c.replyMode, c.isReadOnly = false, "", nil, repliesOn, false
	c.db.switchTo(0, c.server.Databases()[0])
	c.replyWith(func(w *resp.Writer) { w.Status("RESET") })
	return proceed
}

// Version is the Redis version that is reported to clients.
const Version = "7.4.0"

func hello(c *Conn, cmd *command) verdict {
	if c.server.refusesHandshake() {
		c.closeAfterReplies(errIsolatedSentinel)
		return proceed
	}
	words := cmd.words
	v3, name, user, password, login := c.v3, c.name, "", "", false
	if len(words) > 1 {
		switch string(words[1]) {
		case "2":
			v3 = false
		case "3":
			v3 = true
		default:
			if _, err := strconv.ParseInt(string(words[1]), 10, 64); err != nil {
				return "ERR Protocol version is not an integer or out of range"
			}
			return "NOPROTO unsupported protocol version"
		}
	}
	for i := 2; i < len(words); i++ {
		option := strings.ToUpper(string(words[i]))
		switch {
		case option == "AUTH" && i+2 < len(words):
			user, password, login = string(words[i+1]), string(words[i+2]), true
			i += 2
		case option == "SETNAME" && i+1 < len(words):
			problem := checkLabel(clientNameLabel, words[i+1])
			if problem != "" {
				return verdict(problem)
			}
			name = string(words[i+1])
			i++
		default:
			return verdict("ERR Syntax error in HELLO option '" + string(words[i]) + "'")
		}
	}
	if !login && c.host.NeedsLogin() {
		return "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option " +
			"can be used to authenticate the client and select the RESP protocol version at the same time"
	}
	greet := func() []byte {
		c.v3, c.name, c.isApplication = v3, name, true
		w := resp.Writer{V3: v3}
		fields := 7
		if c.onSentinelPort { // it has no role
			fields--
		}
		w.Map(fields)
		for _, f := range [][2]string{{"server", "redis"}, {"version", Version}} {
			w.Text(f[0])
			w.Text(f[1])
		}
		w.Text("proto")
		w.Int(map[bool]int64{false: 2, true: 3}[v3])
		w.Text("id")
		w.Int(c.id)
		w.Text("mode")
		w.Text(c.serverMode())
		if !c.onSentinelPort {
			w.Text("role")
			w.Text("master")
		}
		w.Text("modules")
		w.Array(0)
		return w.B
	}
	if login {
		c.login(user, password, greet)
		return proceed
	}
	c.replyEncoded(greet())
	return proceed
}

func auth(c *Conn, cmd *command) verdict {
	words := cmd.words
	if len(words) > 3 {
		return "ERR syntax error"
	}
	user := defaultUser
	if len(words) == 3 {
		user = string(words[1])
	}
	c.login(user, string(words[len(words)-1]), func() []byte { return okReply })
	return proceed
}

// login verifies a password and replies with the result of welcome. The connection processes no
// other command meanwhile.
func (c *Conn) login(user, password string, onSuccess func() []byte) {
	reply := c.replyLater()
	c.host.Login(user, password, func(refused error) {
		if refused == nil {
			reply(onSuccess())
			return
		}
		var w resp.Writer
		w.Error(refused.Error())
		reply(w.B)
	})
}

// queueSelect queues SELECT. After a SELECT of another table, the transaction accepts only commands
// that need no table.
func queueSelect(c *Conn, cmd *command) verdict {
	if _, table, ok := c.server.resolveDatabase(cmd.words[1]); ok {
		c.transaction.selectsOtherTable = table != c.db.table.Name
	}
	return queueLocal(c, cmd)
}

const selectInTransaction = "ERR a transaction runs in one table; send SELECT before MULTI"

const copyToOtherDatabase = "ERR a key cannot be copied to another database"

// copyStaysInDatabase refuses a COPY to another database. Some clients always name the database.
func copyStaysInDatabase(c *Conn, cmd *command) verdict {
	for i := 3; i+1 < len(cmd.words); i++ {
		db, err := strconv.Atoi(string(cmd.words[i+1]))
		if err == nil && strings.EqualFold(string(cmd.words[i]), "DB") && db != c.db.number {
			return copyToOtherDatabase
		}
	}
	return proceed
}

// maxNameBytes bounds each text that an idle connection keeps: the names of its table, its client
// and its library, and the library's version.
const maxNameBytes = 1 << 10

func respondClient(c *Conn, words [][]byte, w *resp.Writer) {
	sub := strings.ToUpper(string(words[1]))
	switch {
	case sub == "ID":
		w.Int(c.id)
	case sub == "GETNAME" && c.name == "":
		w.Null()
	case sub == "GETNAME":
		w.Text(c.name)
	case sub == "SETNAME" && len(words) == 3:
		problem := checkLabel(clientNameLabel, words[2])
		if problem != "" {
			w.Error(problem)
			return
		}
		c.name = string(words[2])
		w.Status("OK")
	case sub == "SETINFO" && len(words) == 4:
		c.setInfo(strings.ToLower(string(words[2])), words[3], w)
	case isTrackingSubcommand(words):
		trackingInTransaction(c, words, w)
	case sub == "NO-EVICT", sub == "NO-TOUCH":
		if len(words) != 3 || !strings.EqualFold(string(words[2]), "on") && !strings.EqualFold(string(words[2]), "off") {
			w.Error("ERR syntax error")
			return
		}
		w.Status("OK")
	case sub == "INFO":
		c.publishState()
		w.Verbatim(inspectedConn{c}.Describe())
	default:
		w.Error("ERR unknown subcommand '" + string(words[1]) + "'")
	}
}

// clientNameLabel is the term for a connection's name in the errors of Redis.
const clientNameLabel = "Client names"

// checkLabel returns the error for a text that a connection must not show in CLIENT LIST, or "".
func checkLabel(what string, text []byte) (problem string) {
	switch {
	case len(text) > maxNameBytes:
		return "ERR " + what + " cannot be longer than " + strconv.Itoa(maxNameBytes) + " bytes."
	case bytes.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }):
		return "ERR " + what + " cannot contain spaces, newlines or special characters."
	}
	return ""
}

func (c *Conn) setInfo(what string, value []byte, w *resp.Writer) {
	c.isApplication = true
	field := map[string]*string{"lib-name": &c.lib.name, "lib-ver": &c.lib.version}[what]
	switch problem := checkLabel(what, value); {
	case field == nil:
		w.Error("ERR Unrecognized option '" + what + "'")
	case problem != "":
		w.Error(problem)
	default:
		*field = string(value)
		w.Status("OK")
	}
}

func init() {
	registerHandlers(map[string]handler{
		"acl":    {check: subcommands{"whoami": {}, "help": {}}.check, respond: acl},
		"module": {check: subcommands{"list": {}, "help": {}}.check, respond: module},
	})
}

func acl(c *Conn, words [][]byte, w *resp.Writer) {
	if isSubcommand(words, "whoami") {
		w.Text(c.userName())
		return
	}
	writeHelp(w, "Users and permissions are managed with pegasus-shell. Subcommands:", "WHOAMI", "    The user of this connection.")
}

func module(_ *Conn, words [][]byte, w *resp.Writer) {
	if isSubcommand(words, "list") {
		w.Array(0)
		return
	}
	writeHelp(w, "This server loads no modules. Subcommands:", "LIST", "    An empty list.")
}

func role(_ *Conn, _ [][]byte, w *resp.Writer) {
	w.Array(3)
	w.Text("master")
	w.Int(0)
	w.Array(0)
}

// respondWait answers with the number of secondaries that every partition of the table has.
func respondWait(c *Conn, words [][]byte, w *resp.Writer) {
	for _, word := range words[1:] {
		if _, ok := resp.ParseInt(word); !ok {
			w.Error("ERR value is not an integer or out of range")
			return
		}
	}
	least := 0
	if m := c.db.table.View().Map; m != nil {
		for i, e := range m.Entries {
			if i == 0 || e.Ballot >= 0 && len(e.Secondaries) < least {
				least = len(e.Secondaries)
			}
		}
	}
	w.Int(int64(least))
}

func respondTime(c *Conn, _ [][]byte, w *resp.Writer) {
	now := c.host.Time()
	w.Array(2)
	w.Text(strconv.FormatInt(now.Unix(), 10))
	w.Text(strconv.Itoa(now.Nanosecond() / 1000))
}

// respondConfig answers the CONFIG GET queries that tools make at startup.
func respondConfig(c *Conn, words [][]byte, w *resp.Writer) { c.writeConfig(words, w) }

// writeConfig writes the reply to CONFIG GET. more adds parameters and their values.
func (c *Conn) writeConfig(words [][]byte, w *resp.Writer, more ...[2]string) {
	switch sub := strings.ToLower(string(words[1])); {
	case sub != "get" && sub != "set":
		w.Error("ERR unknown subcommand '" + string(words[1]) + "': this server is configured by a file")
		return
	case sub == "set" || len(words) < 3:
		w.Error("ERR only notify-keyspace-events can be set: this server is configured by a file")
		return
	}
	clusterEnabled := "yes"
	if c.db.isStandalone() {
		clusterEnabled = "no"
	}
	syncs := map[bool]string{true: "always", false: "no"}[c.stats.Server.Syncs]
	var found [][2]string
	for _, s := range append([][2]string{
		{"appendfsync", syncs}, {"appendonly", "yes"}, {"bind", ""}, {"cluster-enabled", clusterEnabled}, {"databases", strconv.Itoa(len(c.server.listing().Tables))}, {"maxmemory", "0"},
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
