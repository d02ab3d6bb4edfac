package pubsub

import (
	"time"

	"pegasus/netcore/proto"
)

// Patience is how long a broadcast waits for a server. It is below the request timeout, so that a
// server that hangs does not fail the commands that publish.
const Patience = 2 * time.Second

// InquiryPatience replaces Patience for an inquiry, because clients send INFO when they connect.
const InquiryPatience = time.Second

// inquirySilence is how long inquiries do not wait for a silent server. They are rare, so no answer
// may show that it is back.
const inquirySilence = 5 * time.Second

// Inquiries is the Request.Table of inquiries, so that their shorter wait affects no table.
const Inquiries = "\x00inquiries"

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
	Now() int64
}

// Cluster broadcasts the requests of an event loop. The zero value is ready once Host is set.
type Cluster struct {
	Host Host

	// silent has the tables for which a server has exceeded Patience since its latest answer.
	silent map[string]map[string]bool
	behind map[tableAt]int64 // until when a report of Result.Behind counts
	// unawaited counts the unanswered calls that no command waits for.
	unawaited map[tableAt]int
	// unanswered counts all calls of each table.
	unanswered map[string]int
	overrun    int // entries of unawaited that have reached maxUnawaited
}

// tableAt is the queue of a table on a server; "" is this one.
type tableAt struct{ table, address string }

// behindFor is how long a report of Result.Behind counts, unless a later result withdraws it.
const behindFor = time.Second

// maxUnawaited is the number of unanswered calls from which a server counts as behind without a
// report. It is a fifth of the requests that a link holds for all tables.
const maxUnawaited = 2000

// Congested reports whether a server is behind with the messages of a table. The table's writes
// then wait, because those that only cause notifications do not wait for their broadcast.
func (c *Cluster) Congested(table string) bool {
	if c.overrun > 0 {
		for _, server := range c.Host.Servers() {
			if server.Alive && c.unawaited[tableAt{table, server.Address}] >= maxUnawaited {
				return true
			}
		}
	}
	if len(c.behind) == 0 {
		return false
	}
	for at, until := range c.behind {
		if until <= c.Host.Now() {
			delete(c.behind, at)
		} else if at.table == table {
			return true
		}
	}
	return false
}

func (c *Cluster) report(at tableAt, behind bool) {
	if !behind {
		delete(c.behind, at)
		return
	}
	if c.behind == nil {
		c.behind = map[tableAt]int64{}
	}
	c.behind[at] = c.Host.Now() + int64(behindFor)
}

// count adds 1 or -1 to the unawaited calls of a table to a server.
func (c *Cluster) count(at tableAt, calls int) {
	if c.unawaited == nil {
		c.unawaited = map[tableAt]int{}
	}
	before := c.unawaited[at]
	c.unawaited[at] = before + calls
	if before+calls == 0 {
		delete(c.unawaited, at)
	}
	if max(before, before+calls) == maxUnawaited {
		c.overrun += calls
	}
}

// Broadcast passes a request to all hubs of the cluster, and calls done, unless it is nil, with the
// sum of their results. Servers that are dead or silent get the request too, because they may be
// back already, but their results are not awaited. The request must not be modified afterwards.
func (c *Cluster) Broadcast(r *Request, done func(*Result)) {
	b := &broadcast{cluster: c, table: r.Table, done: done, awaited: map[string]bool{"": true}}
	var args []byte
	for _, server := range c.Host.Servers() {
		if args == nil {
			args = proto.AppendArgs(nil, r, 1)
		}
		at := tableAt{r.Table, server.Address}
		awaited := done != nil && server.Alive && !c.silent[server.Address][r.Table]
		if awaited {
			b.awaited[server.Address] = true
		} else {
			c.count(at, 1)
		}
		if c.unanswered == nil {
			c.unanswered = map[string]int{}
		}
		c.unanswered[r.Table]++
		c.Host.Call(server, args, func(encoded []byte) {
			if c.unanswered[r.Table]--; c.unanswered[r.Table] == 0 {
				delete(c.unanswered, r.Table)
			}
			if !awaited {
				c.count(at, -1)
			}
			result := new(Result)
			if encoded != nil {
				delete(c.silent, server.Address)
			}
			if encoded == nil || proto.UnmarshalArgs(encoded, result) != nil {
				result = new(Result)
			} else {
				c.report(at, result.Behind)
			}
			result.nameReports(server.Address)
			b.answered(server.Address, result)
		})
	}
	c.Host.Local(r, func(result *Result) {
		c.report(tableAt{r.Table, ""}, result.Behind)
		result.nameReports("")
		b.answered("", result)
	})
	if b.done != nil {
		patience := Patience
		if r.Inquiry != nil {
			patience = InquiryPatience
		}
		b.cancel = c.Host.After(patience, b.giveUp)
	}
}

// Flush calls done once the hubs have had the earlier requests of a table, as far as Broadcast waits
// for them. r is an empty request of that table.
func (c *Cluster) Flush(r *Request, done func()) {
	if c.unanswered[r.Table] == 0 {
		done()
		return
	}
	c.Broadcast(r, func(*Result) { done() })
}

// nameReports labels the reports of a server with its address in routes, or "" for this server. The
// sender's own label is its IP address, which earlier releases expect but which need not be unique.
func (r *Result) nameReports(address string) {
	for i := range r.Reports {
		r.Reports[i].Server = address
	}
}

// broadcast collects the results of a request.
type broadcast struct {
	cluster *Cluster
	table   string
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
	delete(b.awaited, address)
	if len(b.awaited) == 0 {
		if b.cancel != nil {
			b.cancel()
		}
		b.finish()
	}
}

func (b *broadcast) giveUp() {
	c := b.cluster
	if c.silent == nil {
		c.silent = map[string]map[string]bool{}
	}
	for address := range b.awaited {
		if c.silent[address] == nil {
			c.silent[address] = map[string]bool{}
		}
		c.silent[address][b.table] = true
		if b.table == Inquiries {
			c.Host.After(inquirySilence, func() { delete(c.silent[address], Inquiries) })
		}
	}
	b.finish()
}

func (b *broadcast) finish() {
	done := b.done
	b.done = nil
	done(&b.sum)
}
