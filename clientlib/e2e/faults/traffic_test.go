package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"pegasus/clientlib"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/testenv"
)

// traffic is an open-loop load of native and Redis clients: operations start at a fixed rate,
// however long earlier ones take. Unlike load, it therefore measures latency and outages.
type traffic struct {
	trafficOptions
	t       *testing.T
	clients []*trafficClient
	rec     *recorder
	stop    func()

	mu      sync.Mutex
	samples []sample
}

type trafficOptions struct {
	partitions int
	interval   time.Duration // between two operations of a client on a partition
	timeout    time.Duration
	valueSize  int
}

// trafficClient is the native client, or the client of one host's Redis port.
type trafficClient struct {
	protocol string // also the prefix of its keys
	host     *netlab.Host
	perform  func(ctx context.Context, key string, o *op) error
}

func (c *trafficClient) String() string {
	if c.host == nil {
		return c.protocol
	}
	return c.protocol + " at " + c.host.Replica.Name
}

// stream is the operations of one client on one partition.
type stream struct {
	client *trafficClient
	part   int
}

func (s stream) String() string { return fmt.Sprintf("%v, partition %d", s.client, s.part) }

type sample struct {
	stream
	write      bool
	start, end time.Time
	err        error
}

// roundsPerKey keeps the history of a key small, also if all its operations overlap.
const roundsPerKey = 3

func (w *world) startTraffic(o trafficOptions, redisHosts []*netlab.Host) *traffic {
	w.t.Helper()
	tb, err := w.client.OpenTable(testcluster.Context(w.t), table)
	w.Must(err)
	tr := &traffic{trafficOptions: o, t: w.t, rec: newRecorder()}
	tr.clients = []*trafficClient{{protocol: "native", perform: func(ctx context.Context, key string, o *op) error { return perform(ctx, tb, key, o) }}}
	for _, h := range redisHosts {
		tr.clients = append(tr.clients, &trafficClient{"redis", h, w.newRedisClient(h.Redis, o.partitions).perform})
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { tr.generate(ctx, &running) })
	tr.stop = func() {
		cancel()
		running.Wait()
	}
	w.t.Cleanup(func() {
		tr.stop()
		if w.t.Failed() {
			tr.logErrors()
		}
	})
	return tr
}

// generate visits the partitions in turn. Registers alternate with counters, which show a write
// that was applied twice. Two of three operations are writes.
func (tr *traffic) generate(ctx context.Context, running *sync.WaitGroup) {
	tick := time.Tick(tr.interval / time.Duration(tr.partitions))
	for step := 0; ; step++ {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		round, part := step/tr.partitions, step%tr.partitions
		generation := round / roundsPerKey
		for i, c := range tr.clients {
			o := &op{worker: i}
			switch {
			case (round+i)%3 == 0:
				o.verb = opGet
			case (generation+part)%3 == 0:
				o.verb, o.by = opIncr, 1<<(round%roundsPerKey*len(tr.clients)+i) // the sum shows each addition
			default:
				o.verb, o.value = opSet, fmt.Sprintf("%d.%-*d", step, tr.valueSize, i)
			}
			key := keyIn(fmt.Sprintf("%s/%d.%d", c.protocol, part, generation), part, tr.partitions)
			running.Go(func() { tr.do(stream{c, part}, key, o) })
		}
	}
}

func (tr *traffic) do(on stream, key string, o *op) {
	s := sample{stream: on, write: o.verb != opGet, start: time.Now()}
	s.err = tr.record(on.client, key, o)
	s.end = time.Now()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.samples = append(tr.samples, s)
}

func (tr *traffic) record(c *trafficClient, key string, o *op) error {
	ctx, cancel := context.WithTimeout(context.Background(), tr.timeout)
	defer cancel()
	o.from = tr.rec.now()
	err := c.perform(ctx, key, o)
	o.maybe = errors.Is(err, clientlib.ErrUnknownOutcome)
	if err == nil || o.maybe {
		tr.rec.add(key, o)
	}
	return err
}

// check ends the traffic, reads every key once more, and checks the histories. A lost write makes
// that read illegal.
func (tr *traffic) check() {
	tr.t.Helper()
	tr.stop()
	if i := slices.IndexFunc(tr.samples, func(s sample) bool { return s.client.host == nil && unknownBeforeDeadline(s.err) }); i >= 0 {
		tr.t.Errorf("%v: an unknown outcome before the deadline: %v", tr.samples[i].stream, tr.samples[i].err)
	}
	keys := slices.Sorted(maps.Keys(tr.rec.keys))
	var readers errgroup.Group
	readers.SetLimit(16)
	for _, key := range keys {
		c := tr.clients[slices.IndexFunc(tr.clients, func(c *trafficClient) bool { return strings.HasPrefix(key, c.protocol) })]
		readers.Go(func() error {
			return testenv.Poll(testcluster.Timeout, func() error { return tr.record(c, key, &op{worker: -1, verb: opGet}) })
		})
	}
	if err := readers.Wait(); err != nil {
		tr.t.Errorf("the final read of a key: %v", err)
	}
	bad, total := tr.rec.check()
	for _, b := range bad {
		tr.t.Error(b)
	}
	tr.t.Logf("checked %d operations on %d keys", total, len(keys))
}

