package inspect

import (
	"bytes"
	"maps"
	"sync"
	"time"

	"pegasus/engine/redis"
)

// CommandStats are the counters of one command.
type CommandStats struct {
	Calls int64 `thrift:"1"`
	// Nanos is the time from the arrival of the calls to their replies.
	Nanos    int64 `thrift:"2"`
	Rejected int64 `thrift:"3"` // refused before their execution, and not in Calls
	Failed   int64 `thrift:"4"`
}

// Counters count the work of a loop's connections.
type Counters struct {
	// Commands is indexed by redis.Command.ID.
	Commands                []CommandStats
	InputBytes, OutputBytes int64

	connections int64
	errors      map[string]int64

	secondEnds             int64
	thisSecond, lastSecond int64 // commands
}

func newCounters() Counters {
	return Counters{Commands: make([]CommandStats, len(redis.Commands())), errors: map[string]int64{}}
}

// CountRate adds commands that arrived at a time of the loop to the current rate.
func (c *Counters) CountRate(commands, now int64) {
	if now >= c.secondEnds {
		const second = int64(time.Second)
		c.lastSecond = c.thisSecond
		if now >= c.secondEnds+second {
			c.lastSecond = 0
		}
		c.thisSecond, c.secondEnds = 0, now-now%second+second
	}
	c.thisSecond += commands
}

// Scripts can reply with any error, so the codes are limited. The others count as genericError.
const (
	maxErrorCodes   = 128
	maxErrorCodeLen = 32
	genericError    = "ERR"
)

// CountError counts an encoded error reply by its code.
func (c *Counters) CountError(reply []byte) {
	code := reply[1:min(len(reply), maxErrorCodeLen+2)]
	end := bytes.IndexFunc(code, func(r rune) bool { return (r < 'A' || r > 'Z') && r != '_' })
	name := genericError
	if end > 0 && (code[end] == ' ' || code[end] == '\r') {
		if _, known := c.errors[string(code[:end])]; known || len(c.errors) < maxErrorCodes {
			name = string(code[:end])
		}
	}
	c.errors[name]++
}

// Stats are the statistics of INFO, for a loop or for several.
type Stats struct {
	Totals Totals `thrift:"1"`

	Clients    int64 `thrift:"2"`
	Blocked    int64 `thrift:"3"`
	Subscribed int64 `thrift:"4"`
	Tracking   int64 `thrift:"6"`
	// Rate is the number of commands in the latest complete second.
	Rate int64 `thrift:"5"`
}

// Totals are the statistics that only grow.
type Totals struct {
	Connections int64                   `thrift:"1"`
	InputBytes  int64                   `thrift:"2"`
	OutputBytes int64                   `thrift:"3"`
	Hits        int64                   `thrift:"4"`
	Misses      int64                   `thrift:"5"`
	Expired     int64                   `thrift:"6"`
	Commands    map[string]CommandStats `thrift:"7,opt"`
	Errors      map[string]int64        `thrift:"8,opt"`
}

func (t *Totals) add(o *Totals) {
	t.Connections += o.Connections
	t.InputBytes += o.InputBytes
	t.OutputBytes += o.OutputBytes
	t.Hits += o.Hits
	t.Misses += o.Misses
	t.Expired += o.Expired
	if t.Commands == nil {
		t.Commands, t.Errors = map[string]CommandStats{}, map[string]int64{}
	}
	for name, b := range o.Commands {
		a := t.Commands[name]
		t.Commands[name] = CommandStats{a.Calls + b.Calls, a.Nanos + b.Nanos, a.Rejected + b.Rejected, a.Failed + b.Failed}
	}
	for code, n := range o.Errors {
		t.Errors[code] += n
	}
}

func (l *Loop) stats() *Stats {
	l.CountRate(0, l.timers.Now())
	s := &Stats{Clients: int64(len(l.clients)), Rate: l.lastSecond, Totals: Totals{
		Connections: l.connections, InputBytes: l.InputBytes, OutputBytes: l.OutputBytes,
		Hits: l.Keyspace.Hits, Misses: l.Keyspace.Misses, Expired: l.Keyspace.Expired,
		Commands: map[string]CommandStats{}, Errors: maps.Clone(l.errors),
	}}
	commands := redis.Commands()
	for i := range commands {
		if counted := l.Commands[commands[i].ID]; counted != (CommandStats{}) {
			s.Totals.Commands[commands[i].Name] = counted
		}
	}
	for _, c := range l.clients {
		state := c.State()
		if state.Blocked {
			s.Blocked++
		}
		if state.Subscribed {
			s.Subscribed++
		}
		if state.Tracking {
			s.Tracking++
		}
	}
	return s
}

func (l *Loop) resetStats() {
	clear(l.Commands) // connections point into it
	clear(l.errors)
	l.connections, l.InputBytes, l.OutputBytes = 0, 0, 0
	l.Keyspace.Hits, l.Keyspace.Misses, l.Keyspace.Expired = 0, 0, 0
	h := &l.Server.history
	if l.first {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.latest, h.ended = nil, Totals{}
	}
}

// Sum adds up the statistics of reports.
func Sum(reports []Report) (sum Stats) {
	for i := range reports {
		if s := reports[i].Stats; s != nil {
			sum.Totals.add(&s.Totals)
			sum.Clients += s.Clients
			sum.Blocked += s.Blocked
			sum.Subscribed += s.Subscribed
			sum.Tracking += s.Tracking
			sum.Rate += s.Rate
		}
	}
	return sum
}

// history keeps the totals of servers that have fallen silent or restarted. Without them the sum
// would fall, and monitoring systems would take all of its value for new work.
type history struct {
	mu     sync.Mutex
	latest map[string]runTotals // by server
	ended  Totals               // of earlier runs
}

type runTotals struct {
	run int64
	Totals
}

// ClusterSum is Sum for the reports of all servers. Its totals include the last known ones of the
// servers that are missing or have restarted.
func (s *Server) ClusterSum(reports []Report) Stats {
	byServer := map[string][]Report{}
	for _, r := range reports {
		byServer[r.Server] = append(byServer[r.Server], r)
	}
	h := &s.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.latest == nil {
		h.latest = map[string]runTotals{}
	}
	for server, own := range byServer {
		if before := h.latest[server]; before.run != own[0].Run {
			h.ended.add(&before.Totals)
		}
		h.latest[server] = runTotals{own[0].Run, Sum(own).Totals}
	}
	sum := Sum(reports)
	sum.Totals = Totals{}
	sum.Totals.add(&h.ended)
	for _, t := range h.latest {
		sum.Totals.add(&t.Totals)
	}
	return sum
}
