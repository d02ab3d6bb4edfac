package datacmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/redisrecords"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/engine/redis/keystore"
)

// This file decides whether the arguments of a data command name stored records or a Redis key.

// records has the operations of data commands. It is a *clientlib.Table or a redisrecords.Table.
type records interface {
	Get(ctx context.Context, hashKey, sortKey []byte) ([]byte, error)
	Exist(ctx context.Context, hashKey, sortKey []byte) (bool, error)
	TTL(ctx context.Context, hashKey, sortKey []byte) (int, error)
	SortKeyCount(ctx context.Context, hashKey []byte) (int64, error)
	MultiGetOpt(ctx context.Context, hashKey []byte, sortKeys [][]byte, o *clientlib.MultiGetOptions) ([]*clientlib.KeyValue, bool, error)
	MultiGetRangeOpt(ctx context.Context, hashKey, start, stop []byte, o *clientlib.MultiGetOptions) ([]*clientlib.KeyValue, bool, error)
	SetTTL(ctx context.Context, hashKey, sortKey, value []byte, ttl time.Duration) error
	MultiSetOpt(ctx context.Context, hashKey []byte, sortKeys, values [][]byte, ttl time.Duration) error
	Del(ctx context.Context, hashKey, sortKey []byte) error
	MultiDel(ctx context.Context, hashKey []byte, sortKeys [][]byte) error
	Expire(ctx context.Context, hashKey, sortKey []byte, ttl time.Duration) (bool, error)
	Incr(ctx context.Context, hashKey, sortKey []byte, increment int64) (int64, error)
	CheckAndSet(ctx context.Context, hashKey, checkSortKey []byte, check clientlib.CheckType, operand, setSortKey, value []byte,
		o *clientlib.CheckAndSetOptions) (*clientlib.CheckAndSetResult, error)
	CheckAndMutate(ctx context.Context, hashKey, checkSortKey []byte, check clientlib.CheckType, operand []byte, mutations []clientlib.Mutation,
		o *clientlib.CheckAndMutateOptions) (*clientlib.CheckAndMutateResult, error)
}

const redisUsage = `take a Redis key and a hash field, or "" for the key itself; the default if the table has a layout`

// AddKeyFlags gives data commands --redis and --raw, and returns them.
func AddKeyFlags(commands ...*cobra.Command) []*cobra.Command {
	for _, cmd := range commands {
		redisFlag(cmd, redisUsage)
		if cmd.Flags().Lookup(FlagRaw) == nil {
			cmd.Flags().Bool(FlagRaw, false, "take the keys of stored records, also if the table has a Redis layout")
		}
		cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
			if c := (&cli.Call{Cmd: cmd}); wantsRedis(c) && wantsRaw(c) {
				return cli.Usagef("--%s and --%s exclude each other", FlagRedis, FlagRaw)
			}
			return nil
		}
	}
	return commands
}

func wantsRaw(c *cli.Call) bool {
	on, _ := c.Cmd.Flags().GetBool(FlagRaw) // false for a command without the flag
	return on
}

// IsRedisKey reports whether a hash key and sort keys name a Redis key and its fields. Without
// flags they do in a table with a layout, unless they have the form in which it stores Redis keys.
func IsRedisKey(c *cli.Call, layout string, hashKey []byte, sortKeys ...[]byte) bool {
	if wantsRedis(c) || wantsRaw(c) || layout == "" {
		return wantsRedis(c)
	}
	return !isStoredForm(layout, hashKey, sortKeys...)
}

func isStoredForm(layout string, hashKey []byte, sortKeys ...[]byte) bool {
	return slices.ContainsFunc(sortKeys, func(k []byte) bool { return bytes.HasPrefix(k, []byte{0}) }) &&
		keystore.LayoutNamed(layout).Uses(hashKey)
}

// StoredKey returns the key of the record that holds a Redis string or hash field.
func StoredKey(layout string, key, field []byte) (hashKey, sortKey []byte) {
	if len(field) > 0 {
		field = keystore.FieldSortKey(field)
	}
	hashKey = keystore.LayoutNamed(layout).HashKey(key)
	return hashKey, keystore.AppendSortKey(nil, hashKey, key, field)
}

