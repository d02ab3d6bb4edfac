package redisserver

import (
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/pubsub"
)

// handler is the port's code for an entry of the command table. It is kept here because package
// redis knows nothing of connections. With the zero value, the command goes to the primary of its
// keys.
type handler struct {
	// check refuses a command for its arguments or the server's configuration. It may also note
	// what they mean for its order.
	check func(*Conn, *command) verdict
	// respond answers a command that needs no request. In a transaction it runs after the commit.
	respond func(c *Conn, words [][]byte, w *resp.Writer)
	// run takes the place of respond and forward outside a transaction, and queue inside one.
	run, queue func(*Conn, *command) verdict
	// mayBatch says that run can put the command into the writeQueue, as forward does.
	mayBatch bool
	// geo executes a geo command on a geo table. It may keep the words.
	geo func(*geoExecutor, *redis.Command, [][]byte) verdict
}

// handlers is indexed by redis.Command.ID.
var handlers = make([]handler, len(redis.Commands()))

// registerHandlers sets the handlers of the named commands. It is for init functions.
func registerHandlers(byName map[string]handler) {
	for name, h := range byName {
		handlers[redis.FindPublic([]byte(name)).ID] = h
	}
}

func init() {
	search := handler{geo: (*geoExecutor).search}
	registerHandlers(map[string]handler{
		"get":   {run: getString, mayBatch: true},
		"copy":  {check: copyStaysInDatabase},
		"hscan": {run: scanKey},
		"sscan": {run: scanKey},
		"zscan": {run: scanKey},

		"expire":    {check: notePastExpiry(nil)},
		"pexpire":   {check: notePastExpiry(nil)},
		"expireat":  {check: notePastExpiry(time.Time.Unix)},
		"pexpireat": {check: notePastExpiry(time.Time.UnixMilli)},

		"publish":  {check: checkChannel},
		"spublish": {check: checkChannel},

		"dump":    {check: gatedBy(clusterversion.DumpAndRestore)},
		"restore": {check: gatedBy(clusterversion.DumpAndRestore)},
		"hgetex":  {check: gatedBy(clusterversion.ConditionalCommands)},
		"hsetex":  {check: gatedBy(clusterversion.ConditionalCommands)},
		"msetex":  {check: gatedBy(clusterversion.ConditionalCommands)},
		"delifeq": {check: gatedBy(clusterversion.ConditionalCommands)},
		"lcs":     {check: gatedBy(clusterversion.LCS)},

		"scan":      {run: scan},
		"keys":      {run: keys},
		"randomkey": {run: randomkey},
		"dbsize":    {run: dbsize},
		"flushdb":   flushHandler(selectedTable),
		"flushall":  flushHandler(numberedTables),

		"blpop":      {run: blockPop(listQueue)},
		"brpop":      {run: blockPop(listQueue)},
		"bzpopmin":   {run: blockPop(sortedSetQueue)},
		"bzpopmax":   {run: blockPop(sortedSetQueue)},
		"blmpop":     {run: blockMultiPop(listQueue)},
		"bzmpop":     {run: blockMultiPop(sortedSetQueue)},
		"blmove":     {run: blockMove},
		"brpoplpush": {run: blockMove},
		"xread":      {run: readStreams},
		"xreadgroup": {run: readStreams},

		"geoadd":               {geo: (*geoExecutor).add},
		"geopos":               {geo: (*geoExecutor).positions},
		"geohash":              {geo: (*geoExecutor).hashes},
		"geodist":              {geo: (*geoExecutor).distance},
		"geosearch":            search,
		"geosearchstore":       search,
		"georadius":            search,
		"georadius_ro":         search,
		"georadiusbymember":    search,
		"georadiusbymember_ro": search,

		"eval":       evalHandler(""),
		"eval_ro":    evalHandler(""),
		"evalsha":    evalHandler("eval"),
		"evalsha_ro": evalHandler("eval_ro"),
		"script":     {run: scriptCommand, queue: scriptCommand},

		"subscribe":    {run: subscribe(pubsub.Channel)},
		"psubscribe":   {run: subscribe(pubsub.Pattern)},
		"ssubscribe":   {run: subscribe(pubsub.ShardChannel)},
		"unsubscribe":  {run: unsubscribe(pubsub.Channel)},
		"punsubscribe": {run: unsubscribe(pubsub.Pattern)},
		"sunsubscribe": {run: unsubscribe(pubsub.ShardChannel)},
		"pubsub":       {run: queryPubSub, queue: queryPubSub},

		"multi":   {run: multi},
		"exec":    {run: exec},
		"discard": {run: discard},
		"watch":   {run: watchKeys},
		"unwatch": {run: unwatch, respond: respondOK}, // EXEC ends the watches anyway

		"ping":   {respond: ping},
		"echo":   {respond: echo},
		"quit":   {run: quit},
		"reset":  {run: reset},
		"hello":  {run: hello},
		"auth":   {run: auth},
		"select": {check: checkSelect, queue: queueSelect, respond: selectTable},
		"client": {run: runClient, queue: runClient, respond: respondClient},

		"info":    {run: info, queue: info},
		"role":    {respond: role},
		"wait":    {respond: respondWait},
		"time":    {respond: respondTime},
		"command": {respond: respondCommand},
		"config":  {check: awaitDatabaseCount, run: runConfig, queue: runConfig, respond: respondConfig},

		"sentinel": {respond: sentinelCommand},

		"cluster":   {respond: respondCluster},
		"readonly":  setReadOnly(true),
		"readwrite": setReadOnly(false),
		"asking":    {respond: respondOK},
	})
}
