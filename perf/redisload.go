package perf

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"pegasus/netcore/resp"
)

// RedisTarget is a server that speaks the Redis protocol, with the processes that do its work.
type RedisTarget struct {
	Address   string
	Processes []Process
	// Database is the number that clients select.
	Database int
	// Servers, if not 0, is the number of servers in a cluster, all of which get connections:
	// `redis-benchmark --cluster`. Before 7.4 it takes the keys for each server from one slot.
	// Later versions choose a slot per command, so reads miss the records that Fill wrote.
	Servers int
}

// RedisCommand is a command that is measured. Its templates have the placeholders of
// redis-benchmark, and VALUE for a value.
type RedisCommand struct {
	template string
	fill     string // writes one of the records that the command works on
	supply   string // adds suppliedAtOnce of the elements that the command removes
}

const (
	randomNumber   = "__rand_int__"
	suppliedAtOnce = 50

	setString = "SET key:{tag}__rand_int__ VALUE"
	setField  = "HSET hash:{tag}__rand_int__ field VALUE"
	setScore  = "ZADD board{tag} __rand_int__ member:__rand_int__"
)

// RedisCommands lists the commands of the Redis scenario and of the regression gate. Strings and
// hashes have a key for each record; the sorted set and the list are one key each.
var RedisCommands = []RedisCommand{
	{template: "GET key:{tag}__rand_int__", fill: setString},
	{template: "HGETALL hash:{tag}__rand_int__", fill: setField},
	{template: "ZREVRANGE board{tag} 0 9", fill: setScore},
	{template: setString},
	{template: setField},
	{template: setScore},
	{template: "RPOP queue{tag}", supply: "LPUSH queue{tag}" + strings.Repeat(" VALUE", suppliedAtOnce)},
}

// Name returns the name of the command in upper case.
func (c RedisCommand) Name() string { return strings.Fields(c.template)[0] }

// RedisLoad is a run of redis-benchmark.
type RedisLoad struct {
	Command            RedisCommand
	Conns, Pipeline    int
	Records, ValueSize int
}

// RedisFigures are the results of a run.
type RedisFigures struct {
	BenchmarkLine
	Ops           int
	ServerUSPerOp float64
}

// Fill writes the records that a command reads, so that it never misses, and reads them once to
// warm the caches.
func (t RedisTarget) Fill(ctx context.Context, l RedisLoad) error {
	if l.Command.fill == "" {
		return nil
	}
	if err := t.forEachRecord(ctx, l, l.Command.fill); err != nil {
		return err
	}
	return t.forEachRecord(ctx, l, l.Command.template)
}

// Filling uses several connections, because a server may sync each command of a pipeline by itself.
const (
	fillConns    = 16
	fillPipeline = 64
)

func (t RedisTarget) forEachRecord(ctx context.Context, l RedisLoad, template string) error {
	if t.Servers > 1 { // only redis-benchmark knows its hash tags; it leaves out one record in 150
		l.Conns, l.Pipeline = t.Servers*4, fillPipeline
		_, err := t.benchmark(ctx, l, template, 5*l.Records)
		return err
	}
	var wg sync.WaitGroup
	var errs [fillConns]error
	for i := range errs {
		wg.Go(func() { errs[i] = t.send(ctx, t.expand(l, template), l.Records*i/fillConns, l.Records*(i+1)/fillConns) })
	}
	wg.Wait()
	return errors.Join(errs[:]...)
}

// send runs a command once for each number in [from, to).
func (t RedisTarget) send(ctx context.Context, command string, from, to int) error {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	conn, err := t.dial(ctx)
	var lines []string
	for i := from; i < to && err == nil; i++ {
		lines = append(lines, strings.ReplaceAll(command, randomNumber, fmt.Sprintf("%012d", i)))
		if len(lines) == fillPipeline || i == to-1 {
			_, err = conn.do(lines...)
			lines = lines[:0]
		}
	}
	return err
}

