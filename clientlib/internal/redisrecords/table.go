// Package redisrecords offers the record operations of clientlib.Table on Redis keys. The hash key
// is the name of a Redis key. The empty sort key is its string, and any other is a hash field.
//
// Every operation runs Redis commands on the key's partition, so that counts, expiries, watches and
// notifications are those that a Redis client would cause. The package builds no records, and knows
// nothing of the shell.
package redisrecords

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// Types of keys, as the command TYPE reports them.
const (
	None   = "none"
	String = "string"
	Hash   = "hash"
)

// Table is a table whose records are addressed as Redis strings and hash fields. Its methods behave
// like those of clientlib.Table, except as noted.
type Table struct {
	Stored *clientlib.Table
	// Compressor, unless nil, is applied to values.
	Compressor clientlib.Compressor
	// AnyType makes the empty sort key stand for a key of any type, which can then be tested,
	// expired, deleted or replaced.
	AnyType bool
}

// WrongType is the error for a key whose type does not fit the operation. Nothing was written.
type WrongType struct {
	Key       []byte
	Has, Want string
}

func (e *WrongType) Error() string {
	return fmt.Sprintf("the Redis key %.100q is a %s, not a %s", e.Key, e.Has, e.Want)
}

// ErrMixed is the error for a write that names both the string and fields of a key.
var ErrMixed = errors.New(`a Redis key is either a string (sort key "") or a hash, so a write cannot name both`)

func typeFor(sortKey []byte) string {
	if len(sortKey) == 0 {
		return String
	}
	return Hash
}

// commonType returns the type of the key that has all of the sort keys.
func commonType(sortKeys [][]byte) (string, error) {
	want := typeFor(sortKeys[0])
	if slices.ContainsFunc(sortKeys, func(k []byte) bool { return typeFor(k) != want }) {
		return "", ErrMixed
	}
	return want, nil
}

func (t Table) remote(key []byte) wholekey.Remote { return wholekey.Remote{Table: t.Stored, Key: key} }

// Type returns the type of a key.
func (t Table) Type(ctx context.Context, key []byte) (string, error) {
	r, err := t.remote(key).Read(ctx, wholekey.Words("TYPE", key))
	if err != nil {
		return "", err
	}
	return string(r[0].Text), nil
}

// explain replaces the reply WRONGTYPE with an error that names the key's type.
func (t Table) explain(ctx context.Context, key []byte, want string, err error) error {
	var refusal wholekey.Refusal
	if errors.As(err, &refusal) && strings.HasPrefix(string(refusal), "WRONGTYPE") {
		if has, _ := t.Type(ctx, key); has != "" && has != None && has != want {
			return &WrongType{key, has, want}
		}
	}
	return err
}

func (t Table) read(ctx context.Context, key []byte, want string, commands ...wholekey.Command) ([]resp.Reply, error) {
	r, err := t.remote(key).Read(ctx, commands...)
	return r, t.explain(ctx, key, want, err)
}

// write runs commands on a key of one type. Those for strings, such as DEL and SET, would accept
// any type, so they run under WATCH. The type stays unchecked for a user who may only write.
func (t Table) write(ctx context.Context, key []byte, want string, commands ...wholekey.Command) ([]resp.Reply, error) {
	if want == String && !t.AnyType {
		r, err := t.writeIf(ctx, key, commands, func() (bool, error) { return true, t.guardString(ctx, key) })
		if !errors.Is(err, proto.ErrACLDeny) {
			return r, err
		}
	}
	return t.writeOnce(ctx, key, want, commands...)
}

// writeOnce is write for commands that check the key's type themselves.
func (t Table) writeOnce(ctx context.Context, key []byte, want string, commands ...wholekey.Command) ([]resp.Reply, error) {
	r, err := t.remote(key).Once(ctx, commands...)
	return r, t.explain(ctx, key, want, err)
}

// guardString refuses a key that exists and is not a string.
func (t Table) guardString(ctx context.Context, key []byte) error {
	if t.AnyType {
		return nil
	}
	switch has, err := t.Type(ctx, key); {
	case err != nil || has == None || has == String:
		return err
	default:
		return &WrongType{key, has, String}
	}
}

// value returns the content of a reply, or nil for null.
func (t Table) value(r resp.Reply) ([]byte, error) {
	switch {
	case r.IsNull():
		return nil, nil
	case t.Compressor != nil:
		return t.Compressor.Decompress([]byte{}, r.Text)
	}
	return append([]byte{}, r.Text...), nil
}

// either returns the command for a string, or the command for a hash field.
func either(ofString, ofField string, key, sortKey []byte, more ...any) wholekey.Command {
	if len(sortKey) == 0 {
		return wholekey.Words(append([]any{ofString, key}, more...)...)
	}
	return wholekey.Words(append([]any{ofField, key, sortKey}, more...)...)
}

// Get runs GET or HGET.
func (t Table) Get(ctx context.Context, key, sortKey []byte) ([]byte, error) {
	r, err := t.read(ctx, key, typeFor(sortKey), either("GET", "HGET", key, sortKey))
	if err != nil {
		return nil, err
	}
	return t.value(r[0])
}

// Exist reports whether TTL finds the string or field.
func (t Table) Exist(ctx context.Context, key, sortKey []byte) (bool, error) {
	ttl, err := t.TTL(ctx, key, sortKey)
	return err == nil && ttl != clientlib.NotFound, err
}

// The replies of TTL, HTTL, HPEXPIRE and HPERSIST that are not times.
const (
	replyAbsent   = -2
	replyNoExpiry = -1
)

