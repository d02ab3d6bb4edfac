package perf

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// StartSyncingRedis starts a Redis that acknowledges a write once it is on disk. Log rewriting is
// off, because it would run in another process.
func StartSyncingRedis(ctx context.Context, dir string) (*RedisServer, error) {
	return startRedisLike(ctx, "redis-server", slices.Concat(syncing, []string{"--dir", dir})...)
}

var syncing = []string{"--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"}

// StartSyncingRedises starts such a Redis with two replicas, which sync too. It does not wait for
// them before it answers.
func StartSyncingRedises(ctx context.Context, dir string) (*RedisServer, error) {
	start := func(name string, args ...string) (*RedisServer, error) {
		own := filepath.Join(dir, name)
		if err := os.Mkdir(own, 0o700); err != nil {
			return nil, err
		}
		return startRedisLike(ctx, "redis-server", slices.Concat(syncing, []string{"--dir", own, "--repl-diskless-sync-delay", "0"}, args)...)
	}
	s, err := start("master")
	for i := 0; i < 2 && err == nil; i++ {
		var replica *RedisServer
		if replica, err = start(fmt.Sprint("replica", i), "--replicaof", "127.0.0.1", s.port); err == nil {
			s.replicas = append(s.replicas, replica)
		}
	}
	if err == nil {
		err = s.awaitReplicas(ctx)
	}
	if err != nil && s != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, err
}

// awaitReplicas returns when all replicas have received a write.
func (s *RedisServer) awaitReplicas(ctx context.Context) error {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	conn, err := s.Target().dial(ctx)
	if err != nil {
		return err
	}
	have, err := conn.do("SET ready 1", fmt.Sprintf("WAIT %d %d", len(s.replicas), redisStart.Milliseconds()))
	if err != nil || int(have.Int()) < len(s.replicas) {
		return errors.Join(fmt.Errorf("%d of %d replicas of Redis follow it", have.Int(), len(s.replicas)), err)
	}
	return nil
}

// StartSyncingKvrocks is the same for Kvrocks. Without the program it is an exec.ErrNotFound.
func StartSyncingKvrocks(ctx context.Context, dir string) (*RedisServer, error) {
	return StartKvrocks(ctx, dir, "--rocksdb.write_options.sync", "yes")
}

// StartKvrocks starts a Kvrocks with its default settings, except those in args.
func StartKvrocks(ctx context.Context, dir string, args ...string) (*RedisServer, error) {
	return startRedisLike(ctx, "kvrocks", append([]string{"--dir", dir, "--log-dir", dir}, args...)...)
}

// Target returns the server as a target for redis-benchmark.
func (s *RedisServer) Target() RedisTarget {
	t := RedisTarget{Address: "127.0.0.1:" + s.port, Processes: []Process{{PID: s.cmd.Process.Pid}}}
	for _, r := range s.replicas {
		t.Processes = append(t.Processes, r.Target().Processes...)
	}
	return t
}

// Version is the first line that the program prints for --version.
func (s *RedisServer) Version(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, s.cmd.Path, "--version").Output()
	if err != nil {
		return s.cmd.Path + ": " + err.Error()
	}
	_, line, _ := bufio.ScanLines(out, true)
	return string(line)
}
