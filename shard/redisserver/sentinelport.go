package redisserver

import (
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/pubsub"
)

// The Sentinel listener is for clients that check whether a Sentinel is one. It has the commands of
// Redis Sentinel, and uses no table.

// RestrictToSentinel makes a new connection one of the Sentinel listener. The Hub of its host must
// be one that gets no messages of tables.
func (c *Conn) RestrictToSentinel() { c.onSentinelPort = true }

var sentinelHandlers = map[string]*handler{
	"sentinel": {respond: sentinelCommand},
	"role":     {respond: sentinelRole},
	"info":     {respond: sentinelInfo},
	"ping":     {respond: ping},
	"quit":     {run: quit},
	"hello":    {run: hello},
	"auth":     {run: auth},
	"client":   {check: refuseTracking, run: runClient, respond: respondClient},

	"subscribe":    {run: subscribe(pubsub.Channel)},
	"psubscribe":   {run: subscribe(pubsub.Pattern)},
	"unsubscribe":  {run: unsubscribe(pubsub.Channel)},
	"punsubscribe": {run: unsubscribe(pubsub.Pattern)},
}

var notForSentinel = &handler{check: refuseOnSentinel}

func sentinelHandler(name string) *handler {
	if h := sentinelHandlers[name]; h != nil {
		return h
	}
	return notForSentinel
}

// refuseOnSentinel begins as the reply of Redis does, by which clients recognize a Sentinel.
func refuseOnSentinel(_ *Conn, cmd *command) verdict {
	return verdict("ERR unknown command '" + string(cmd.words[0]) + "': this is a Sentinel port; use a client in Sentinel mode, or the Redis port")
}

func refuseTracking(c *Conn, cmd *command) verdict {
	if isTrackingSubcommand(cmd.words) {
		return refuseOnSentinel(c, cmd)
	}
	return proceed
}

// serverMode returns the server mode of HELLO and INFO.
func (c *Conn) serverMode() string {
	switch {
	case c.onSentinelPort:
		return "sentinel"
	case c.db.isStandalone():
		return "standalone"
	}
	return "cluster"
}

func sentinelRole(c *Conn, _ [][]byte, w *resp.Writer) {
	w.Array(2)
	w.Text("sentinel")
	w.Array(len(c.server.Sentinel.Names))
	for _, name := range c.server.Sentinel.Names {
		w.Text(name)
	}
}

func sentinelInfo(c *Conn, words [][]byte, w *resp.Writer) {
	var text infoText
	if selectsSection(words, "Server") {
		text.section("Server")
		serverInfo(c, &text)
	}
	if selectsSection(words, "Sentinel") {
		text.section("Sentinel")
		text.WriteString(c.sentinelView().Info(c.server.Sentinel.Names))
	}
	w.Verbatim(text.String())
}