// commandConn sends commands that are given as words separated by single spaces.
type commandConn struct {
	conn net.Conn
	in   *bufio.Reader
}

// dial opens a connection that is closed when ctx ends.
func (t RedisTarget) dial(ctx context.Context) (*commandConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", t.Address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	c := &commandConn{conn, bufio.NewReader(conn)}
	if t.Database != 0 {
		_, err = c.do("SELECT " + strconv.Itoa(t.Database))
	}
	return c, err
}

func (c *commandConn) send(lines ...string) error {
	var out []byte
	for _, line := range lines {
		out = resp.AppendCommand(out, bytes.Split([]byte(line), []byte(" "))...)
	}
	_, err := c.conn.Write(out)
	return err
}

func (c *commandConn) receive() (resp.Reply, error) {
	reply, err := resp.Read(c.in)
	if reply.IsError() {
		err = errors.New("redis: " + string(reply.Text))
	}
	return reply, err
}

// do sends commands as one pipeline, and returns the last reply.
func (c *commandConn) do(lines ...string) (last resp.Reply, err error) {
	err = c.send(lines...)
	for i := 0; i < len(lines) && err == nil; i++ {
		last, err = c.receive()
	}
	return last, err
}

// expand replaces the placeholders of a template that redis-benchmark does not replace.
func (t RedisTarget) expand(l RedisLoad, template string) string {
	if t.Servers <= 1 {
		template = strings.ReplaceAll(template, "{tag}", "")
	}
	// Values differ, because Kvrocks skips an HSET that changes nothing.
	value := (randomNumber + strings.Repeat("v", l.ValueSize))[:l.ValueSize]
	return strings.ReplaceAll(template, "VALUE", value)
}

// Measure runs redis-benchmark for about the given number of operations, and at least one round per
// connection.
func (t RedisTarget) Measure(ctx context.Context, l RedisLoad, ops int) (f RedisFigures, err error) {
	turn := l.Conns * l.Pipeline
	ops = max(ops/turn, 1) * turn
	if l.Command.supply != "" { // with a surplus, because the servers of a cluster get unequal shares
		supply := l
		supply.Conns, supply.Pipeline = max(t.Servers, 1), 4
		if _, err := t.benchmark(ctx, supply, l.Command.supply, (ops+ops/4+turn)/suppliedAtOnce+1); err != nil {
			return f, err
		}
	}
	before, err := CPUOf(t.Processes)
	if err != nil {
		return f, err
	}
	began := time.Now()
	if f.BenchmarkLine, err = t.benchmark(ctx, l, l.Command.template, ops); err != nil {
		return f, err
	}
	if math.IsInf(f.PerSec, 0) { // redis-benchmark counts whole milliseconds
		f.PerSec = float64(ops) / time.Since(began).Seconds()
	}
	after, err := CPUOf(t.Processes)
	f.Ops, f.ServerUSPerOp = ops, (after-before).Seconds()*1e6/float64(ops)
	return f, err
}

// benchmarkDeadline bounds a run of redis-benchmark, which waits forever for a silent server.
const benchmarkDeadline = 10 * time.Minute

func (t RedisTarget) benchmark(ctx context.Context, l RedisLoad, template string, ops int) (BenchmarkLine, error) {
	host, port, err := net.SplitHostPort(t.Address)
	if err != nil {
		return BenchmarkLine{}, err
	}
	args := []string{
		"-h", host, "-p", port, "-n", requestCount(ops, l.Pipeline), "-c", strconv.Itoa(l.Conns), "-P", strconv.Itoa(l.Pipeline),
		"-r", strconv.Itoa(l.Records / max(t.Servers, 1)), "--dbnum", strconv.Itoa(t.Database),
	}
	if t.Servers > 1 {
		args = append(args, "--cluster")
	}
	ctx, cancel := context.WithTimeout(ctx, benchmarkDeadline)
	defer cancel()
	return redisBenchmark(ctx, append(args, strings.Split(t.expand(l, template), " ")...)...)
}
