package wholekey

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// Command is a Redis command with its arguments.
type Command [][]byte

// Words builds a command from strings, byte slices and numbers.
func Words(all ...any) Command {
	c := make(Command, len(all))
	for i, w := range all {
		if b, ok := w.([]byte); ok {
			c[i] = b
		} else {
			c[i] = fmt.Append(nil, w)
		}
	}
	return c
}

// Refusal is the reason why a table rejects one key. Other keys are not affected.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// The refusals that the client words itself.
const (
	TooLarge Refusal = "larger than a write may be (limits.max_write)"
	TooLong  Refusal = "a key of more than 65,534 bytes"
)

// refusalOf converts an error reply, and returns nil for any other.
func refusalOf(r resp.Reply) error {
	if !r.IsError() {
		return nil
	}
	return Refusal(strings.TrimPrefix(string(r.Text), "ERR "))
}

var errLayoutChanged = fmt.Errorf("%w: the layout of the table has changed", clientlib.ErrRetriable)

// Remote is a key in a table. Its commands use the RPC of the Redis port, so the servers need no
// such port.
type Remote struct {
	Table *clientlib.Table
	Key   []byte
}

// ErrModified means that a transaction did not run, because its key has changed since Watch.
var ErrModified = errors.New("the watched key has changed")

// watched is the internal command behind WATCH.
const watched = "watched"

// Watch begins to watch the key. A transaction that starts with the returned command fails with
// ErrModified if the key has changed since. That command has no reply.
func (k Remote) Watch(ctx context.Context) (Command, error) {
	replies, err := k.Read(ctx, Words(watched, k.Key))
	if err != nil {
		return nil, err
	}
	return Words(watched, k.Key, replies[0].Text), nil
}

// transact runs commands as a transaction, without retries. Their replies may be errors.
func (k Remote) transact(ctx context.Context, commands []Command) ([]resp.Reply, error) {
	return k.exchange(ctx, proto.CodeRedisWrite, commands)
}

// Send sends a request to the primary of its hash key, and returns the encoded reply.
func Send(ctx context.Context, t *clientlib.Table, code proto.Code, req *proto.RedisRequest) ([]byte, error) {
	body, err := t.Exec(ctx, code, proto.KeyHash(req.HashKey), req.AppendArgs(nil))
	if errors.Is(err, clientlib.ErrWriteTooLarge) {
		return nil, TooLarge
	} else if err != nil {
		return nil, err
	}
	var result proto.ReadResponse
	if err := result.DecodeResult(body); err != nil {
		return nil, err
	}
	if result.Error != proto.StorageOK {
		return nil, &clientlib.ServerError{Status: result.Error}
	}
	return result.Value, nil
}

func (k Remote) exchange(ctx context.Context, code proto.Code, commands []Command) ([]resp.Reply, error) {
	if len(k.Key) > engine.MaxHashKeyLen {
		return nil, TooLong
	}
	layout := k.Table.RedisLayout()
	req := proto.RedisRequest{HashKey: keystore.LayoutNamed(layout).HashKey(k.Key), Together: true}
	if code == proto.CodeRedisRead { // in a transaction, HSCAN has cursors that a failover loses
		req.Together = len(commands) > 1
	}
	for _, c := range commands {
		req.Commands = resp.AppendCommand(req.Commands, c...)
	}
	encoded, err := Send(ctx, k.Table, code, &req)
	if err != nil {
		return nil, err
	}
	all, err := resp.Decode(encoded)
	if k.Table.RedisLayout() != layout && (all.IsError() || slices.ContainsFunc(all.Items, resp.Reply.IsError)) {
		return nil, errLayoutChanged
	}
	if err == nil {
		err = refusalOf(all)
	}
	switch {
	case !req.Together:
		return []resp.Reply{all}, err
	case err == nil && all.IsNull():
		return nil, ErrModified
	case len(commands) > 0 && string(commands[0][0]) == watched:
		commands = commands[1:]
	}
	if err == nil && len(all.Items) != len(commands) {
		err = fmt.Errorf("%w: %d replies to %d commands", clientlib.ErrReply, len(all.Items), len(commands))
	}
	return all.Items, err
}

// Once runs commands as a transaction, without retries, and returns their replies. The first error
// reply is returned as a Refusal.
func (k Remote) Once(ctx context.Context, commands ...Command) ([]resp.Reply, error) {
	return withoutErrors(k.transact(ctx, commands))
}

// Read is Once for commands that only read. It needs no write permission.
func (k Remote) Read(ctx context.Context, commands ...Command) ([]resp.Reply, error) {
	replies, err := k.exchange(ctx, proto.CodeRedisRead, commands)
	if err == errLayoutChanged {
		replies, err = k.exchange(ctx, proto.CodeRedisRead, commands)
	}
	return withoutErrors(replies, err)
}

func withoutErrors(replies []resp.Reply, err error) ([]resp.Reply, error) {
	if i := slices.IndexFunc(replies, resp.Reply.IsError); err == nil && i >= 0 {
		return nil, refusalOf(replies[i])
	}
	return replies, err
}

// Do is Once with retries, for idempotent commands.
func (k Remote) Do(ctx context.Context, commands ...Command) (replies []resp.Reply, err error) {
	err = Retry(ctx, func() error {
		replies, err = k.Once(ctx, commands...)
		return err
	})
	return replies, err
}

const (
	// writeRetryTimeout is how long a write is retried, since servers may be restarting.
	writeRetryTimeout = 2 * time.Minute
	pause             = 100 * time.Millisecond
)

// Retry calls f until its outcome is known. f must be idempotent.
func Retry(ctx context.Context, f func() error) error {
	for end := time.Now().Add(writeRetryTimeout); ; {
		err := f()
		if !errors.Is(err, clientlib.ErrUnknownOutcome) && !errors.Is(err, clientlib.ErrRetriable) || time.Now().After(end) {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
