package perf

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/testenv/heldport"
)

// RedisServer is a Redis of one's own, without persistence, to compare with: a server in C with one event loop that answers from
// memory, and the client in C that comes with it.
type RedisServer struct {
	port     string
	cmd      *exec.Cmd
	replicas []*RedisServer
}

// redisStart bounds the start of a server.
const redisStart = 10 * time.Second

// StartRedis starts a server with its data in dir. It is an exec.ErrNotFound where Redis is not installed.
func StartRedis(ctx context.Context, dir string) (*RedisServer, error) {
	return startRedisLike(ctx, "redis-server", "--save", "", "--appendonly", "no", "--dir", dir)
}

// startRedisLike starts a program that takes its port as Redis does.
func startRedisLike(ctx context.Context, server string, args ...string) (*RedisServer, error) {
	for _, program := range []string{server, "redis-benchmark"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, err
		}
	}
	number, free, err := heldport.Reserve(1)
	if err != nil {
		return nil, err
	}
	defer free()
	port := strconv.Itoa(number)
	s := &RedisServer{port: port}
	s.cmd = exec.CommandContext(ctx, server, append([]string{"--port", port, "--bind", "127.0.0.1"}, args...)...)
	if err := s.cmd.Start(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, redisStart)
	defer cancel()
	var dialer net.Dialer
	for {
		conn, err := dialer.DialContext(ctx, "tcp", "127.0.0.1:"+port)
		if err == nil {
			return s, conn.Close()
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(fmt.Errorf("%s does not serve: %w", server, err), s.Close())
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// Driver puts load on the server.
func (s *RedisServer) Driver() *Redis { return &Redis{Address: "127.0.0.1:" + s.port} }

// Close ends the server.
func (s *RedisServer) Close() error {
	err := s.cmd.Process.Kill()
	_ = s.cmd.Wait() // it was killed, which is no news
	for _, r := range s.replicas {
		err = errors.Join(err, r.Close())
	}
	return err
}

// requestCount rounds the argument of -n up to whole pipelines. Otherwise redis-benchmark finishes
// more requests than it expects, and aborts if its progress timer fires after the last reply.
func requestCount(ops, pipeline int) string {
	return strconv.Itoa((ops + pipeline - 1) / pipeline * pipeline)
}

func redisBenchmark(ctx context.Context, args ...string) (BenchmarkLine, error) {
	cmd := exec.CommandContext(ctx, "redis-benchmark", append([]string{"--csv"}, args...)...)
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.StdoutPipe()
	if err != nil {
		return BenchmarkLine{}, err
	}
	if err := cmd.Start(); err != nil {
		return BenchmarkLine{}, err
	}
	line, err := readBenchmark(out)
	_, drained := io.Copy(io.Discard, out)
	if err = errors.Join(err, drained, cmd.Wait()); err != nil {
		return BenchmarkLine{}, fmt.Errorf("redis-benchmark: %w\n%s", err, &complaints)
	}
	return line, nil
}

// BenchmarkLine is what redis-benchmark tells of one command.
type BenchmarkLine struct {
	PerSec   float64
	P50, P99 time.Duration
}

// readBenchmark reads the table of one command that `redis-benchmark --csv` prints (version 7).
func readBenchmark(r io.Reader) (BenchmarkLine, error) {
	text, err := io.ReadAll(r)
	if err != nil {
		return BenchmarkLine{}, err
	}
	// With --cluster it names the servers first.
	rows, err := csv.NewReader(bytes.NewReader(text[max(bytes.IndexByte(text, '"'), 0):])).ReadAll()
	if err != nil {
		return BenchmarkLine{}, err
	}
	if len(rows) != 2 {
		return BenchmarkLine{}, fmt.Errorf("%d lines, want a head and a line of figures", len(rows))
	}
	figure := map[string]float64{}
	for i, name := range rows[0] {
		figure[name], _ = strconv.ParseFloat(rows[1][i], 64) // the name of the test is no number
	}
	ms := func(name string) time.Duration { return time.Duration(figure[name] * float64(time.Millisecond)) }
	line := BenchmarkLine{PerSec: figure["rps"], P50: ms("p50_latency_ms"), P99: ms("p99_latency_ms")}
	if line.PerSec <= 0 || line.P50 <= 0 {
		return BenchmarkLine{}, fmt.Errorf("no figures in %q", rows)
	}
	return line, nil
}