var numbers = regexp.MustCompile(`\b\d[\d.:]*`)

const clockFormat = "15:04:05.000"

// logErrors groups the failures by protocol and message, and logs the period of each group.
func (tr *traffic) logErrors() {
	groups := map[string][]time.Time{}
	for _, s := range tr.samples {
		if s.err != nil {
			text, _, _ := strings.Cut(numbers.ReplaceAllString(s.err.Error(), "N"), ";")
			_, cause, native := strings.Cut(text, table+": ")
			if native {
				text = cause
			}
			text = s.client.protocol + ": " + text
			groups[text] = append(groups[text], s.start)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(groups)) {
		starts := groups[text]
		first, last := slices.MinFunc(starts, time.Time.Compare), slices.MaxFunc(starts, time.Time.Compare)
		tr.t.Logf("%s to %s: %d x %s", first.Format(clockFormat), last.Format(clockFormat), len(starts), text)
	}
}

// view is a selection of the traffic's streams.
type view struct {
	traffic *traffic
	streams map[stream]bool
}

// where selects the streams for which keep returns true.
func (tr *traffic) where(keep func(stream) bool) view {
	v := view{tr, map[stream]bool{}}
	for _, c := range tr.clients {
		for part := range tr.partitions {
			if s := (stream{c, part}); keep(s) {
				v.streams[s] = true
			}
		}
	}
	return v
}

// without leaves out the Redis ports of some hosts, as a load balancer would.
func (tr *traffic) without(hosts ...*netlab.Host) view {
	return tr.where(func(s stream) bool { return !slices.Contains(hosts, s.client.host) })
}

// since returns the finished operations that started at or after a time, in the order of their
// start.
func (v view) since(from time.Time) (list []sample) {
	v.traffic.mu.Lock()
	all := v.traffic.samples
	v.traffic.mu.Unlock()
	for _, s := range all {
		if !s.start.Before(from) && v.streams[s.stream] {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b sample) int { return a.start.Compare(b.start) })
	return list
}

// failures returns the failed operations that started at or after a time.
func (v view) failures(from time.Time) []sample {
	return slices.DeleteFunc(v.since(from), func(s sample) bool { return s.err == nil })
}

// awaitService waits until every stream has acknowledged a write that started after from and after
// its last failure, and has had no failure for the time calm since. It returns the time of the
// last of these acknowledgements, measured from from.
func (v view) awaitService(from time.Time, calm time.Duration) time.Duration {
	t := v.traffic.t
	t.Helper()
	var slowest sample
	testenv.Succeeds(t, "all clients to be served on all partitions", func() error {
		first := map[stream]sample{}
		for _, s := range v.since(from) {
			if known, ok := first[s.stream]; s.err != nil || s.write && (!ok || known.err != nil) {
				first[s.stream] = s
			}
		}
		slowest = sample{}
		for on := range v.streams {
			switch s, ok := first[on]; {
			case !ok || s.err != nil:
				return fmt.Errorf("%v: %w", on, cmp.Or(s.err, errors.New("no write has finished")))
			case s.end.After(slowest.end):
				slowest = s
			}
		}
		if time.Since(slowest.end) < calm {
			return fmt.Errorf("%v has failed recently", slowest.stream)
		}
		return nil
	})
	if calm > 0 {
		t.Logf("the last to be served, after %v: %v", slowest.end.Sub(from).Round(time.Millisecond), slowest.stream)
	}
	return slowest.end.Sub(from)
}

// writeP99 waits for the writes that start within a period, and returns their 99th percentile. A
// failed write counts with the timeout.
func (v view) writeP99(from time.Time, period time.Duration) time.Duration {
	to := from.Add(period)
	hold(time.Until(to.Add(v.traffic.timeout)))
	var times []time.Duration
	for _, s := range v.since(from) {
		switch {
		case !s.write || s.start.After(to):
		case s.err != nil:
			times = append(times, v.traffic.timeout)
		default:
			times = append(times, s.end.Sub(s.start))
		}
	}
	if len(times) == 0 {
		v.traffic.t.Fatalf("no write started within %v", period)
	}
	slices.Sort(times)
	return quantile(times, 0.99)
}
