package redis

import "strconv"

// The commands that the Redis port answers; their handlers are in package redisserver. Those with
// run can also be called from a script.

func init() { register(portCommands) }

// The reasons for Command.NoMulti.
const (
	oneTable     = "a transaction runs in one table"
	oneRequest   = "a transaction is one request, with one user and one protocol version"
	subscription = "the reply to `EXEC` has no place for a confirmation per channel, or for messages"
	endless      = "its replies never end"
)

const subscribing = WhileSubscribed | Barrier

var portCommands = []Command{
	{Name: "ping", Arity: -1, Route: ToConnection, Flags: WhileSubscribed, Group: "connection", run: scriptPing, Note: "fails while the server is not ready"},
	{Name: "echo", Arity: 2, Route: ToConnection, Group: "connection", run: scriptPing},
	{Name: "quit", Arity: -1, Route: ToConnection, Flags: BeforeLogin | WhileSubscribed | Immediate, Group: "connection"},
	{Name: "reset", Arity: 1, Route: ToConnection, Flags: BeforeLogin | WhileSubscribed | Immediate | Barrier, Group: "connection", Note: "keeps the login"},
	{Name: "hello", Arity: -1, Route: ToConnection, Flags: BeforeLogin | Barrier | ShowsMode, NoMulti: oneRequest, Group: "connection"},
	{Name: "auth", Arity: -2, Route: ToConnection, Flags: BeforeLogin | Barrier, NoMulti: oneRequest, Group: "connection", Note: "a user of the cluster; without a name that of the password is `default`"},
	{Name: "select", Arity: 2, Route: ToConnection, Group: "connection", Note: "a database number, or the name of any table; in a transaction, another table only after all commands that need one"},
	{Name: "client", Arity: -2, Route: ToConnection, Group: "connection", Note: "ID, INFO, LIST, KILL, UNBLOCK, REPLY, GETNAME, SETNAME, SETINFO, NO-EVICT, NO-TOUCH, TRACKING, CACHING, TRACKINGINFO, GETREDIR"},

	{Name: "multi", Arity: 1, Route: ToPort, Flags: Immediate, Group: "transactions"},
	{Name: "exec", Arity: 1, Route: ToPort, Flags: Immediate, Group: "transactions", Note: withinTag},
	{Name: "discard", Arity: 1, Route: ToPort, Flags: Immediate, Group: "transactions"},
	{Name: "watch", Arity: -2, Cost: PerElement, Except: readsString, Route: ToPort, Keys: allKeys, Flags: Immediate, Group: "transactions"},
	{Name: "unwatch", Arity: 1, Route: ToPort, Group: "transactions"},

	{Name: "script", Arity: -2, Route: ToPort, Group: ScriptGroup, Note: "LOAD, EXISTS, FLUSH, KILL; for the selected database"},

	{Name: "subscribe", Arity: -2, Route: ToPort, Flags: subscribing, NoMulti: subscription, Group: "pub/sub"},
	{Name: "unsubscribe", Arity: -1, Route: ToPort, Flags: subscribing, NoMulti: subscription, Group: "pub/sub"},
	{Name: "psubscribe", Arity: -2, Route: ToPort, Flags: subscribing, NoMulti: subscription, Group: "pub/sub"},
	{Name: "punsubscribe", Arity: -1, Route: ToPort, Flags: subscribing, NoMulti: subscription, Group: "pub/sub"},
	{Name: "ssubscribe", Arity: -2, Route: ToPort, Keys: allKeys, Flags: subscribing, NoMulti: subscription, Group: "pub/sub"},
	{Name: "sunsubscribe", Arity: -1, Route: ToPort, Keys: allKeys, Flags: subscribing, NoMulti: subscription, Group: "pub/sub"},
	{Name: "pubsub", Arity: -2, Route: ToPort, Flags: Barrier, Group: "pub/sub", run: askPort, Note: "CHANNELS, NUMSUB, NUMPAT, SHARDCHANNELS, SHARDNUMSUB, for the whole cluster"},

	{Name: "info", Arity: -1, Route: ToConnection, Flags: ShowsMode, Group: "server", run: askPort, Note: "the key counts of large tables are estimates; `expires` is not counted"},
	{Name: "role", Arity: 1, Route: ToConnection, Group: "server"},
	{Name: "sentinel", Arity: -2, Route: ToConnection, Group: "server", Note: "GET-MASTER-ADDR-BY-NAME, MASTERS, MASTER, REPLICAS, SLAVES, SENTINELS, CKQUORUM, MYID, HELP"},
	{Name: "wait", Arity: 3, Route: ToConnection, Flags: Barrier, Group: "server", Note: "answers at once, because acknowledged writes are on all replicas"},
	{Name: "waitaof", Arity: 4, Route: ToPort, Flags: Barrier, Group: "server", Note: "answers at once, with the replicas whose servers have `log.sync = \"group\"`"},
	{Name: "latency", Arity: -2, Route: ToConnection, Group: "server", Note: "LATEST, HISTORY, RESET, HELP, for the stalls of event loops; HISTOGRAM is empty"},
	{Name: "slowlog", Arity: -2, Route: ToConnection, Group: "server", Note: "GET, LEN, RESET, HELP; for the tables that the user may read"},
	{Name: "monitor", Arity: 1, Route: ToConnection, NoMulti: endless, Group: "server", Note: "for the tables that the user may read; without the commands of scripts"},
	{Name: "acl", Arity: -2, Route: ToConnection, Group: "server", Note: "WHOAMI, HELP"},
	{Name: "module", Arity: -2, Route: ToConnection, Group: "server", Note: "LIST, which is empty, and HELP"},
	{Name: "time", Arity: 1, Route: ToConnection, Group: "server", run: scriptClock},
	{Name: "command", Arity: -1, Route: ToConnection, Group: "server", Note: "COUNT, INFO, DOCS, LIST, GETKEYS"},
	{Name: "config", Arity: -2, Route: ToConnection, Flags: ShowsMode, Group: "server", Note: "GET of the settings that tools query; SET of `notify-keyspace-events`; RESETSTAT"},

	{Name: "cluster", Arity: -2, Route: ToPort, Flags: FreshRoutes, Group: "cluster", Note: "INFO, SLOTS, SHARDS, NODES, MYID, KEYSLOT"},
	{Name: "readonly", Arity: 1, Route: ToPort, Group: "cluster"},
	{Name: "readwrite", Arity: 1, Route: ToPort, Group: "cluster"},
	{Name: "asking", Arity: 1, Route: ToPort, Group: "cluster"},
}

func scriptPing(c *call) {
	switch len(c.words) {
	case 1:
		c.Out.Status("PONG")
	case 2:
		c.Out.Bulk(c.words[1])
	default:
		c.fail(scriptArity)
	}
}

// scriptClock replies with the clock of expiries, which stands still during a script.
func scriptClock(c *call) {
	c.Out.Array(2)
	c.Out.Text(strconv.FormatInt(c.Now()/1000, 10))
	c.Out.Text(strconv.FormatInt(c.Now()%1000*1000, 10))
}
