package scenario

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/clientlib"
	"pegasus/perf"
)

// The scans scenario measures the effect of a full scan on the latency of gets. Three phases take
// turns: gets alone, beside a scan, and beside a process that only uses the CPU as the scan's
// client does, because on a shared machine some of the harm is the client's. Both are child
// processes, so that they do not disturb this one.

// quietShare is the percentage of the processors that other processes may use in a round that
// counts. Tail latencies show everything else that a machine does.
var quietShare = 5.0

const (
	scanRounds    = 7
	maxScanRounds = 40
	// The search for the rate of gets begins at scanPeakShare of the peak, and halves it until
	// scanFree of the processors are idle: the subject is not the limit of the machine.
	scanPeakShare = 0.2
	scanFree      = 0.5
	minScanRate   = 500.0
)

var scanPhases = [...]string{"alone", "beside a scan", "beside its client"}

func scans(s *session, t *target) {
	chooseRate(s, &t.config)
	var scan scanReport
	s.check(scan.run(s.ctx, t.config, io.Discard, "--duration", s.config.Duration.String(), "--ops", fmt.Sprint(s.config.Ops)))
	s.record(t, "none", &sample{extra: scan.values()})
	others := [len(scanPhases)]func(context.Context, io.Writer) error{
		1: func(ctx context.Context, out io.Writer) error {
			return scan.run(ctx, t.config, out, "--duration", "1h")
		},
		2: func(ctx context.Context, out io.Writer) error {
			return child(ctx, self(), out, nil, "--burn", scan.bursts().String(), "--duration", "1h")
		},
	}
	var tails [len(scanPhases)][]float64
	for round := 0; round < maxScanRounds && len(tails[0]) < scanRounds; round++ {
		with, quiet := tails, true
		for i, phase := range scanPhases {
			m := s.measure(t, load{name: phase, measure: func(_ *target, c perf.Config) *sample {
				m := metered(func() *sample { return performBeside(s, c, others[i]) })
				if i == 1 {
					maps.Copy(m.extra, scan.values())
				}
				return m
			}})
			with[i], quiet = append(with[i], p99(m)), quiet && m.extra[othersShare] <= quietShare
		}
		if quiet {
			tails = with
		}
	}
	for i, phase := range scanPhases[1:] {
		v, err := perf.Judge(tails[0], tails[i+1], 0.25)
		if err != nil {
			s.printf("no conclusion: only %d of %d rounds were quiet", len(tails[0]), maxScanRounds)
			return
		}
		s.printf("p99 %s: %.0f us, alone: %.0f us; the median of the pairs' ratios is %.2f, +-%.2f", phase, v.Head, v.Base, v.Ratio, v.Error)
	}
}

// chooseRate writes the records and finds the rate of gets, unless it is given.
func chooseRate(s *session, c *perf.Config) {
	c.Work.Mix = perf.Mix{perf.Get: 1}
	closed := *c
	closed.Preload, closed.Rate = true, 0
	peak := s.perform(closed)
	if c.Warmup = min(c.Warmup, time.Second); c.Rate > 0 {
		return
	}
	c.Rate = scanPeakShare * peak.PerSec
	for c.Rate > minScanRate && busy(s.perform(*c)) > 100*(1-scanFree) {
		c.Rate /= 2
	}
}

// performBeside measures c while another process runs, unless other is nil. That process begins
// earlier and ends later, because starting a program disturbs more than anything measured here.
func performBeside(s *session, c perf.Config, other func(context.Context, io.Writer) error) *sample {
	if other == nil {
		return s.perform(c)
	}
	ctx, end := context.WithCancel(s.ctx)
	ended, working := make(chan error, 1), make(outputSignal, 1)
	go func() { ended <- other(ctx, working) }()
	select {
	case <-working:
		defer func() { s.check(<-ended) }()
	case err := <-ended:
		s.check(errors.Join(errors.New("the other process ended before the measurement"), err))
	}
	defer end()
	return s.perform(c)
}

// outputSignal receives a value when a child process writes. A child prints an empty line once it
// is working.
type outputSignal chan struct{}

func (s outputSignal) Write(p []byte) (int, error) {
	select {
	case s <- struct{}{}:
	default:
	}
	return len(p), nil
}

// The columns that metered fills, in percent of all processors.
const (
	ourShare    = "processors %"
	othersShare = "others %"
)

// metered adds to a measurement the CPU use of this program, its servers and its children, and that
// of all other processes. The warm-up is assumed to use as much as the measured phase.
func metered(measure func() *sample) *sample {
	began, machine, children := time.Now(), machineBusy(), usedBy(unix.RUSAGE_CHILDREN)
	m := measure()
	percent := time.Since(began).Seconds() * float64(runtime.NumCPU()) / 100
	m.extra[ourShare] = busy(m) + (usedBy(unix.RUSAGE_CHILDREN)-children).Seconds()/percent
	m.extra[othersShare] = max(0, (machineBusy()-machine).Seconds()/percent-m.extra[ourShare])
	return m
}

