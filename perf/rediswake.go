package perf

import (
	"context"
	"slices"
	"strconv"
	"time"
)

// WakeUpFigures describe how a server treats clients that are blocked in BLPOP.
type WakeUpFigures struct {
	// Push is the median time of an RPUSH. P50 and P99 are the time from its reply to that of the
	// BLPOP, which is negative if the latter came first.
	Push, P50, P99 time.Duration
	// IdleCores is the CPU use with the idle workers, less that without them.
	IdleCores float64
}

// settleTime lets a BLPOP reach the state of waiting.
const settleTime = 5 * time.Millisecond

// MeasureWakeUps times the wake-ups of one worker, at least count of them and for at least d. It
// then measures the CPU for as long without and with idle workers.
func (t RedisTarget) MeasureWakeUps(ctx context.Context, workers, count int, d time.Duration) (f WakeUpFigures, err error) {
	ctx, closeAll := context.WithCancel(ctx)
	defer closeAll()
	conns := make([]*commandConn, 2+workers)
	for i := range conns {
		if conns[i], err = t.dial(ctx); err != nil {
			return f, err
		}
	}
	var pushes, delays []time.Duration
	began := time.Now()
	for len(delays) < max(count, 1) || time.Since(began) < d {
		// Several keys, so that both local and remote primaries are measured.
		push, delay, err := wakeUp(conns[0], conns[1], "wake:"+strconv.Itoa(len(delays)%16))
		if err != nil {
			return f, err
		}
		pushes, delays = append(pushes, push), append(delays, delay)
	}
	d = time.Since(began)
	slices.Sort(pushes)
	slices.Sort(delays)
	f.Push, f.P50, f.P99 = pushes[len(pushes)/2], delays[len(delays)/2], delays[len(delays)*99/100]

	without, err := t.cores(d)
	if err != nil {
		return f, err
	}
	for i, c := range conns[2:] {
		if err := c.send("BLPOP idle:" + strconv.Itoa(i%16) + " 0"); err != nil {
			return f, err
		}
	}
	time.Sleep(20 * settleTime)
	with, err := t.cores(d)
	f.IdleCores = with - without
	return f, err
}

func wakeUp(producer, worker *commandConn, key string) (push, delay time.Duration, err error) {
	if err := worker.send("BLPOP " + key + " 0"); err != nil {
		return 0, 0, err
	}
	var popped time.Time
	done := make(chan error, 1)
	go func() {
		_, err := worker.receive()
		popped = time.Now()
		done <- err
	}()
	time.Sleep(settleTime)
	start := time.Now()
	if _, err := producer.do("RPUSH " + key + " job"); err != nil {
		return 0, 0, err
	}
	pushed := time.Now()
	err = <-done
	return pushed.Sub(start), popped.Sub(pushed), err
}

// cores returns the number of cores that the target uses during the next d.
func (t RedisTarget) cores(d time.Duration) (float64, error) {
	before, err := CPUOf(t.Processes)
	if err != nil {
		return 0, err
	}
	start := time.Now()
	time.Sleep(d)
	after, err := CPUOf(t.Processes)
	return (after - before).Seconds() / time.Since(start).Seconds(), err
}
