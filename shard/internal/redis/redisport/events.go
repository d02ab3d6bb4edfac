package redisport

import (
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/pubsub"
	"pegasus/shard/internal/request/session"
)

// Primary is the replica that has executed the commands.
type Primary interface {
	FreshEnv() *rrdb.Env
}

// Events collects the events of a mutation's Redis commands for one broadcast.
type Events struct {
	Broker  *Broker
	Primary Primary
	Table   *access.Table
	App     int32
	Decree  proto.Decree
	// Numbered is the table's proto.EnvRedisNumbered.
	Numbered bool

	events []redis.Event
	bytes  int
	held   []heldReply
}

// heldReply is the reply to a request that publishes. It waits for the broadcast, which gives the
// number of receivers, and which the client's next message must not overtake.
type heldReply struct {
	call     session.Call
	text     []byte
	from, to int // its range of the batch's events
	gate     Gate
}

// maxEventBatch is the size in bytes from which a batch is sent before the end of its mutation.
const maxEventBatch = 1 << 20

// Gate calls reply when a reply may be sent.
type Gate func(reply func())

// Answer takes the events of a request, and replies to it now or after the broadcast. gate, unless
// nil, delays the reply further.
func (b *Events) Answer(c *session.Call, r *rrdb.Reply, events []redis.Event, gate Gate) {
	from, publishes := len(b.events), false
	b.events = append(b.events, events...)
	for i := range events {
		b.bytes += len(events[i].Name) + len(events[i].Text)
		publishes = publishes || events[i].Kind == redis.Published || events[i].Kind == redis.ShardPublished
	}
	var m proto.ReadResponse
	if publishes && m.DecodeResult(r.Append(nil, b.Primary.FreshEnv(), b.Decree)) == nil {
		b.held = append(b.held, heldReply{call: *c, text: m.Value, from: from, to: len(b.events), gate: gate})
	} else {
		b.reply(c, r, gate)
	}
	if b.bytes >= maxEventBatch {
		b.Send()
	}
}

func (b *Events) reply(c *session.Call, r *rrdb.Reply, gate Gate) {
	replies := b.Broker.Auth.Replies
	if gate == nil {
		buf, mark := replies.Begin(c)
		replies.End(c, r.Append(buf, b.Primary.FreshEnv(), b.Decree), mark)
		return
	}
	call, result := *c, r.Append(nil, b.Primary.FreshEnv(), b.Decree)
	gate(func() {
		buf, mark := replies.Begin(&call)
		replies.End(&call, append(buf, result...), mark)
	})
}

// Send broadcasts the events and empties the batch.
func (b *Events) Send() {
	if len(b.events) == 0 {
		return
	}
	sent := *b
	*b = Events{Broker: b.Broker, Primary: b.Primary, Numbered: b.Numbered, Table: b.Table, App: b.App, Decree: b.Decree}
	var done func(*pubsub.Result)
	if len(sent.held) > 0 {
		done = sent.release
	}
	b.Broker.cluster.Broadcast(&pubsub.Request{
		Table: b.Table.Name, Numbered: b.Numbered, App: b.App, Allowed: b.Table.Allowed, Original: b.Table.Original, Events: sent.events,
	}, done)
}

// AfterEvents calls done once the events that this loop has sent for a table have been delivered.
func (b *Broker) AfterEvents(table *access.Table, app int32, done func()) {
	b.cluster.Flush(&pubsub.Request{Table: table.Name, App: app, Allowed: table.Allowed}, done)
}

func (b Events) release(result *pubsub.Result) {
	for i := range b.held {
		h := &b.held[i]
		text := redis.WithReceivers(h.text, b.events[h.from:h.to], func(i int) int64 { return result.Count(h.from + i) })
		reply := rrdb.CommandReply(text)
		b.reply(&h.call, &reply, h.gate)
	}
}
