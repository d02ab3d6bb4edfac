package redisserver

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"pegasus/engine/redis"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/pubsub"
)

// The subscriber's side of Pub/Sub; see package pubsub. PUBLISH is a data command.

// pubSubHost is a Host that supports Pub/Sub.
type pubSubHost interface {
	// Hub returns the subscriptions of the connection's loop.
	Hub() *pubsub.Hub
	Broadcast(*pubsub.Request, func(*pubsub.Result))
	// Restricted reports whether the client's permissions depend on the table.
	Restricted() bool
	MayRead(access.Table) bool
	// Unsent is the size of the output that the client has not read.
	Unsent() int
	// Pushed says how much of that output is counted as the memory of a subscriber.
	Pushed(bytes int)
	// Abort closes the connection without sending that output.
	Abort(why error)
}

// subscriptionNames has the commands and the message type of each kind of subscription.
var subscriptionNames = [...]struct{ subscribe, unsubscribe, message string }{
	pubsub.Channel:      {"subscribe", "unsubscribe", "message"},
	pubsub.Pattern:      {"psubscribe", "punsubscribe", "pmessage"},
	pubsub.ShardChannel: {"ssubscribe", "sunsubscribe", "smessage"},
}

var errRevoked = errors.New("the subscriber may no longer read its table")

// subscriber holds the subscriptions of a connection. It implements pubsub.Client.
type subscriber struct {
	pubsub.Subscriber
	pubSubHost
	conn *Conn
	outbox
}

// ensureSubscriber returns the connection's subscriber, which it creates on first use.
func (c *Conn) ensureSubscriber() *subscriber {
	if c.subscriber == nil {
		s := &subscriber{conn: c, pubSubHost: c.host.(pubSubHost)}
		s.Client, s.Hub().Databases = s, c.server.Databases
		s.Memory = c.server.Memory.Account(membudget.Subscribers, c.owner)
		s.memory = s.Memory
		c.subscriber = s
	}
	return c.subscriber
}

// counts returns the number of subscriptions of each kind. s may be nil.
func (s *subscriber) counts() (channels, patterns, shards int) {
	if s == nil {
		return 0, 0, 0
	}
	return s.Count(pubsub.Channel), s.Count(pubsub.Pattern), s.Count(pubsub.ShardChannel)
}

// outboxBytes returns the memory of the unread messages. s may be nil.
func (s *subscriber) outboxBytes() int {
	if s == nil {
		return 0
	}
	return s.memory.Held()
}

// clear ends all subscriptions. s may be nil.
func (s *subscriber) clear() {
	if s != nil {
		s.Hub().Remove(&s.Subscriber)
		s.reserve(0)
	}
}

// restrictsCommands reports whether the connection is limited to the commands about subscriptions.
// s may be nil.
func (s *subscriber) restrictsCommands() bool {
	channels, patterns, shards := s.counts()
	return channels+patterns+shards > 0 && !s.conn.v3
}

func subscribe(kind pubsub.Kind) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict {
		return c.ensureSubscriber().subscribe(kind, toStrings(cmd.words[1:]))
	}
}

// unsubscribe has effects, so its confirmations cannot be refused. Their memory is that of a large
// command, or that of the subscriptions which end.
func unsubscribe(kind pubsub.Kind) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict {
		w := resp.Writer{V3: c.v3}
		c.ensureSubscriber().unsubscribe(kind, toStrings(cmd.words[1:]), &w)
		c.replyEncoded(w.B)
		return proceed
	}
}