// TTL returns the time to live. A field expires with its hash at the latest.
func (t Table) TTL(ctx context.Context, key, sortKey []byte) (int, error) {
	commands := []wholekey.Command{wholekey.Words("TTL", key)}
	if len(sortKey) > 0 {
		commands = append(commands, wholekey.Words("HTTL", key, "FIELDS", 1, sortKey))
	} else if err := t.guardString(ctx, key); err != nil {
		return 0, err
	}
	r, err := t.read(ctx, key, typeFor(sortKey), commands...)
	if err != nil {
		return 0, err
	}
	ttl := r[0].Int()
	if len(sortKey) > 0 {
		if own := r[1].At(0).Int(); own != replyNoExpiry && (ttl < 0 || own < ttl) {
			ttl = own
		}
	}
	switch ttl {
	case replyAbsent:
		return clientlib.NotFound, nil
	case replyNoExpiry:
		return clientlib.NoTTL, nil
	}
	return int(ttl), nil
}

func millis(ttl time.Duration) int64 { return max(ttl.Milliseconds(), 1) }

// Expire changes the expiry of a string or field. That of a field's hash stays.
func (t Table) Expire(ctx context.Context, key, sortKey []byte, ttl time.Duration) (found bool, err error) {
	if len(sortKey) > 0 {
		command := wholekey.Words("HPERSIST", key, "FIELDS", 1, sortKey)
		if ttl > 0 {
			command = wholekey.Words("HPEXPIRE", key, millis(ttl), "FIELDS", 1, sortKey)
		}
		r, err := t.write(ctx, key, Hash, command)
		return err == nil && r[0].At(0).Int() != replyAbsent, err
	}
	commands := []wholekey.Command{wholekey.Words("PEXPIRE", key, millis(ttl))}
	if ttl == 0 { // PERSIST replies 0 also for a key without an expiry
		commands = []wholekey.Command{wholekey.Words("EXISTS", key), wholekey.Words("PERSIST", key)}
	}
	r, err := t.write(ctx, key, String, commands...)
	return err == nil && r[0].Int() == 1, err
}

// Incr runs INCRBY or HINCRBY.
func (t Table) Incr(ctx context.Context, key, sortKey []byte, increment int64) (int64, error) {
	r, err := t.writeOnce(ctx, key, typeFor(sortKey), either("INCRBY", "HINCRBY", key, sortKey, increment))
	if err != nil {
		return 0, err
	}
	return r[0].Int(), nil
}

var lengthCommands = map[string]string{
	None: "EXISTS", String: "EXISTS", Hash: "HLEN", "set": "SCARD", "zset": "ZCARD", "list": "LLEN", "stream": "XLEN",
}

// SortKeyCount returns the number of elements of a key of any type. A string counts as one.
func (t Table) SortKeyCount(ctx context.Context, key []byte) (int64, error) {
	has, err := t.Type(ctx, key)
	if err != nil {
		return 0, err
	}
	r, err := t.read(ctx, key, has, wholekey.Words(cmp.Or(lengthCommands[has], "HLEN"), key))
	if err != nil {
		return 0, err
	}
	return r[0].Int(), nil
}

// setCommands returns the commands that write a string, or fields.
func (t Table) setCommands(key []byte, sortKeys, values [][]byte, ttl time.Duration) []wholekey.Command {
	set := wholekey.Words("HSET", key)
	for i, v := range values {
		if t.Compressor != nil {
			v = t.Compressor.Compress(nil, v)
		}
		if len(sortKeys[i]) > 0 {
			set = append(set, sortKeys[i], v)
		} else {
			set = wholekey.Words("SET", key, v)
		}
	}
	switch {
	case ttl == 0:
		return []wholekey.Command{set}
	case len(sortKeys[0]) == 0:
		return []wholekey.Command{append(set, wholekey.Words("PX", millis(ttl))...)}
	}
	return []wholekey.Command{set, append(wholekey.Words("HPEXPIRE", key, millis(ttl), "FIELDS", len(sortKeys)), sortKeys...)}
}

func delCommand(key []byte, sortKeys ...[]byte) wholekey.Command {
	if len(sortKeys[0]) == 0 {
		return wholekey.Words("DEL", key)
	}
	return append(wholekey.Words("HDEL", key), sortKeys...)
}

// change runs commands that write or delete sort keys, of which there is at least one.
func (t Table) change(ctx context.Context, key []byte, sortKeys [][]byte, commands ...wholekey.Command) error {
	want, err := commonType(sortKeys)
	if err == nil {
		_, err = t.write(ctx, key, want, commands...)
	}
	return err
}

// SetTTL runs SET or HSET.
func (t Table) SetTTL(ctx context.Context, key, sortKey, value []byte, ttl time.Duration) error {
	return t.MultiSetOpt(ctx, key, [][]byte{sortKey}, [][]byte{value}, ttl)
}

// MultiSetOpt runs SET or HSET. It needs at least one sort key.
func (t Table) MultiSetOpt(ctx context.Context, key []byte, sortKeys, values [][]byte, ttl time.Duration) error {
	return t.change(ctx, key, sortKeys, t.setCommands(key, sortKeys, values, ttl)...)
}

// Del runs DEL or HDEL.
func (t Table) Del(ctx context.Context, key, sortKey []byte) error {
	return t.MultiDel(ctx, key, [][]byte{sortKey})
}

// MultiDel runs DEL or HDEL. It needs at least one sort key.
func (t Table) MultiDel(ctx context.Context, key []byte, sortKeys [][]byte) error {
	return t.change(ctx, key, sortKeys, delCommand(key, sortKeys...))
}
