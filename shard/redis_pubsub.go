package shard

import (
	"context"
	"errors"
	"slices"
	"time"

	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/pubsub"
	"pegasus/shard/internal/session"
	"pegasus/shard/redisserver"
)

// redisBroker connects the Pub/Sub of a loop to the other loops and servers. It implements
// pubsub.Host.
type redisBroker struct {
	sh      *Shard
	hub     pubsub.Hub
	cluster pubsub.Cluster
}

func newRedisBroker(sh *Shard) *redisBroker {
	b := &redisBroker{sh: sh}
	b.cluster.Host = b
	return b
}

func (b *redisBroker) Servers() (servers []pubsub.Server) {
	for _, id := range b.sh.peers.Nodes() {
		if info, ok := b.sh.peers.Node(id); ok && id != b.sh.node.id && !b.sh.stopped {
			address := info.Address.String()
			servers = append(servers, pubsub.Server{Address: address, Alive: info.Alive && !b.sh.relays.Unreachable(address)})
		}
	}
	return servers
}

func (b *redisBroker) Call(to pubsub.Server, args []byte, done func(result []byte)) {
	timeout := int32(redisserver.RequestTimeout / time.Millisecond)
	b.sh.relays.Call(to.Address, to.Alive, &proto.Request{Code: proto.CodeRedisPubSub, TimeoutMS: timeout, Args: args}, done)
}

func (b *redisBroker) Local(r *pubsub.Request, done func(*pubsub.Result)) {
	sum, left := new(pubsub.Result), 1
	add := func(result *pubsub.Result) {
		sum.Add(result)
		if left--; left == 0 {
			done(sum)
		}
	}
	for _, other := range b.sh.node.shards {
		if hub := &other.pubsub.hub; other != b.sh && !hub.Idle() {
			left++
			other.call(func() {
				result := hub.Handle(r)
				b.sh.call(func() { add(result) })
			})
		}
	}
	add(b.hub.Handle(r))
}

func (b *redisBroker) After(d time.Duration, fn func()) (cancel func()) {
	id := b.sh.loop.After(d, fn)
	return func() { b.sh.loop.Cancel(id) }
}

// serve handles a REDIS_PUBSUB of another server.
func (b *redisBroker) serve(c session.Call, args []byte) {
	r := new(pubsub.Request)
	switch {
	case !b.sh.may(&c, c.To.Code.Need(), c.To.Code.String(), ""):
	case proto.UnmarshalArgs(args, r) != nil:
		b.sh.replies.Fail(&c, proto.ErrInvalidParameters)
	default:
		b.Local(r, func(result *pubsub.Result) { b.sh.replies.Answer(&c, result) })
	}
}

// eventBatch collects the events of committed Redis commands for one broadcast.
type eventBatch struct {
	p      *partition
	decree proto.Decree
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
}

// maxEventBatch is the size in bytes from which a batch is sent before the end of its mutation.
const maxEventBatch = 1 << 20

// answer takes the events of a request, and replies to it now or after the broadcast.
func (b *eventBatch) answer(c *session.Call, r *rrdb.Reply, events []redis.Event) {
	from, publishes := len(b.events), false
	b.events = append(b.events, events...)
	for i := range events {
		b.bytes += len(events[i].Name) + len(events[i].Text)
		publishes = publishes || events[i].Kind == redis.Published || events[i].Kind == redis.ShardPublished
	}
	var m proto.ReadResponse
	if publishes && m.DecodeResult(r.Append(nil, b.p.FreshEnv(), b.decree)) == nil {
		b.held = append(b.held, heldReply{call: *c, text: m.Value, from: from, to: len(b.events)})
	} else {
		b.reply(c, r)
	}
	if b.bytes >= maxEventBatch {
		b.send()
	}
}

func (b *eventBatch) reply(c *session.Call, r *rrdb.Reply) {
	buf, mark := b.p.shard.replies.Begin(c)
	b.p.shard.replies.End(c, r.Append(buf, b.p.FreshEnv(), b.decree), mark)
}

// send broadcasts the events and empties the batch.
func (b *eventBatch) send() {
	if len(b.events) == 0 {
		return
	}
	sent := *b
	*b = eventBatch{p: b.p, decree: b.decree}
	var done func(*pubsub.Result)
	if len(sent.held) > 0 {
		done = sent.release
	}
	table := &b.p.permits.table
	b.p.shard.pubsub.cluster.Broadcast(&pubsub.Request{Table: table.Name, Allowed: table.Allowed, Events: sent.events}, done)
}

func (b eventBatch) release(result *pubsub.Result) {
	for i := range b.held {
		h := &b.held[i]
		text := redis.WithReceivers(h.text, b.events[h.from:h.to], func(i int) int64 { return result.Count(h.from + i) })
		reply := rrdb.CommandReply(text)
		b.reply(&h.call, &reply)
	}
}

// answerWithEvents replies to a Redis command that has produced events and no write.
func answerWithEvents(p *partition, c *session.Call, r *rrdb.Reply, d proto.Decree, events []redis.Event) {
	batch := eventBatch{p: p, decree: d}
	batch.answer(c, r, events)
	batch.send()
	counted := p.newRun(c, p.shard.clock())
	counted.Add(0)
	counted.End()
}

// Hub and the following methods give a Redis connection access to Pub/Sub.
func (r *redisClient) Hub() *pubsub.Hub { return &r.sh.pubsub.hub }

func (r *redisClient) Broadcast(req *pubsub.Request, done func(*pubsub.Result)) {
	r.sh.pubsub.cluster.Broadcast(req, done)
}

func (r *redisClient) Restricted() bool {
	guard := r.sh.node.guard
	return !guard.Unrestricted(r.st.Who) && !guard.Rules().IsAdministrator(r.st.Who)
}

func (r *redisClient) MayRead(t access.Table) bool {
	return r.sh.node.guard.Rights(r.st.Who, t)&proto.RightRead != 0
}

func (r *redisClient) Unsent() int     { return r.s.Unsent() }
func (r *redisClient) Abort(why error) { r.s.Abort(why) }

var errConfigDenied = errors.New("NOPERM this user has no permissions to change the settings of this table")

// Configure changes a table setting. The server asks the meta servers in its own name, so it checks
// and audits the client's permission itself.
func (r *redisClient) Configure(table, key, value string, done func(error)) {
	sh, n, who := r.sh, r.sh.node, r.st.Who
	change := func(ctx context.Context) error {
		client, err := n.home.Client(n.opts.Metas)
		if err != nil {
			return err
		}
		apps, err := client.ListTables(ctx, proto.AppAvailable)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(apps, func(app proto.AppInfo) bool { return app.AppName == table })
		if i < 0 || !n.guard.May(who, proto.CodeCMUpdateAppEnv.Need(), access.TableOf(table, apps[i].Envs)) {
			return errConfigDenied
		}
		return client.UpdateAppEnvs(ctx, table, map[string]string{key: value})
	}
	record := audit.Record{Who: who, From: r.s.RemoteAddr, Action: "CONFIG SET " + key + "=" + value, Target: table}
	go func() {
		ctx, cancel := context.WithTimeout(n.life, redisserver.RequestTimeout)
		defer cancel()
		err := change(ctx)
		switch {
		case err == nil:
			record.Outcome = audit.Done
		case errors.Is(err, errConfigDenied):
			record.Outcome = audit.Refused
		default:
			record.Outcome, err = err.Error(), errors.New("ERR "+err.Error())
		}
		sh.call(func() {
			sh.opts.Audit.Write(record)
			done(err)
		})
	}()
}
