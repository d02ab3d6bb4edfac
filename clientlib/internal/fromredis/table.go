package fromredis

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// command is a Redis command with its arguments.
type command [][]byte

// words builds a command from strings, byte slices and numbers.
func words(all ...any) command {
	c := make(command, len(all))
	for i, w := range all {
		if b, ok := w.([]byte); ok {
			c[i] = b
		} else {
			c[i] = fmt.Append(nil, w)
		}
	}
	return c
}

// refusal is the reason why a table rejects one key. Other keys are not affected.
type refusal string

func (r refusal) Error() string { return string(r) }

const (
	tooLarge refusal = "larger than a write may be (limits.max_write)"
	tooLong  refusal = "a key of more than 65,534 bytes"
)

// target is a key in a table.
type target struct {
	table *clientlib.Table
	key   []byte
}

// once runs commands as a transaction, without retries, and returns their replies. The first error
// reply is returned as a refusal.
func (t target) once(ctx context.Context, commands ...command) ([]resp.Reply, error) {
	if _, err := clientlib.RawKey(nil, t.key, nil); err != nil && len(t.key) > 0 {
		return nil, tooLong
	}
	req := proto.RedisRequest{HashKey: keystore.LayoutNamed(t.table.RedisLayout()).HashKey(t.key), Together: true}
	for _, c := range commands {
		req.Commands = resp.AppendCommand(req.Commands, c...)
	}
	body, err := t.table.Exec(ctx, proto.CodeRedisWrite, proto.KeyHash(req.HashKey), req.AppendArgs(nil))
	if errors.Is(err, clientlib.ErrWriteTooLarge) {
		return nil, tooLarge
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
	all, err := resp.Decode(result.Value)
	if err != nil {
		return nil, err
	}
	for _, r := range append(all.Items, all) {
		if r.IsError() {
			return nil, refusal(strings.TrimPrefix(string(r.Text), "ERR "))
		}
	}
	if len(all.Items) != len(commands) {
		return nil, fmt.Errorf("%w: %d replies to %d commands", clientlib.ErrReply, len(all.Items), len(commands))
	}
	return all.Items, nil
}

const (
	// writeRetryTimeout is how long a write is retried, since servers may be restarting.
	writeRetryTimeout = 2 * time.Minute
	pause             = 100 * time.Millisecond
)

// retry calls f until its outcome is known. f must be idempotent.
func retry(ctx context.Context, f func() error) error {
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

// do runs idempotent commands as a transaction, with retries.
func (t target) do(ctx context.Context, commands ...command) (replies []resp.Reply, err error) {
	err = retry(ctx, func() error {
		replies, err = t.once(ctx, commands...)
		return err
	})
	return replies, err
}

// isExpired reports whether an expiry in Unix milliseconds has passed.
func isExpired(expires int64) bool { return expires != 0 && expires <= time.Now().UnixMilli() }

// exactExpiryWithin is the remaining time up to which a string keeps its expiry to the millisecond.
const exactExpiryWithin = 10 * time.Minute

// stringExpiry rounds a distant expiry up to a whole second, which saves the string a second record.
func stringExpiry(expires int64) int64 {
	if late := expires % 1000; late != 0 && expires < math.MaxInt64-1000 && time.Until(time.UnixMilli(expires)) > exactExpiryWithin {
		return expires - late + 1000
	}
	return expires
}

func number(text []byte) int64 {
	n, _ := strconv.ParseInt(string(text), 10, 64)
	return n
}
