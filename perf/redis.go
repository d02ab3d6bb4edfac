package perf

import (
	"bufio"
	"context"
	"errors"
	"strings"

	"pegasus/netcore/resp"
)

// Redis drives a Redis server (RESP2, https://redis.io/docs/latest/develop/reference/protocol-spec/). A record is the string
// under hash key + sort key. Requests are pipelined: those that gather while a write is under way leave in the next one.
type Redis struct{ Address string }

// Name implements Driver.
func (d *Redis) Name() string { return "redis" }

// Supports implements Driver: strings have no order, so there are no scans.
func (d *Redis) Supports(k Kind) bool { return k != Scan && k != TableScan && k != Count }

// Servers implements Driver.
func (d *Redis) Servers(ctx context.Context) []Server {
	return []Server{{Address: d.Address, Version: redisVersion(ctx, d.Address)}}
}

// redisVersion asks a server for its version (INFO, section server).
func redisVersion(ctx context.Context, address string) string {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	conn, err := RedisTarget{Address: address}.dial(ctx)
	if err != nil {
		return "unknown: " + err.Error()
	}
	info, err := conn.do("INFO server")
	if err != nil {
		return "unknown: " + err.Error()
	}
	for line := range strings.Lines(string(info.Text)) {
		if v, ok := strings.CutPrefix(line, "redis_version:"); ok {
			return "Redis " + strings.TrimSpace(v)
		}
	}
	return "unknown"
}

// Dial implements Driver.
func (d *Redis) Dial(ctx context.Context, _ int) (Conn, error) {
	conn, err := dialPipeline(ctx, d.Address, func(r *bufio.Reader) (bool, error) { return skipReply(r, 0) })
	if err != nil {
		return nil, err
	}
	return redisConn{conn}, nil
}

type redisConn struct{ *pipeline }

func (c redisConn) Slot() Slot {
	s := &redisSlot{}
	s.pipelined = pipelined{conn: c.pipeline, request: s.appendRequest}
	return s
}

type redisSlot struct {
	pipelined
	key []byte
}

func (s *redisSlot) appendRequest(out []byte) []byte {
	op := s.op
	switch op.Kind {
	case Get:
		return resp.AppendCommand(out, []byte("GET"), s.keyOf(0))
	case Incr:
		return resp.AppendCommand(out, []byte("INCR"), s.keyOf(0))
	case CheckAndSet:
		return resp.AppendCommand(out, []byte("SET"), s.keyOf(0), op.Value(0), []byte("XX"))
	case MultiGet:
		w := resp.Writer{B: out}
		w.Array(1 + op.N)
		w.Text("MGET")
		for i := range op.N {
			w.Bulk(s.keyOf(i))
		}
		return w.B
	case MultiPut:
		w := resp.Writer{B: out}
		w.Array(1 + 2*op.N)
		w.Text("MSET")
		for i := range op.N {
			w.Bulk(s.keyOf(i))
			w.Bulk(op.Value(i))
		}
		return w.B
	}
	return resp.AppendCommand(out, []byte("SET"), s.keyOf(0), op.Value(0))
}

// keyOf is the key of the i-th record, until the next call.
func (s *redisSlot) keyOf(i int) []byte {
	s.key = s.op.flatKey(s.key[:0], i)
	return s.key
}

// maxNesting bounds arrays in arrays.
const maxNesting = 4

// skipReply consumes one reply without allocating. miss: it is null, or an array of nothing but
// null.
func skipReply(in *bufio.Reader, depth int) (miss bool, err error) {
	head, err := resp.ReadHead(in)
	switch {
	case err != nil:
		return false, err
	case head.IsString():
		_, err = in.Discard(head.Len + 2)
		return false, err
	case head.IsError():
		return false, &refusal{text: "redis: " + string(head.Text)}
	case head.Count() > 0 && depth >= maxNesting:
		return false, errors.New("redis: the reply is nested too deeply")
	}
	miss = head.IsNull() || head.Kind == '*'
	for range head.Count() {
		m, err := skipReply(in, depth+1)
		if err != nil {
			return false, err
		}
		miss = miss && m
	}
	return miss, nil
}
