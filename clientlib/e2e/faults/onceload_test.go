package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

type protocol string

const (
	native protocol = "Go"
	redis  protocol = "Redis"
)

// redisWait is the shortest time for which a Redis port holds a command before it gives up.
const redisWait = 4 * time.Second

// place selects keys by their table, and by their partition after a split.
type place struct {
	table string
	part  int
}

// onceLoad is the clients of one round of TestExactlyOnce.
type onceLoad struct {
	*failoverLab
	name    string
	victim  *netlab.Host
	ctx     context.Context
	abort   context.CancelFunc
	callers []*caller
	endings []func() // each ends a workload, and checks its results

	hurry    atomic.Bool // the callers do not rest, so that a fault meets writes at every stage
	stopping atomic.Bool
}

// caller sends one request, or one pipeline, at a time. It ends at its first error.
type caller struct {
	place
	role     string
	protocol protocol
	host     *netlab.Host // of a Redis client
	conn     *redisConn
	blocks   bool // it waits for other callers, and they end it
	probes   bool // it belongs to a register, whose calls do not count as writes in flight

	answered atomic.Int64
	ended    chan struct{}

	// Valid after the end.
	calls []attempt
	err   error
}

// wrongReply is an error that no outage excuses.
type wrongReply struct{ error }

func wrongf(format string, args ...any) error { return wrongReply{fmt.Errorf(format, args...)} }

func (l *failoverLab) startOnceLoad(name string, victim *netlab.Host, places []place) *onceLoad {
	load := &onceLoad{failoverLab: l, name: name, victim: victim}
	load.ctx, load.abort = context.WithCancel(context.Background())
	survivors := l.net.Except(victim)
	for _, p := range places {
		load.redisCounter(p, "counter", survivors)
		load.redisCounter(p, "victim's counter", []*netlab.Host{victim})
		load.queue(p, survivors)
		load.register(p, survivors[0])
		for _, h := range survivors {
			load.orderedPipeline(p, h)
		}
		if p.table != singleTable {
			load.nativeWrites(p)
		}
	}
	return load
}

// key returns a new key of a place.
func (l *onceLoad) key(p place, name string) string {
	return keyIn(fmt.Sprintf("%d/%d/%s", l.rounds, p.part, name), p.part, 2*splitPartitions)
}

// start runs a caller. step gets the numbers from 1 on, and returns false to end the caller.
func (l *onceLoad) start(c *caller, step func(n int) (more bool, err error)) *caller {
	const rest = 40 * time.Millisecond
	c.ended = make(chan struct{})
	l.callers = append(l.callers, c)
	go func() {
		defer close(c.ended)
		for more := true; more && c.err == nil && l.ctx.Err() == nil && (c.blocks || !l.stopping.Load()); {
			from := time.Now()
			more, c.err = step(len(c.calls) + 1)
			c.calls = append(c.calls, attempt{from, time.Now(), c.err})
			c.answered.Add(1)
			if !c.blocks && !l.hurry.Load() {
				hold(rest)
			}
		}
	}()
	return c
}

// redisCaller returns a caller that is connected to a host, and has selected the table.
func (l *onceLoad) redisCaller(p place, role string, h *netlab.Host) *caller {
	l.t.Helper()
	c := &caller{place: p, role: role + " at " + h.Replica.Name, protocol: redis, host: h}
	testenv.Succeeds(l.t, "a connection to "+h.Replica.Name, func() (err error) {
		if idle := l.idle[h]; len(idle) > 0 {
			c.conn, l.idle[h] = idle[0], idle[1:]
		} else if c.conn, err = l.dialRedis(testcluster.Context(l.t), h.Redis); err != nil {
			return err
		}
		if _, err = c.conn.pipeline([]string{"SELECT", p.table}); err != nil {
			c.conn.Close()
		}
		return err
	})
	return c
}

// release keeps the connection of a caller for the next round, unless a fault has affected it.
func (l *onceLoad) release(c *caller) {
	if c.err == nil && c.host != l.victim {
		l.idle[c.host] = append(l.idle[c.host], c.conn)
	} else {
		c.conn.Close()
	}
}

