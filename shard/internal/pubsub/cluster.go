package pubsub

import (
	"time"

	"pegasus/netcore/proto"
)

// Patience is how long a broadcast waits for a server. It is below the request timeout, so that a
// server that hangs does not fail the commands that publish.
const Patience = 2 * time.Second

// Server is another replica server.
type Server struct {
	Address string
	Alive   bool // according to the meta servers, and not known to be unreachable
}

// Host is the event loop of a Cluster. It calls all functions on that loop, possibly at once.
type Host interface {
	Servers() []Server
	// Call sends a REDIS_PUBSUB, after all earlier ones to that server. done gets nil if it failed.
	Call(to Server, args []byte, done func(result []byte))
	// Local passes a request to all hubs of this server.
	Local(r *Request, done func(*Result))
	After(d time.Duration, fn func()) (cancel func())
}

// Cluster broadcasts the requests of an event loop. The zero value is ready once Host is set.
type Cluster struct {
	Host Host

	silent map[string]bool // servers that have not answered since they exceeded Patience
}

// Broadcast passes a request to all hubs of the cluster, and calls done, unless it is nil, with the
// sum of their results. Servers that are dead or silent get the request too, because they may be
// back already, but their results are not awaited. The request must not be modified afterwards.
func (c *Cluster) Broadcast(r *Request, done func(*Result)) {
	b := &broadcast{cluster: c, done: done, awaited: map[string]bool{"": true}}
	var args []byte
	for _, server := range c.Host.Servers() {
		if args == nil {
			args = proto.AppendArgs(nil, r, 1)
		}
		if done != nil && server.Alive && !c.silent[server.Address] {
			b.awaited[server.Address] = true
		}
		c.Host.Call(server, args, func(encoded []byte) {
			result := new(Result)
			if encoded != nil {
				delete(c.silent, server.Address)
			}
			if encoded == nil || b.done == nil || proto.UnmarshalArgs(encoded, result) != nil {
				result = new(Result)
			}
			b.answered(server.Address, result)
		})
	}
	c.Host.Local(r, func(result *Result) { b.answered("", result) })
	if b.done != nil {
		b.cancel = c.Host.After(Patience, b.giveUp)
	}
}

// broadcast collects the results of a request.
type broadcast struct {
	cluster *Cluster
	done    func(*Result)   // nil once called
	awaited map[string]bool // by address; "" is this server
	sum     Result
	cancel  func()
}

func (b *broadcast) answered(address string, r *Result) {
	if b.done == nil {
		return
	}
	b.sum.Add(r)
	if delete(b.awaited, address); len(b.awaited) == 0 {
		if b.cancel != nil {
			b.cancel()
		}
		b.finish()
	}
}

func (b *broadcast) giveUp() {
	if b.cluster.silent == nil {
		b.cluster.silent = map[string]bool{}
	}
	for address := range b.awaited {
		b.cluster.silent[address] = true
	}
	b.finish()
}

func (b *broadcast) finish() {
	done := b.done
	b.done = nil
	done(&b.sum)
}
