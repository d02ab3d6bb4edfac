package scenario

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"pegasus/perf"
)

// traffic is one kind of request to one table.
type traffic struct {
	work perf.Workload
	// command makes it Redis traffic, with a key for each record. fill writes such a key.
	command, fill []string
	callers       int // in flight, if the load is closed
	// pipeline and pause are those of perf.RedisPool. A reader that pauses has no timeout.
	pipeline int
	pause    time.Duration
}

// situation is a load on benchTable that overloads the servers.
type situation struct {
	name string
	traffic
	// open offers multiples of the capacity. Otherwise a closed load runs beside the quiet table.
	open bool
}

// floodKeys is enough keys to reach every server.
const floodKeys = 32

const (
	floodKey = "flood:" + perf.RedisKey
	// computation takes less than a millisecond, so that a script stays on the event loop.
	computation = "local n = 0 for i = 1, 5000 do n = n + i end "
	increment   = "redis.call('INCR', KEYS[1]) "
	endlessLoop = "while true do end"
)

// The requests of the open loads are cheap to send and expensive to serve, because the generator
// shares the processors with the servers.
var situations = []situation{
	{name: "rate-reads", open: true, traffic: traffic{work: rows(perf.Count, 25_000, 1, 8), callers: 32}},
	{name: "rate-writes", open: true, traffic: traffic{work: rows(perf.MultiPut, 500, 500, 8), callers: 32}},
	{name: "rate-redis", open: true, traffic: traffic{
		work: keys(floodKeys), command: []string{"SORT_RO", floodKey, "LIMIT", "0", "10"}, fill: withNumbers(5000, "SADD", floodKey), callers: 16,
	}},
	{name: "scripts-looping-read", traffic: script("EVAL_RO", endlessLoop)},
	{name: "scripts-looping-write", traffic: script("EVAL", increment+endlessLoop)},
	{name: "scripts-short-read", traffic: script("EVAL_RO", computation+"return redis.call('EXISTS', KEYS[1])")},
	{name: "scripts-short-write", traffic: script("EVAL", computation+"return "+increment)},
	{name: "scans", traffic: traffic{work: rows(perf.TableScan, 2500, 1000, 100), callers: 64}},
	{name: "replies-native", traffic: traffic{work: rows(perf.MultiGet, 64, 64, 16<<10), callers: 64}},
	{name: "replies-fast", traffic: traffic{
		work: keys(floodKeys), command: []string{"GET", floodKey}, fill: []string{"SET", floodKey, strings.Repeat("v", 512<<10)}, callers: 64,
	}},
	{name: "replies-slow", traffic: traffic{
		work: keys(floodKeys), command: []string{"GET", floodKey}, fill: []string{"SET", floodKey, strings.Repeat("v", 70_000)}, callers: 450,
		pipeline: 200, pause: 500 * time.Millisecond,
	}},
}

// quietTraffic is the load of the quiet table, with its rates per second.
var quietTraffic = [...]struct {
	name string
	rate float64
	traffic
}{
	{"get", 200, traffic{work: smallRecords(perf.Get)}},
	{"set", 200, traffic{work: smallRecords(perf.Put)}},
	{"HGETALL", 40, traffic{work: keys(1), command: []string{"HGETALL", "hash"}, fill: withNumbers(2*5000, "HSET", "hash")}},
}

func keys(n uint64) perf.Workload {
	return perf.Workload{Records: n, KeySize: 16, ReadShare: 1, Distribution: perf.Uniform}
}

func smallRecords(kind perf.Kind) perf.Workload {
	w := keys(1000)
	w.Mix, w.ValueSize = perf.Mix{kind: 1}, 100
	return w
}

// rows is a workload on floodKeys hash keys with so many sort keys each.
func rows(kind perf.Kind, sortKeys, batch, valueSize int) perf.Workload {
	w := keys(uint64(floodKeys * sortKeys))
	w.Mix, w.SortKeys, w.Batch, w.ValueSize = perf.Mix{kind: 1}, sortKeys, batch, valueSize
	return w
}

func script(command, source string) traffic {
	return traffic{work: keys(floodKeys), command: []string{command, source, "1", floodKey}, callers: 64}
}

// withNumbers appends n numbers to a command.
func withNumbers(n int, command ...string) []string {
	for i := range n {
		command = append(command, strconv.Itoa(i))
	}
	return command
}

// endpoint tells clients where a table is, and how long to wait for it.
type endpoint struct {
	Metas, Redis []string
	Table        string
	Timeout      time.Duration
}

// config returns an open load of the given rate, or a closed load if that is 0.
func (t *traffic) config(e endpoint, rate float64) perf.Config {
	if t.pause > 0 {
		e.Timeout = patience
	}
	c := perf.Config{Conns: 1, Depth: t.callers, Work: t.work, Rate: rate, Timeout: e.Timeout, StepTimeout: patience}
	if rate > 0 { // with room for all requests that are due within a timeout, and for bursts
		inFlight := int(1.5*rate*e.Timeout.Seconds()) + 16
		c.Conns = 1 + inFlight/perf.MaxDepth
		c.Depth = inFlight / c.Conns
	}
	c.Driver = &perf.Pegasus{Metas: e.Metas, Table: e.Table, Timeout: e.Timeout, Repeat: true}
	if t.command != nil {
		c.Driver = &perf.RedisPool{Addresses: e.Redis, Database: e.Table, Command: t.command, Timeout: e.Timeout, Pipeline: t.pipeline, Pause: t.pause}
	}
	return c
}

// prepare writes the records that the traffic needs.
func (t *traffic) prepare(s *session, e endpoint) {
	if t.command != nil && t.fill == nil {
		return
	}
	e.Timeout = time.Minute
	writer := traffic{work: t.work, command: t.fill, callers: cmp.Or(t.callers, 1)}
	c := writer.config(e, 0)
	w := &c.Work
	if w.SortKeys <= 1 {
		s.preload(c)
		return
	}
	// Rows are written in batches that divide them, and that stay below limits.max_write.
	w.Mix, w.Distribution, w.Batch = perf.Mix{perf.MultiPut: 1}, perf.Sequential, min(500, 512<<10/w.ValueSize)
	c.Depth, c.Ops = 8, int64(w.Records)/int64(w.Batch)
	if m := s.perform(c); m.Failed > 0 {
		s.check(fmt.Errorf("writing the records: %v", m.Errors))
	}
}
