package perf

import (
	"bufio"
	"context"
	"fmt"
	"net"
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
	conns := make([]*lineConn, 2+workers)
	for i := range conns {
		if conns[i], err = t.dialLines(ctx); err != nil {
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

func wakeUp(producer, worker *lineConn, key string) (push, delay time.Duration, err error) {
	if err := worker.send("BLPOP " + key + " 0"); err != nil {
		return 0, 0, err
	}
	var popped time.Time
	done := make(chan error, 1)
	go func() {
		_, err := readRESP(worker.in, 0)
		popped = time.Now()
		done <- err
	}()
	time.Sleep(settleTime)
	start := time.Now()
	if err := producer.do("RPUSH " + key + " job"); err != nil {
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

// lineConn sends inline commands.
type lineConn struct {
	conn net.Conn
	in   *bufio.Reader
}

// dialLines opens a connection that is closed when ctx ends.
func (t RedisTarget) dialLines(ctx context.Context) (*lineConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", t.Address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	c := &lineConn{conn, bufio.NewReader(conn)}
	return c, c.do("SELECT " + strconv.Itoa(t.Database))
}

func (c *lineConn) send(line string) error {
	_, err := fmt.Fprintf(c.conn, "%s\r\n", line)
	return err
}

func (c *lineConn) do(line string) error {
	if err := c.send(line); err != nil {
		return err
	}
	_, err := readRESP(c.in, 0)
	return err
}