// busy is the percentage of all processors that the servers and the measuring client used.
func busy(m *sample) float64 {
	return 100 * (cores(serverCPU)(m) + cores(clientCPU)(m)) / float64(runtime.NumCPU())
}

// userHZ is the unit of /proc/stat on every Linux that Go runs on.
const userHZ = 100

// machineBusy is what all processors have worked since the machine started; 0 where that cannot be
// told.
func machineBusy() time.Duration {
	raw, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0
	}
	var user, nice, system, idle, iowait, irq, softirq int64
	if _, err := fmt.Sscanf(string(raw), "cpu %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq); err != nil {
		return 0
	}
	return time.Duration(user+nice+system+irq+softirq) * time.Second / userHZ
}

// scanReport is what the process of a scan prints.
type scanReport struct {
	Rows    int64         `json:"rows"`
	Batches int64         `json:"batches"`
	Took    time.Duration `json:"took_ns"`
	CPU     time.Duration `json:"cpu_ns"` // of the client
}

func (r *scanReport) values() values {
	return values{"rows scanned/s": float64(r.Rows) / r.Took.Seconds(), "scan's client %": 100 * r.CPU.Seconds() / r.Took.Seconds()}
}

// bursts uses as much of a processor as the client did: one burst per batch.
func (r *scanReport) bursts() *bursts {
	return &bursts{
		perSecond: max(1, int(float64(r.Batches)/r.Took.Seconds())),
		each:      time.Duration(max(1, r.CPU.Microseconds()/max(1, r.Batches))) * time.Microsecond,
	}
}

// run scans the table in a child process, until the flags in bound or ctx end it. The output is
// also written to watcher.
func (r *scanReport) run(ctx context.Context, c perf.Config, watcher io.Writer, bound ...string) error {
	args := append([]string{"--full-scan", "--metas", strings.Join(c.Metas, ","), "--table", c.Table}, bound...)
	var out bytes.Buffer
	if err := child(ctx, self(), io.MultiWriter(&out, watcher), nil, args...); err != nil {
		return err
	}
	return json.Unmarshal(out.Bytes(), r)
}

// scanRepeatedly is the child process of a scan.
func scanRepeatedly(s *session) {
	s.withTable(&target{config: s.config}, func(t *clientlib.Table) error {
		var r scanReport
		ctx, before, begin := s.ctx, usedBy(unix.RUSAGE_SELF), time.Now()
		if s.config.Ops == 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, s.config.Duration)
			defer cancel()
		}
		for pass := 0; ctx.Err() == nil && (s.config.Ops == 0 || r.Batches < s.config.Ops); pass++ {
			if pass == 1 {
				s.printf("") // see outputSignal
			}
			rows, batches, err := perf.FullScan(ctx, t)
			r.Rows, r.Batches = r.Rows+rows, r.Batches+batches
			if err != nil && ctx.Err() == nil {
				return err
			}
		}
		r.Took, r.CPU = time.Since(begin), usedBy(unix.RUSAGE_SELF)-before
		return json.NewEncoder(s.stdout).Encode(r)
	})
}

// burnCPU is the child process that imitates the client of a scan.
func burnCPU(s *session) {
	s.printf("") // see outputSignal
	s.burn.run(s.ctx, s.config.Duration)
}

// usedBy is the processor time of this process or of its children.
func usedBy(who int) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(who, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// bursts are uses of a processor at regular times.
type bursts struct {
	perSecond int
	each      time.Duration
}

// String implements flag.Value.
func (b *bursts) String() string { return fmt.Sprintf("%dx%d", b.perSecond, b.each.Microseconds()) }

// Set implements flag.Value.
func (b *bursts) Set(text string) error {
	var n, micros int
	if k, err := fmt.Sscanf(text, "%dx%d", &n, &micros); k != 2 || err != nil || n < 1 || micros < 1 || float64(n)*float64(micros) > 1e6 {
		return errors.New("want BURSTSxMICROSECONDS, both at least 1, and not more than a second together")
	}
	*b = bursts{perSecond: n, each: time.Duration(micros) * time.Microsecond}
	return nil
}

// run makes the bursts for so long, or until ctx ends.
func (b *bursts) run(ctx context.Context, d time.Duration) {
	// Timers of the runtime are late by up to a millisecond; a thread that sleeps in the kernel is
	// not.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	period := time.Second / time.Duration(b.perSecond)
	begin := time.Now()
	for n := 1; ctx.Err() == nil && time.Since(begin) < d; n++ {
		for start := time.Now(); time.Since(start) < b.each; {
		}
		if wait := time.Until(begin.Add(time.Duration(n) * period)); wait > 0 {
			ts := unix.NsecToTimespec(int64(wait))
			_ = unix.Nanosleep(&ts, nil) // a signal makes it shorter
		}
	}
}