// namesRedisKey is IsRedisKey for a range of sort keys. A hash key of the layout, such as "db",
// stands for the records under it unless a Redis key has that name.
func namesRedisKey(ctx context.Context, c *cli.Call, t *clientlib.Table, hashKey, start, stop []byte) (bool, error) {
	layout := t.RedisLayout()
	if is := IsRedisKey(c, layout, hashKey, start, stop); !is || wantsRedis(c) || !keystore.LayoutNamed(layout).Uses(hashKey) {
		return is, nil
	}
	kind, err := redisKeys(c, t).Type(ctx, hashKey)
	return kind != redisrecords.None, err
}

func redisKeys(c *cli.Call, t *clientlib.Table) redisrecords.Table {
	return redisrecords.Table{Stored: t, Compressor: c.Compressor(), AnyType: wantsRedis(c)}
}

// onRecords runs f with the current table, addressed as the arguments and flags ask.
func onRecords(c *cli.Call, hashKey []byte, sortKeys [][]byte, f func(context.Context, records) error) error {
	return c.OnTable(func(ctx context.Context, t *clientlib.Table) error {
		layout := t.RedisLayout()
		if IsRedisKey(c, layout, hashKey, sortKeys...) {
			return withRemedy(f(ctx, redisKeys(c, t)))
		}
		err := f(ctx, t)
		if t.RedisLayout() != layout && !wantsRaw(c) {
			return errors.New("the table got another Redis layout meanwhile, and the command acted on stored records: repeat it for the Redis key")
		}
		return err
	})
}

// onRange is onRecords for a read of sort keys or, if there are none, of a range.
func onRange(c *cli.Call, hashKey []byte, sortKeys [][]byte, start, stop []byte, f func(context.Context, records) error) error {
	if len(sortKeys) > 0 {
		return onRecords(c, hashKey, sortKeys, f)
	}
	return c.OnTable(func(ctx context.Context, t *clientlib.Table) error {
		switch byKey, err := namesRedisKey(ctx, c, t, hashKey, start, stop); {
		case err != nil:
			return err
		case byKey:
			return withRemedy(f(ctx, redisKeys(c, t)))
		}
		return f(ctx, t)
	})
}

// withRemedy adds the alternatives to the refusal of a command for a Redis key.
func withRemedy(err error) error {
	const raw = "--raw acts on stored records"
	var wrong *redisrecords.WrongType
	switch {
	case errors.Is(err, redisrecords.ErrMixed):
		return cli.Usagef("%w; %s", err, raw)
	case !errors.As(err, &wrong):
		return err
	case wrong.Has == redisrecords.String:
		return fmt.Errorf(`%w: its sort key is ""; %s`, err, raw)
	case wrong.Want == redisrecords.String:
		return fmt.Errorf("%w: `hash_scan` shows it, and with --redis `del`, `set`, `exist`, `ttl` and `expire` take the whole key; %s", err, raw)
	}
	return fmt.Errorf("%w: `hash_scan` shows it, and a Redis client can change it; %s", err, raw)
}

// isAbsent reports whether an error means that the key's type has no such record: a field of a
// string, or the string of a collection.
func isAbsent(c *cli.Call, err error) bool {
	var wrong *redisrecords.WrongType
	return !wantsRedis(c) && errors.As(err, &wrong) && (wrong.Has == redisrecords.String || wrong.Want == redisrecords.String)
}

// orNotFound gives an error for which isAbsent holds the exit code of a missing record.
func orNotFound(c *cli.Call, err error) error {
	if isAbsent(c, err) {
		return fmt.Errorf("%w: %w", cli.ErrNotFound, err)
	}
	return err
}

// getValue reads the record of get. Its --raw also selects the form of the output, so it falls back
// to the Redis key and may be combined with --redis.
func getValue(ctx context.Context, c *cli.Call, t *clientlib.Table, hashKey, sortKey []byte) (value []byte, err error) {
	layout := t.RedisLayout()
	byKey := wantsRedis(c) || layout != "" && !isStoredForm(layout, hashKey, sortKey)
	if !byKey || wantsRaw(c) && !wantsRedis(c) {
		value, err = t.Get(ctx, hashKey, sortKey)
	}
	if byKey && value == nil && err == nil {
		value, err = redisKeys(c, t).Get(ctx, hashKey, sortKey)
	}
	if value != nil || err != nil {
		return value, withRemedy(orNotFound(c, err))
	}
	if IsRedisKey(c, layout, hashKey, sortKey) && layout != "" {
		if hidden, _ := t.Exist(ctx, hashKey, sortKey); hidden { // an error only loses the hint
			return nil, fmt.Errorf("%w: Redis clients do not see the stored record with this key; --raw reads it", cli.ErrNotFound)
		}
	}
	return nil, cli.ErrNotFound
}
