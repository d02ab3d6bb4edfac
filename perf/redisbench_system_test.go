//go:build system

package perf

import (
	"context"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

// The real programs, where they are installed.
func TestRedisServer(t *testing.T) {
	testenv.Integration(t)
	testenv.Program(t, "redis-benchmark")
	s, err := StartRedis(context.Background(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	get := RedisLoad{Command: RedisCommands[0], Conns: 1, Pipeline: 1, Records: 200, ValueSize: 100}
	if err := s.Target().Fill(context.Background(), get); err != nil {
		t.Fatal(err)
	}
	if got, err := s.Target().Measure(context.Background(), get, 500); err != nil || got.P50 > got.P99 {
		t.Errorf("%+v, %v", got, err)
	}
	r, err := Run(context.Background(), Config{
		Driver: &Redis{Address: "127.0.0.1:" + s.port}, Conns: 1, Depth: 4, Work: small(0.5), Preload: true, Ops: 300,
	})
	if err != nil || r.Ops != 300 || r.Misses != 0 || len(r.Servers) != 1 || !strings.HasPrefix(r.Servers[0].Version, "Redis ") {
		t.Errorf("%+v, %v", r, err)
	}
}
