package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// probeTimeout bounds one attempt of a probe, and with it how exactly the end of an outage is
// known. Only make faults measures that: on a busy machine an ordinary write takes longer.
func probeTimeout() time.Duration {
	if duration() > 0 {
		return 50 * time.Millisecond
	}
	return patientTimeout()
}

// probePause lies between two attempts, so that the probes leave the processors to the servers.
const probePause = 2 * time.Millisecond

// attempt is one read or write of a probe.
type attempt struct {
	from, to time.Time
	err      error
}

// probe reads from one partition or writes to it, one attempt at a time.
type probe struct {
	mu   sync.Mutex
	list []attempt
	quit chan struct{}
	wg   sync.WaitGroup
}

func startProbe(tb *clientlib.Table, part int, reads bool) *probe {
	p := &probe{quit: make(chan struct{})}
	key := []byte(keyIn("probe", part, tb.Partitions()))
	p.wg.Add(1)
	go func() {
		defer p.wg.Done()
		for {
			select {
			case <-p.quit:
				return
			default:
			}
			ctx, cancel := context.WithTimeout(context.Background(), probeTimeout())
			a := attempt{from: time.Now()}
			if reads {
				_, a.err = tb.Get(ctx, key, sortKey)
			} else {
				a.err = tb.Set(ctx, key, sortKey, []byte("v"))
			}
			a.to = time.Now()
			cancel()
			p.mu.Lock()
			p.list = append(p.list, a)
			p.mu.Unlock()
			time.Sleep(probePause)
		}
	}()
	return p
}

func (p *probe) end() []attempt {
	close(p.quit)
	p.wg.Wait()
	return p.list
}

// served returns when a number of attempts that began after a moment have succeeded without a
// failure between them.
func (p *probe) served(after time.Time, n int) error {
	return testenv.Poll(testcluster.Timeout, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		row := 0
		for i := len(p.list) - 1; i >= 0 && row < n; i-- {
			if a := &p.list[i]; a.err != nil || a.from.Before(after) {
				return fmt.Errorf("%d attempts in a row were answered, the last error is %w", row, lastError(p.list))
			}
			row++
		}
		if row < n {
			return fmt.Errorf("only %d attempts", row)
		}
		return nil
	})
}

func lastError(list []attempt) error {
	for _, a := range slices.Backward(list) {
		if a.err != nil {
			return a.err
		}
	}
	return errors.New("none")
}

// outageOf measures what an event at a moment did to one partition. failed is the time from the
// first attempt that failed (its start) to the first one after it that succeeded (its end), 0 when
// none failed; stall the longest time without a success around the event.
func outageOf(list []attempt, event time.Time) (failed, stall time.Duration) {
	var first, last time.Time
	for _, a := range list {
		switch {
		case a.err == nil:
			if !last.IsZero() && a.to.After(event) {
				stall = max(stall, a.to.Sub(last))
			}
			last = a.to
			if !first.IsZero() && failed == 0 {
				failed = a.to.Sub(first)
			}
		case first.IsZero() && a.to.After(event):
			first = a.from
		}
	}
	return failed, stall
}

// row is one line of the table that the test prints.
type row struct {
	event         string
	failed, stall []time.Duration
}

func (r *row) add(failed, stall time.Duration) {
	r.failed, r.stall = append(r.failed, failed), append(r.stall, stall)
}

func median(list []time.Duration) time.Duration {
	slices.Sort(list)
	return list[len(list)/2]
}

func print(rows []*row) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(w, "event\tsamples\tfirst failed to first succeeded: median\t9 of 10\tworst\tlongest time without a success: median\t9 of 10\tworst\t\n")
	for _, r := range rows {
		if len(r.failed) == 0 {
			continue
		}
		ms := func(d time.Duration) string { return fmt.Sprintf("%d ms", d.Milliseconds()) }
		slices.Sort(r.failed)
		slices.Sort(r.stall)
		most := (len(r.failed)*9 + 9) / 10
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t\n", r.event, len(r.failed), ms(median(r.failed)), ms(r.failed[most-1]), ms(slices.Max(r.failed)),
			ms(median(r.stall)), ms(r.stall[most-1]), ms(slices.Max(r.stall)))
	}
	w.Flush()
	return b.String()
}

const servedInARow = 20

// settling is longer than the grace of a server that was started just now: until it is over, that
// one accuses nobody.
const settling = 3 * time.Second

// watched is a partition that is read from, or written to, while something happens; r takes what
// that did.
type watched struct {
	part  int
	reads bool
	r     *row
}

// watch has a probe on each while something happens.
func (w *world) watch(list []watched, event func()) {
	w.t.Helper()
	tb, err := w.client.OpenTable(testcluster.Context(w.t), table)
	w.Must(err)
	start := time.Now()
	probes := make([]*probe, len(list))
	for i, it := range list {
		probes[i] = startProbe(tb, it.part, it.reads)
	}
	for _, p := range probes {
		err = cmp.Or(err, p.served(start, servedInARow))
	}
	at := time.Now()
	if err == nil {
		event()
		began := time.Now()
		for _, p := range probes {
			err = cmp.Or(err, p.served(began, servedInARow))
		}
	}
	for i, p := range probes {
		failed, stall := outageOf(p.end(), at)
		list[i].r.add(failed, stall)
	}
	w.Must(err)
}