// inspect runs a command for a check.
func (l *onceLoad) inspect(p place, command ...string) (reply resp.Reply) {
	l.t.Helper()
	testenv.Succeeds(l.t, strings.Join(command, " "), func() error {
		c := l.redisCaller(p, "check", l.net.Except(l.victim)[0])
		defer l.release(c)
		reply, c.err = c.conn.last(command)
		return c.err
	})
	return reply
}

// awaitProgress waits until every caller has finished a call that began after this one. It does not
// wait for the victim's clients, or for consumers, which compete for their jobs.
func (l *onceLoad) awaitProgress() {
	l.t.Helper()
	goals := make([]int64, len(l.callers))
	for i, c := range l.callers {
		goals[i] = c.answered.Load() + 2
	}
	testenv.Succeeds(l.t, "the clients of "+l.name, func() error {
		for i, c := range l.callers {
			select {
			case <-c.ended:
			default:
				if c.host != l.victim && !c.blocks && c.answered.Load() < goals[i] {
					return fmt.Errorf("%s in %v gets no reply", c.role, c.place)
				}
			}
		}
		return nil
	})
}

// finish ends the callers, and reports their errors and all wrong results.
func (l *onceLoad) finish() {
	l.t.Helper()
	l.stopping.Store(true)
	for _, end := range l.endings {
		end()
	}
	awaitCallers(l.callers...)
	// On a busy machine a failover can outlast the wait of a Redis port.
	outlasted := !timed() && l.longest(redis) >= redisWait
	for _, c := range l.callers {
		if c.conn != nil {
			l.release(c)
		}
		_, wrong := c.err.(wrongReply)
		if excused := c.host == l.victim || c.protocol == redis && outlasted; c.err != nil && (wrong || !excused) {
			call := c.calls[len(c.calls)-1]
			l.t.Errorf("%s: %s in %v, call %d at %s, after %v: %v", l.name, c.role, c.place, len(c.calls), call.from.Format(clockFormat),
				call.to.Sub(call.from).Round(time.Millisecond), c.err)
		}
	}
	for _, c := range l.idle[l.victim] {
		c.Close()
	}
	delete(l.idle, l.victim)
}

// awaitCallers waits for the end of callers, and returns the number of those that have failed.
func awaitCallers(callers ...*caller) (failed int) {
	for _, c := range callers {
		<-c.ended
		if c.err != nil {
			failed++
		}
	}
	return failed
}

func (l *onceLoad) report(p place, subject string, err error) {
	l.t.Helper()
	if err != nil {
		l.t.Errorf("%s: %s in %v: %v", l.name, subject, p, err)
	}
}

// writers returns the callers whose calls last only as long as their writes.
func (l *onceLoad) writers(p protocol) []*caller {
	return slices.DeleteFunc(slices.Clone(l.callers), func(c *caller) bool {
		return c.protocol != p || c.blocks || c.probes || c.host == l.victim
	})
}

// interrupted reports whether a write was in flight at a time.
func (l *onceLoad) interrupted(at place, p protocol, fault time.Time) bool {
	return slices.ContainsFunc(l.writers(p), func(c *caller) bool {
		return c.place == at && slices.ContainsFunc(c.calls, func(a attempt) bool { return a.from.Before(fault) && a.to.After(fault) })
	})
}

func (l *onceLoad) longest(p protocol) (longest time.Duration) {
	for _, c := range l.writers(p) {
		for _, a := range c.calls {
			longest = max(longest, a.to.Sub(a.from))
		}
	}
	return longest.Round(10 * time.Millisecond)
}

func (l *onceLoad) requests() (n int) {
	for _, c := range l.callers {
		n += len(c.calls)
	}
	return n
}

// collected is a list to which several callers add.
type collected[T any] struct {
	mu   sync.Mutex
	list []T
}

func (c *collected[T]) add(item T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list, item)
}