func (s *subscriber) subscribe(kind pubsub.Kind, names []string) verdict {
	c := s.conn
	if !s.Fits(kind, names) {
		return "ERR a connection may have 64 MiB of subscriptions, among them 10000 patterns of at most 1 KiB"
	}
	onChecked := func(failure []byte, reply func([]byte)) {
		// Each message is checked as well, so subscribing need not fail with the partition.
		if bytes.HasPrefix(failure, []byte("-NO")) { // NOPERM or NOAUTH
			reply(failure)
			return
		}
		if !s.Reserve(kind, names) {
			reply([]byte("-" + redis.NoMemory + "\r\n"))
			return
		}
		defer s.Settle()
		w := resp.Writer{V3: c.v3}
		for _, name := range names {
			s.Hub().Subscribe(&s.Subscriber, kind, name, c.db.table.Name)
			s.writeConfirmation(&w, kind, subscriptionNames[kind].subscribe, &name)
		}
		reply(w.B)
		c.announceMissedSwitch()
	}
	if c.onSentinelPort || c.server.Sentinel.coversSubscription(kind, names) {
		onChecked(nil, c.replyLater())
	} else {
		c.withReadPermission(onChecked)
	}
	return proceed
}

func (s *subscriber) unsubscribe(kind pubsub.Kind, names []string, w *resp.Writer) {
	if len(names) == 0 {
		names = s.Names(kind)
	}
	if len(names) == 0 {
		s.writeConfirmation(w, kind, subscriptionNames[kind].unsubscribe, nil)
	}
	for _, name := range names {
		s.Hub().Unsubscribe(&s.Subscriber, kind, name)
		s.writeConfirmation(w, kind, subscriptionNames[kind].unsubscribe, &name)
	}
}

func toStrings(words [][]byte) []string {
	out := make([]string, len(words))
	for i, word := range words {
		out[i] = string(word)
	}
	return out
}

// writeConfirmation writes the confirmation of a change of subscriptions. name is nil if there was
// none.
func (s *subscriber) writeConfirmation(w *resp.Writer, kind pubsub.Kind, command string, name *string) {
	beginPush(w, 3)
	w.Text(command)
	if name != nil {
		w.Text(*name)
	} else {
		w.Null()
	}
	channels, patterns, shards := s.counts()
	if kind == pubsub.ShardChannel {
		w.Int(int64(shards))
	} else {
		w.Int(int64(channels + patterns))
	}
}

// beginPush begins a push of n elements, which is an array in RESP2.
func beginPush(w *resp.Writer, n int) {
	at := len(w.B)
	w.Array(n)
	if w.V3 {
		w.B[at] = '>'
	}
}

// Deliver implements pubsub.Client.
func (s *subscriber) Deliver(kind pubsub.Kind, name string, channel, payload []byte) bool {
	return !s.conn.server.Sentinel.reservesChannel(channel) && s.push(kind, name, channel, payload)
}

// push sends a message and reports whether the client took it. The message follows the replies to
// earlier commands, such as the client's own PUBLISH, unless the connection is blocked.
func (s *subscriber) push(kind pubsub.Kind, name string, channel, payload []byte) bool {
	c := s.conn
	if !s.admitMessage(len(name) + len(channel) + len(payload)) {
		return false
	}
	w, now := resp.Writer{V3: c.v3}, c.replies.isEmpty() || c.blocked != nil
	if now {
		w.B = c.host.Out()
	}
	if kind == pubsub.Pattern {
		beginPush(&w, 4)
		w.Text(subscriptionNames[kind].message)
		w.Text(name)
	} else {
		beginPush(&w, 3)
		w.Text(subscriptionNames[kind].message)
	}
	w.Bulk(channel)
	w.Bulk(payload)
	if now {
		c.host.SetOut(w.B)
	} else {
		s.queued = append(s.queued, queuedMessage{c.replies.add(pendingReply{text: w.B}), len(w.B)})
		s.queuedBytes += len(w.B)
	}
	return true
}

// Revoked implements pubsub.Client. The client would otherwise wait for messages in vain.
func (s *subscriber) Revoked() { s.disconnect(errRevoked) }

func (s *subscriber) disconnect(why error) {
	s.conn.closeReason = why
	s.Abort(why)
}

