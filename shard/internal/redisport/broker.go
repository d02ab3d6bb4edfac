package redisport

import (
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/auth"
	"pegasus/shard/internal/pubsub"
	"pegasus/shard/internal/relay"
	"pegasus/shard/internal/session"
	"pegasus/shard/internal/transport"
	"pegasus/shard/redisserver"
)

// Loop holds the parts of an event loop that its Broker and clients use.
type Loop struct {
	Auth    *auth.Shard
	Peers   *transport.Links
	Relays  *relay.Relays
	Stopped func() bool
	Timer   func(d time.Duration, fn func()) (cancel func())
}

// Brokers are the brokers of all loops of a server.
type Brokers struct{ all []*Broker }

// Add returns the broker of another loop. It must be called before any loop runs.
func (bs *Brokers) Add(l Loop) *Broker {
	b := &Broker{Loop: l, server: bs}
	b.cluster.Host = b
	bs.all = append(bs.all, b)
	return b
}

// Broker connects the Pub/Sub of a loop to the other loops and servers. It implements pubsub.Host.
type Broker struct {
	Loop
	server  *Brokers
	hub     pubsub.Hub
	cluster pubsub.Cluster
}

// After starts a timer on the loop.
func (b *Broker) After(d time.Duration, fn func()) (cancel func()) { return b.Timer(d, fn) }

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
	timeout := int32(redisserver.RequestTimeout / time.Millisecond)
	b.Relays.Call(to.Address, to.Alive, &proto.Request{Code: proto.CodeRedisPubSub, TimeoutMS: timeout, Args: args}, done)
}

// Local passes a request to the hubs of all loops.
func (b *Broker) Local(r *pubsub.Request, done func(*pubsub.Result)) {
	sum, left := new(pubsub.Result), 1
	add := func(result *pubsub.Result) {
		sum.Add(result)
		if left--; left == 0 {
			done(sum)
		}
	}
	for _, other := range b.server.all {
		if hub := &other.hub; other != b && !hub.Idle() {
			left++
			other.Auth.Loop.Post(func() {
				result := hub.Handle(r)
				b.Auth.Loop.Post(func() { add(result) })
			})
		}
	}
	add(b.hub.Handle(r))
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
