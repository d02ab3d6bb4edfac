package perf

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"pegasus/netcore/resp"
)

// RedisPool sends one command as the connection pool of an application does: each operation in
// flight has a connection of its own, which is closed when the operation times out.
type RedisPool struct {
	Addresses []string // connections go to each in turn
	Database  string   // the argument of SELECT
	// Command is sent for operations of every kind. The hash key replaces RedisKey in its words,
	// and the value replaces the word RedisValue. If it is nil, each record of an operation gets a
	// GET or a SET.
	Command []string
	// Then lists further commands of each operation, which are sent in the same pipeline.
	Then [][]string
	// Compose, unless nil, replaces Command and Then. It returns the commands of an operation, given
	// the number of earlier calls for the same connection. Connections call it concurrently.
	Compose func(turn int) [][]string
	// ComposeFor, unless nil, replaces Compose. It gets the connection's index in Addresses.
	ComposeFor func(server int, op *Op) [][]string
	Timeout    time.Duration
	// Pipeline, if above 1, is how often an operation sends the command before it reads.
	Pipeline int
	// Pause precedes the reading of each reply, to imitate a slow reader.
	Pause time.Duration
}

// The placeholders in the commands of a RedisPool.
const (
	RedisKey   = "__key__"
	RedisValue = "__value__"
)

// Name implements Driver.
func (d *RedisPool) Name() string { return "redis" }

// Supports implements Driver.
func (d *RedisPool) Supports(Kind) bool { return true }

// Servers implements Driver. It does not ask the servers, which may be too busy to answer.
func (d *RedisPool) Servers(context.Context) []Server { return nil }

// Dial implements Driver. Connections are opened when they are first needed.
func (d *RedisPool) Dial(context.Context, int) (Conn, error) { return &redisPoolConn{pool: d}, nil }

type redisPoolConn struct {
	pool  *RedisPool
	slots []*redisPoolSlot
}

func (c *redisPoolConn) Slot() Slot {
	s := &redisPoolSlot{RedisPool: c.pool, server: len(c.slots) % len(c.pool.Addresses)}
	c.slots = append(c.slots, s)
	return s
}

func (c *redisPoolConn) Close() {
	for _, s := range c.slots {
		s.hangUp()
	}
}

type redisPoolSlot struct {
	*RedisPool
	server int      // index of Addresses
	conn   net.Conn // nil until it is needed, and after a failure
	in     *bufio.Reader
	out    []byte
	key    []byte
	turn   int // the next argument of Compose
}

func (s *redisPoolSlot) Blocks() bool { return true }

func (s *redisPoolSlot) Start(op *Op) {
	miss, err := s.call(op)
	var failure *net.OpError
	if errors.As(err, &failure) {
		err = failure.Err // without the port, so that equal failures are counted together
	}
	op.Done(miss, err)
}

func (s *redisPoolSlot) call(op *Op) (miss bool, err error) {
	deadline, selects := time.Now().Add(s.Timeout), s.conn == nil
	s.out = s.out[:0]
	if selects {
		if s.conn, err = (&net.Dialer{Deadline: deadline}).Dial("tcp", s.Addresses[s.server]); err != nil {
			return false, fmt.Errorf("%w: %v", errNoConnection, err)
		}
		if s.in == nil {
			s.in = bufio.NewReaderSize(nil, 16<<10)
		}
		s.in.Reset(s.conn)
		s.out = resp.AppendCommand(s.out, []byte("SELECT"), []byte(s.Database))
	}
	commands := 0
	for range max(1, s.Pipeline) {
		commands += s.appendCommands(op)
	}
	if err = s.conn.SetDeadline(deadline); err == nil {
		_, err = s.conn.Write(s.out)
	}
	if err == nil && selects {
		_, err = skipReply(s.in, 0)
	}
	var refused error
	for ; commands > 0 && err == nil; commands-- {
		time.Sleep(s.Pause)
		var reply *refusal
		if miss, err = skipReply(s.in, 0); errors.As(err, &reply) {
			refused, err = err, nil
		}
	}
	if err != nil {
		s.hangUp()
		return false, err
	}
	return miss, refused
}

// appendCommands encodes the commands of an operation once, and returns their number.
func (s *redisPoolSlot) appendCommands(op *Op) (n int) {
	var commands [][]string
	switch {
	case s.ComposeFor != nil:
		commands = s.ComposeFor(s.server, op)
	case s.Compose != nil:
		commands = s.Compose(s.turn)
		s.turn++
	case s.Command == nil:
		s.appendRecords(op)
		commands, n = s.Then, op.N
	default:
		s.appendCommand(s.Command, op)
		commands, n = s.Then, 1
	}
	for _, command := range commands {
		s.appendCommand(command, op)
	}
	return n + len(commands)
}

func (s *redisPoolSlot) appendRecords(op *Op) {
	for i := range op.N {
		s.key = op.flatKey(s.key[:0], i)
		if op.Kind == Get || op.Kind == MultiGet {
			s.out = resp.AppendCommand(s.out, []byte("GET"), s.key)
		} else {
			s.out = resp.AppendCommand(s.out, []byte("SET"), s.key, op.Value(i))
		}
	}
}

func (s *redisPoolSlot) appendCommand(command []string, op *Op) {
	words := make([][]byte, len(command))
	for i, word := range command {
		if word == RedisValue {
			words[i] = op.Value(0)
		} else {
			words[i] = bytes.ReplaceAll([]byte(word), []byte(RedisKey), op.HashKey)
		}
	}
	s.out = resp.AppendCommand(s.out, words...)
}

func (s *redisPoolSlot) hangUp() {
	if s.conn != nil {
		_ = s.conn.Close()
		s.conn = nil
	}
}