// checkChannel refuses a message that would pass for a Sentinel event or a notification of another
// table. Such a message is dropped anyway, but then the publisher cannot be told why.
func checkChannel(c *Conn, cmd *command) verdict {
	if c.server.Sentinel.reservesChannel(cmd.words[1]) {
		return "NOPERM this channel is reserved for Sentinel events"
	}
	if pubsub.Databases(c.server.Databases()).Forged(cmd.words[1], c.db.table.Name) {
		return "NOPERM this channel is reserved for the keyspace notifications of another table"
	}
	return proceed
}

// withReadPermission calls onChecked with nil if the client may read its table, and otherwise with
// an error reply. Only the table's replicas can decide that. onChecked must call reply once, at any
// time; the connection processes no other command until then.
func (c *Conn) withReadPermission(onChecked func(failure []byte, reply func([]byte))) {
	reply := c.replyLater()
	if !c.host.(pubSubHost).Restricted() {
		onChecked(nil, reply)
		return
	}
	req := proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte(redis.NotifyFlags))}
	call := c.prepareCall(&c.db.scope, 0, 0, false, c.db.layout.HashKey(nil), &req)
	call.onResult = func(_, failure []byte) {
		if !c.closed {
			onChecked(failure, reply)
		}
	}
	c.calls.start(call)
}

// queryPubSub answers PUBSUB. In a transaction it runs when it is queued.
func queryPubSub(c *Conn, cmd *command) verdict {
	q, problem := parsePubSub(cmd.words)
	if problem != proceed {
		return problem
	}
	c.withReadPermission(func(failure []byte, reply func([]byte)) {
		if failure != nil {
			reply(c.transaction.deferReply(failure))
			return
		}
		c.broadcastQuery(q, func(text []byte) { reply(c.transaction.deferReply(text)) })
	})
	return proceed
}

func parsePubSub(words [][]byte) (*pubsub.Query, verdict) {
	sub, args := strings.ToLower(string(words[1])), toStrings(words[2:])
	q := &pubsub.Query{Pattern: "*"}
	if strings.HasPrefix(sub, "shard") {
		q.Kind = pubsub.ShardChannel
	}
	switch {
	case (sub == "channels" || sub == "shardchannels") && len(args) <= 1:
		q.List = true
		if len(args) == 1 {
			if q.Pattern = args[0]; q.Pattern == "*" {
				q.Pattern = "**" // unlike the default, it does not list the empty channel
			}
		}
	case sub == "numsub" || sub == "shardnumsub":
		q.Names = args
	case sub == "numpat" && len(args) == 0:
		q.Kind, q.List = pubsub.Pattern, true
	default:
		return nil, verdict("ERR unknown subcommand or wrong number of arguments for '" + string(words[1]) + "'")
	}
	if len(q.Pattern) > pubsub.MaxPatternBytes {
		return nil, "ERR the pattern is longer than 1 KiB"
	}
	return q, proceed
}

// broadcastQuery asks all servers, for a client that may read its table.
func (c *Conn) broadcastQuery(q *pubsub.Query, reply func([]byte)) {
	host, req := c.host.(pubSubHost), &pubsub.Request{Query: q}
	if host.Restricted() {
		req.Table = c.db.table.Name
	}
	host.Broadcast(req, func(r *pubsub.Result) {
		if !c.closed {
			reply(c.queryReply(q, r))
		}
	})
}

func (c *Conn) queryReply(q *pubsub.Query, r *pubsub.Result) []byte {
	w := c.newReply(nil)
	names := slices.Compact(slices.Sorted(slices.Values(r.Names)))
	switch {
	case r.Incomplete && r.Behind:
		return []byte(overloadedReply)
	case r.Incomplete:
		w.Error("ERR matching the channels against this pattern takes too long")
	case q.Kind == pubsub.Pattern:
		w.Int(int64(len(names)))
	case q.List:
		w.Array(len(names))
		for _, name := range names {
			w.Text(name)
		}
	default:
		w.Array(2 * len(q.Names))
		for i, name := range q.Names {
			w.Text(name)
			w.Int(r.Count(i))
		}
	}
	return c.endReply(&w)
}