// loss is what something that happens to a server does to the partitions that it leads and to those
// that it follows in.
type loss struct{ ledReads, ledWrites, followedReads, followedWrites row }

func newLoss(event string) *loss {
	return &loss{
		row{event: event + ": reads where it led"}, row{event: event + ": writes where it led"},
		row{event: event + ": reads where it followed"}, row{event: event + ": writes where it followed"},
	}
}

func (l *loss) rows() []*row {
	return []*row{&l.ledReads, &l.ledWrites, &l.followedReads, &l.followedWrites}
}

// lose watches all partitions while something happens to a server.
func (w *world) lose(victim string, l *loss, event func()) {
	w.t.Helper()
	leads := w.leads(victim)
	var list []watched
	for _, part := range everything() {
		reads, writes := &l.followedReads, &l.followedWrites
		if slices.Contains(leads, part) {
			reads, writes = &l.ledReads, &l.ledWrites
		}
		list = append(list, watched{part, true, reads}, watched{part, false, writes})
	}
	w.watch(list, event)
}

// pick returns the server that leads most partitions for an even number, and for an odd one that
// which leads fewest.
func (w *world) pick(i int) string {
	w.t.Helper()
	all := w.Names(onebox.Replica)
	count := map[string]int{}
	for _, n := range w.primaries() {
		count[n]++
	}
	slices.SortStableFunc(all, func(a, b string) int { return count[b] - count[a] })
	return all[i%2*(replicas-1)]
}

// TestFailOverTimes prints for how long partitions cannot be read and written when a server is
// killed or stands still, and when a primary is asked to hand over. It judges nothing but that
// service comes back.
func TestFailOverTimes(t *testing.T) {
	testcluster.ShortLeases(t)
	kills, pauses, moves := replicas, 0, 2*replicas
	if duration() > 0 {
		kills, pauses, moves = 21, 3, 10
	}
	w := open(t, onebox.Options{})
	killed, paused := newLoss("kill -9"), newLoss("stands still")
	moved := &row{event: "hand-over on request: writes"}
	for i := range kills {
		hold(settling)
		victim := w.pick(i)
		w.lose(victim, killed, func() { w.Must(w.Kill(victim)) })
		w.Must(w.Start(victim))
		w.Settle()
	}
	for i := range pauses {
		hold(settling)
		victim := w.pick(i)
		w.lose(victim, paused, func() { w.Must(w.Pause(victim)) })
		w.Must(w.Resume(victim))
		w.Settle()
	}
	for i := range moves {
		part := i % partitions
		w.watch([]watched{{part, false, moved}}, func() { w.handOver(part) })
	}
	t.Logf("\n%s", print(append(append(killed.rows(), paused.rows()...), moved)))
	if n := len(killed.ledWrites.failed) + len(killed.followedWrites.failed); n != kills*partitions {
		t.Errorf("%d samples of %d kills", n, kills)
	}
}

// handOver asks for another primary of a partition and returns when meta shows it.
func (w *world) handOver(part int) {
	w.t.Helper()
	w.Settle()
	var members []*onebox.Node
	testenv.Eventually(w.t, "a secondary", func() bool {
		members = w.Members(table)[part]
		return len(members) > 1
	})
	w.makePrimary(table, part, members[1])
}

func TestHandOver(t *testing.T) { simulate(t, time.Millisecond, testHandOver) }

func testHandOver(t *testing.T) {
	w, l := begin(t, onebox.Options{})
	for range 2 {
		for _, part := range everything() {
			w.handOver(part)
			w.Must(l.progress(part))
		}
	}
	w.settledWithReceipts(l)
}

func TestOutageOf(t *testing.T) {
	t.Parallel()
	zero := time.Now()
	at := func(ms int) time.Time { return zero.Add(time.Duration(ms) * time.Millisecond) }
	bad := errors.New("bad")
	list := []attempt{
		{at(0), at(10), nil}, {at(10), at(20), nil}, {at(20), at(35), bad}, {at(35), at(80), bad}, {at(80), at(100), nil},
		{at(100), at(110), nil},
	}
	if failed, stall := outageOf(list, at(15)); failed != 80*time.Millisecond || stall != 80*time.Millisecond {
		t.Errorf("failed for %v, stalled for %v", failed, stall)
	}
	list = []attempt{{at(0), at(10), nil}, {at(10), at(50), nil}, {at(50), at(55), nil}}
	if failed, stall := outageOf(list, at(15)); failed != 0 || stall != 40*time.Millisecond {
		t.Errorf("failed for %v, stalled for %v", failed, stall)
	}
}
