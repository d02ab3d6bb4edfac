// Package inspect answers the questions that Redis clients ask about the servers: their clients,
// statistics, slow requests and current commands.
//
// Each event loop has a Loop, whose counters are plain fields. A Query is passed to all loops of
// one server or of the cluster, by the broadcast of package pubsub, and each adds a Report. The
// package checks no permissions: the asking connection limits the query and filters the reports.
package inspect

import (
	"math/rand/v2"
	"time"

	"pegasus/engine/redis/keystore"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/observability/loopstall"
	"pegasus/shard/internal/observability/slowlog"
)

// Query selects the contents of the reports, and the changes that precede them.
type Query struct {
	Clients    *ClientFilter `thrift:"1,opt"`
	Kill       []int64       `thrift:"2,opt"` // the IDs of clients to disconnect
	Stats      bool          `thrift:"3"`
	ResetStats bool          `thrift:"4"`
	SlowLog    bool          `thrift:"5"`
	// ResetSlowLog names the tables whose present entries later queries leave out.
	ResetSlowLog []string `thrift:"6,opt"`
	Watch        *Watch   `thrift:"7,opt"`
	Unblock      *Unblock `thrift:"8,opt"`
	Latency      bool     `thrift:"9"`
	// ResetLatency names the events to forget.
	ResetLatency []string `thrift:"10,opt"`
}

// Report is the answer of one loop. Only the first loop of a server reports its slow log and
// its stalls.
type Report struct {
	Server string `thrift:"1"` // its address in routing tables
	// Run changes when the server restarts.
	Run int64 `thrift:"2"`
	// Syncs says that the server syncs its log before it acknowledges a write.
	Syncs     bool              `thrift:"3"`
	Clients   []ListedClient    `thrift:"4,opt"`
	Killed    int64             `thrift:"5"`
	Stats     *Stats            `thrift:"6,opt"`
	Slow      []SlowCommand     `thrift:"7,opt"`
	Feed      *Feed             `thrift:"8,opt"`
	Unblocked bool              `thrift:"9"`
	Latency   []loopstall.Event `thrift:"10,opt"`
}

// Server is the state that the loops of a server share. The zero value is ready once the exported
// fields are set.
type Server struct {
	Address string
	Syncs   bool
	Slow    *slowlog.Log
	Stalls  *loopstall.Recorder
	Memory  *membudget.Budget // nil means no limit

	run     int64
	history history
}

// Timers are the clock and the timers of an event loop.
type Timers interface {
	// Now is the time of the loop's current turn, in nanoseconds.
	Now() int64
	After(d time.Duration, fn func()) (cancel func())
}

// Loop holds the clients, counters and monitors of an event loop, and belongs to that loop.
type Loop struct {
	Server *Server
	Counters
	// Keyspace counts the lookups of the loop's replicas, and its clients' native reads.
	Keyspace *keystore.Tally

	timers   Timers
	first    bool
	clients  map[int64]Client
	watchers []*watcher
}

// NewLoop adds a loop to the server. It must be called before any loop runs.
func (s *Server) NewLoop(timers Timers, keyspace *keystore.Tally) *Loop {
	l := &Loop{Server: s, Counters: newCounters(), Keyspace: keyspace, timers: timers, clients: map[int64]Client{}}
	if l.first = s.run == 0; l.first {
		s.run = rand.Int64() | 1
	}
	return l
}

// Answer executes a query. It does not modify q, which the loops share.
func (l *Loop) Answer(q *Query) Report {
	s := l.Server
	r := Report{Server: s.Address, Run: s.run, Syncs: s.Syncs, Killed: l.kill(q.Kill)}
	if q.Clients != nil {
		r.Clients = l.list(q.Clients)
	}
	if u := q.Unblock; u != nil && l.clients[u.ID] != nil {
		r.Unblocked = l.clients[u.ID].Unblock(u.WithError)
	}
	if q.ResetStats {
		l.resetStats()
	}
	if q.Stats {
		r.Stats = l.stats()
	}
	if l.first && len(q.ResetSlowLog) > 0 {
		s.Slow.ForgetCommands(q.ResetSlowLog)
	}
	if l.first && q.SlowLog {
		r.Slow = slowCommands(s.Slow)
	}
	if l.first && len(q.ResetLatency) > 0 {
		s.Stalls.ResetEvents(q.ResetLatency)
	}
	if l.first && q.Latency {
		r.Latency = s.Stalls.Events()
	}
	if q.Watch != nil {
		r.Feed = l.poll(q.Watch)
	}
	return r
}
