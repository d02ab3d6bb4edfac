package redisport

import (
	"time"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/network/relay"
	"pegasus/shard/internal/network/transport"
	"pegasus/shard/internal/redis/inspect"
	"pegasus/shard/internal/redis/pubsub"
	"pegasus/shard/internal/request/auth"
	"pegasus/shard/internal/request/session"
)

// Loop holds the parts of an event loop that its Broker and clients use.
type Loop struct {
	Keyspace *keystore.Tally // of its primaries

	Auth    *auth.Shard
	Peers   *transport.Links
	Relays  *relay.Relays
	Ledger  *fairshare.Ledger
	Memory  *membudget.Budget
	Clock   func() int64 // the time of the loop's turn
	Stopped func() bool
	Timer   func(d time.Duration, fn func()) (cancel func())

	ReplyTimeout time.Duration // timelimit.Limits.Reply
}

// Brokers are the brokers of all loops of a server.
type Brokers struct {
	Inspection *inspect.Server
	all        []*Broker
}

// Add returns the broker of another loop. It must be called before any loop runs.
func (bs *Brokers) Add(l Loop) *Broker {
	b := &Broker{Loop: l, server: bs}
	b.cluster.Host, b.hub.Loop, b.hub.Memory = b, b, l.Memory
	b.inspection, b.ownServer.Host = bs.Inspection.NewLoop(b, l.Keyspace), withoutPeers{b}
	bs.all = append(bs.all, b)
	return b
}

// Broker connects the Pub/Sub of a loop to the other loops and servers. It implements pubsub.Host
// and pubsub.Loop.
type Broker struct {
	Loop
	server  *Brokers
	hub     pubsub.Hub
	cluster pubsub.Cluster
	// sentinelHub has the subscriptions of the Sentinel listener. It gets no requests.
	sentinelHub pubsub.Hub

	inspection *inspect.Loop
	ownServer  pubsub.Cluster
}

// withoutPeers is the host of broadcasts that stay on this server.
type withoutPeers struct{ *Broker }

func (withoutPeers) Servers() []pubsub.Server { return nil }

// After starts a timer on the loop.
func (b *Broker) After(d time.Duration, fn func()) (cancel func()) { return b.Timer(d, fn) }

// Now is the time of the loop's turn.
func (b *Broker) Now() int64 { return b.Clock() }

// Account returns the account of a table on the loop.
func (b *Broker) Account(table int32) *fairshare.Account { return b.Ledger.Account(table) }

// Congested reports whether the writes of a table must wait for the delivery of its messages.
func (b *Broker) Congested(table string) bool { return b.cluster.Congested(table) }

// Pushed says how much of a client's unsent output is counted as the memory of a subscriber.
func (r *Client) Pushed(bytes int) { r.State.Pushed = bytes }

// Servers returns the other replica servers.
func (b *Broker) Servers() (servers []pubsub.Server) {
	for _, id := range b.Peers.Nodes() {
		if info, ok := b.Peers.Node(id); ok && id != b.Peers.Self && !b.Stopped() {
			address := info.Address.String()
			servers = append(servers, pubsub.Server{Address: address, Alive: info.Alive && !b.Relays.Unreachable(address)})
		}
	}
	return servers
}

// Call sends a REDIS_PUBSUB to another server.
func (b *Broker) Call(to pubsub.Server, args []byte, done func(result []byte)) {
	timeout := int32(b.ReplyTimeout / time.Millisecond)
	b.Relays.Call(to.Address, to.Alive, &proto.Request{Code: proto.CodeRedisPubSub, TimeoutMS: timeout, Args: args}, done)
}

// Local passes a request to all loops.
func (b *Broker) Local(r *pubsub.Request, done func(*pubsub.Result)) {
	sum, left := new(pubsub.Result), 1
	add := func(result *pubsub.Result) {
		sum.Add(result)
		if left--; left == 0 {
			done(sum)
		}
	}
	for _, other := range b.server.all {
		if other != b && (r.Inquiry != nil || !other.hub.Idle()) {
			left++
			other.Auth.Loop.Post(func() {
				other.handle(r, func(result *pubsub.Result) { b.Auth.Loop.Post(func() { add(result) }) })
			})
		}
	}
	b.handle(r, add)
}

func (b *Broker) handle(r *pubsub.Request, done func(*pubsub.Result)) {
	if r.Inquiry != nil {
		done(&pubsub.Result{Reports: []inspect.Report{b.inspection.Answer(r.Inquiry)}})
		return
	}
	b.hub.Handle(r, done)
}

// Serve handles a REDIS_PUBSUB of another server.
func (b *Broker) Serve(c session.Call, args []byte) {
	r := new(pubsub.Request)
	switch {
	case !b.Auth.May(&c, c.To.Code.Need(), c.To.Code.String(), ""):
	case proto.UnmarshalArgs(args, r) != nil:
		b.Auth.Replies.Fail(&c, proto.ErrInvalidParameters)
	default:
		b.Local(r, func(result *pubsub.Result) { b.Auth.Replies.Answer(&c, result) })
	}
}
