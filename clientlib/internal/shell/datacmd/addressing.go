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
	"pegasus/netcore/proto"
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

const redisFlagUsage = `take a Redis key and a hash field, or "" for the key itself; the default unless the layout is none`

// AddKeyFlags gives data commands --redis and --raw, and returns them.
func AddKeyFlags(commands ...*cobra.Command) []*cobra.Command {
	for _, cmd := range commands {
		redisFlag(cmd, redisFlagUsage)
		if cmd.Flags().Lookup(FlagRaw) == nil {
			cmd.Flags().Bool(FlagRaw, false, "take the keys of stored records, in any layout")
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

// isStoredForm is false for the spread layout, whose hash keys look like the names of Redis keys.
func isStoredForm(layout string, hashKey []byte, sortKeys ...[]byte) bool {
	return layout != proto.LayoutSpread && usesHashKey(layout, hashKey) &&
		slices.ContainsFunc(sortKeys, func(k []byte) bool { return bytes.HasPrefix(k, []byte{0}) })
}

// usesHashKey reports whether a layout stores Redis keys under a hash key.
func usesHashKey(layout string, hashKey []byte) bool {
	if layout == proto.LayoutSpread {
		return bytes.Equal(keystore.HashKey(hashKey), hashKey)
	}
	return keystore.LayoutNamed(layout).Uses(hashKey)
}

// ActsOnRedisKey is IsRedisKey with one exception: without flags, if no Redis key has the name but
// stored records do, the command acts on those. A range has bounds in place of sort keys.
func ActsOnRedisKey(ctx context.Context, c *cli.Call, t *clientlib.Table, hashKey []byte, sortKeys [][]byte, bounds ...[]byte) (bool, error) {
	if is := IsRedisKey(c, t.RedisLayout(), hashKey, slices.Concat(sortKeys, bounds)...); !is || wantsRedis(c) {
		return is, nil
	}
	if layout := t.RedisLayout(); layout == proto.LayoutSpread && usesHashKey(layout, hashKey) {
		return true, nil // the stored records are those of the Redis keys with this hash tag
	}
	switch stored, err := hasRecords(ctx, t, hashKey, sortKeys); {
	case errors.Is(err, proto.ErrACLDeny): // the user may only write
		return true, nil
	case err != nil || !stored:
		return true, err
	}
	kind, err := asRedisTable(c, t).Type(ctx, hashKey)
	return kind != redisrecords.None, err
}

// hasRecords reports whether a hash key has stored records. Under the empty hash key and those of
// the layout, which unrelated records share, only the first of the sort keys counts.
func hasRecords(ctx context.Context, t *clientlib.Table, hashKey []byte, sortKeys [][]byte) (bool, error) {
	switch {
	case len(sortKeys) > 0 && (len(hashKey) == 0 || usesHashKey(t.RedisLayout(), hashKey)):
		return t.Exist(ctx, hashKey, sortKeys[0])
	case len(hashKey) == 0:
		return false, nil
	}
	rows, all, err := t.MultiGetRangeOpt(ctx, hashKey, nil, nil, &clientlib.MultiGetOptions{StartInclusive: true, MaxFetchCount: 1, NoValue: true})
	return len(rows) > 0 || !all, err
}

func asRedisTable(c *cli.Call, t *clientlib.Table) redisrecords.Table {
	return redisrecords.Table{Stored: t, Compressor: c.Compressor(), AnyType: wantsRedis(c)}
}

// onRecords runs f with the current table, addressed as ActsOnRedisKey decides.
func onRecords(c *cli.Call, hashKey []byte, sortKeys [][]byte, f func(context.Context, records) error, bounds ...[]byte) error {
	return c.OnTable(func(ctx context.Context, t *clientlib.Table) error {
		layout := t.RedisLayout()
		switch byKey, err := ActsOnRedisKey(ctx, c, t, hashKey, sortKeys, bounds...); {
		case err != nil:
			return err
		case byKey:
			return withRemedy(f(ctx, asRedisTable(c, t)))
		}
		switch err := f(ctx, t); {
		case err != nil || wantsRaw(c):
			return err
		case t.RedisLayout() != layout:
			return errors.New("the table got another Redis layout meanwhile, and the command acted on stored records: repeat it for the Redis key")
		case c.Cmd.Annotations[cli.NoteWrites] != "" && IsRedisKey(c, layout, hashKey, sortKeys...):
			fmt.Fprintf(c.Opt.Err, "note: in a table with the %s layout, Redis clients do not see this record; use --%s for a Redis key\n", layout, FlagRedis)
		}
		return nil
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

// isMissingForType reports whether an error means that the key's type has no such record: a field
// of a string, or the string of a collection.
func isMissingForType(c *cli.Call, err error) bool {
	var wrong *redisrecords.WrongType
	return !wantsRedis(c) && errors.As(err, &wrong) && (wrong.Has == redisrecords.String || wrong.Want == redisrecords.String)
}

// orNotFound gives an error for which isMissingForType holds the exit code of a missing record.
func orNotFound(c *cli.Call, err error) error {
	if isMissingForType(c, err) {
		return fmt.Errorf("%w: %w", cli.ErrNotFound, err)
	}
	return err
}

// getValue reads the record of get. Its --raw also selects the form of the output, so it falls back
// to the Redis key and may be combined with --redis.
func getValue(c *cli.Call, hashKey, sortKey []byte) (value []byte, err error) {
	err = onRecords(c, hashKey, [][]byte{sortKey}, func(ctx context.Context, r records) (err error) {
		value, err = r.Get(ctx, hashKey, sortKey)
		if t, stored := r.(*clientlib.Table); stored && wantsRaw(c) && value == nil && err == nil && t.RedisLayout() != "" {
			value, err = asRedisTable(c, t).Get(ctx, hashKey, sortKey)
		}
		if value == nil && err == nil {
			return cli.ErrNotFound
		}
		return orNotFound(c, err)
	})
	return value, err
}
