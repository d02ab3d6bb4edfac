package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
)

// The sizes of two tests that run only on request.
const (
	envServers     = "PEGASUS_FAULTS_SERVERS"
	envBusySeconds = "PEGASUS_FAULTS_BUSY_SECONDS"
)

func requestedSize(t *testing.T, variable, command string) int {
	t.Helper()
	if os.Getenv(variable) == "" {
		t.Skipf("runs by `%s`", command)
	}
	n, err := strconv.Atoi(os.Getenv(variable))
	if err != nil || n < 5 {
		t.Fatalf("%s=%s: want a number of at least 5", variable, os.Getenv(variable))
	}
	return n
}

const smallStore = `[store]
block_cache = "8MiB"
row_cache = "4MiB"
write_buffer = "4MiB"
write_buffer_total = "32MiB"
max_background_jobs = 2`

// A large cluster under light load loses a zone, gets it back, and is restarted server by server.
func TestManyServers(t *testing.T) {
	testcluster.ShortLeases(t)
	servers := requestedSize(t, envServers, "make faults-large")
	if !netlab.Isolate(t) {
		return
	}
	parts := 2 * servers
	l := startLab(t, onebox.Options{Replicas: servers, ReplicaExtra: smallStore},
		trafficOptions{partitions: parts, interval: time.Duration(parts) * 10 * time.Millisecond, timeout: 2 * time.Second})
	l.loseZone("a")
	l.outage(time.Now())

	from := time.Now()
	for _, h := range l.net.Hosts {
		l.finish(l.admin().Drain(testcluster.Context(t), h.Replica.Address))
		l.Must(l.RestartDrained(h.Replica.Name))
		l.Settle()
	}
	native := l.traffic.where(func(s stream) bool { return s.client.host == nil }) // a Redis port closes with its server
	took := time.Since(from)
	l.figure("the rolling restart of %d servers took %v, with a write p99 of %v", servers, took.Round(time.Second), native.writeP99(from, took))
	l.noFailures(native, from)
	l.neverListed(onProbation)
	l.verify()
}

// Clients that saturate the processors slow all servers down. That is no fault of any of them.
func TestFullLoadCausesNoProbation(t *testing.T) {
	testcluster.ShortLeases(t)
	period := time.Duration(requestedSize(t, envBusySeconds, "make faults-busy")) * time.Second
	if !netlab.Isolate(t) {
		return
	}
	l := startLab(t, onebox.Options{}, trafficOptions{interval: time.Second, timeout: 10 * time.Second})
	idleBefore, totalBefore := processorTicks(t)
	answered := l.saturate(period)
	idle, total := processorTicks(t)
	busy := 100 - 100*(idle-idleBefore)/(total-totalBefore)
	listed, reports := l.observer.listed(onProbation)
	l.figure("%v at %d %% CPU load and %d requests per second: %d servers on probation in %d health reports",
		period, busy, answered/int64(period.Seconds()), len(listed), reports)
	if busy < 90 {
		t.Errorf("the load kept the processors only %d %% busy", busy)
	}
	l.neverListed(onProbation)
	l.verify()
}

// saturate sends gets and sets as fast as they are answered, and returns the number of successes.
func (l *lab) saturate(period time.Duration) int64 {
	ctx, cancel := context.WithTimeout(context.Background(), period)
	defer cancel()
	var answered atomic.Int64
	var running sync.WaitGroup
	for range runtime.NumCPU() {
		tb, err := l.Connect().OpenTable(ctx, table)
		l.Must(err)
		for caller := range 128 {
			running.Go(func() {
				for value := make([]byte, 100); ctx.Err() == nil; {
					key := fmt.Append(nil, "busy", rand.IntN(100_000))
					var err error
					if caller%2 == 0 {
						err = tb.Set(ctx, key, sortKey, value)
					} else {
						_, err = tb.Get(ctx, key, sortKey)
					}
					if err == nil {
						answered.Add(1)
					}
				}
			})
		}
	}
	running.Wait()
	return answered.Load()
}

// processorTicks returns the idle and the total time of all processors since the boot.
func processorTicks(t *testing.T) (idle, total int64) {
	t.Helper()
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		t.Fatal(err)
	}
	const idleField, ioWaitField, fields = 3, 4, 8
	for i, field := range strings.Fields(string(text))[1 : 1+fields] {
		ticks, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		total += ticks
		if i == idleField || i == ioWaitField {
			idle += ticks
		}
	}
	return idle, total
}
