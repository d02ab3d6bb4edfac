package datacmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/clientlib/rediskey"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// FlagRedis makes a command show and take Redis keys instead of hash keys.
const FlagRedis = "redis"

func redisFlag(cmd *cobra.Command, usage string) { cmd.Flags().Bool(FlagRedis, false, usage) }

func wantsRedis(c *cli.Call) bool {
	on, _ := c.Cmd.Flags().GetBool(FlagRedis) // false for a command without the flag
	return on
}

// redisView is the way in which a scan shows the Redis keys of a table. Text is by key if the table
// has a layout. JSON, which scripts read, only gains fields unless FlagRedis is given.
type redisView struct {
	layout    string
	annotates bool // JSON has the Redis fields
	byKey     bool // filters apply to keys and elements, and internal records are hidden
	filters   sweep.Filters
	// selects, unless nil, limits the view by key to some keys or elements.
	selects func(rediskey.Record) bool
}

func viewFlags(cmd *cobra.Command) {
	redisFlag(cmd, "show and filter Redis keys and their elements; the default for text if the table has a layout")
	cmd.Flags().Bool(FlagRaw, false, "show the stored records of a table with a Redis layout")
	cmd.MarkFlagsMutuallyExclusive(FlagRedis, FlagRaw)
}

// viewOf returns the view of a scan, and takes over the filters that servers cannot apply to it.
func viewOf(c *cli.Call, t *clientlib.Table, r *sweep.Request) *redisView {
	raw, _ := c.Cmd.Flags().GetBool(FlagRaw)
	v := &redisView{layout: t.RedisLayout()}
	r.WholeStrings = !raw
	v.annotates = wantsRedis(c) || v.layout != "" && !raw
	if v.byKey = wantsRedis(c) || v.annotates && !c.Out.JSON; v.byKey {
		v.filters.HashKey, v.filters.SortKey = r.HashKey, r.SortKey
		r.HashKey, r.SortKey = sweep.Filter{}, sweep.Filter{}
	}
	return v
}

// shows reports whether a record is part of the view.
func (v *redisView) shows(r *clientlib.Record) bool {
	if !v.byKey {
		return true
	}
	k := rediskey.Of(v.layout, r.HashKey, r.SortKey, nil)
	if k.Kind == rediskey.Head || k.Kind == rediskey.Internal || v.selects != nil && !v.selects(k) {
		return false
	}
	if k.Kind == rediskey.Native {
		k.Key, k.Element = r.HashKey, r.SortKey
	}
	return v.filters.HashKey.Keeps(k.Key) && v.filters.SortKey.Keeps(k.Element)
}

// narrow makes a hash scan read the Redis key that its first argument names. Without FlagRedis, a
// hash key of the layout keeps its meaning.
func (v *redisView) narrow(c *cli.Call, h *hashScan) {
	layout := keystore.LayoutNamed(v.layout)
	if !v.byKey || !wantsRedis(c) && layout.Uses(h.hashKey) {
		return
	}
	asked := *h
	v.selects = func(k rediskey.Record) bool {
		from, to := bytes.Compare(k.Element, asked.start), bytes.Compare(k.Element, asked.stop)
		return k.Kind != rediskey.Native && bytes.Equal(k.Key, asked.hashKey) && (from > 0 || from == 0 && asked.startInclusive) &&
			(len(asked.stop) == 0 || to < 0 || to == 0 && asked.stopInclusive)
	}
	h.hashKey, h.start, h.stop = layout.Range(asked.hashKey)
	h.startInclusive, h.stopInclusive = true, false
}

// changeViewOf returns the view of a change feed, and adapts the feed's filters to it.
func changeViewOf(c *cli.Call, t *clientlib.Table, o *clientlib.ChangesOptions) *redisView {
	v := &redisView{layout: t.RedisLayout(), byKey: wantsRedis(c)}
	if v.annotates = v.byKey || v.layout != ""; !v.byKey {
		return v
	}
	key, prefix := o.HashKey, o.HashKeyPrefix
	v.selects = func(k rediskey.Record) bool {
		return (len(key) == 0 || bytes.Equal(k.Key, key)) && bytes.HasPrefix(k.Key, prefix)
	}
	if o.HashKeyPrefix = nil; len(key) > 0 {
		o.HashKey = keystore.LayoutNamed(v.layout).HashKey(key)
	}
	return v
}

// ofChange interprets a change, and reports whether it is part of the view.
func (v *redisView) ofChange(change *clientlib.Change) (k rediskey.Record, shown bool) {
	if v.annotates {
		k = rediskey.OfChange(v.layout, change)
	}
	return k, !v.byKey || k.Kind != rediskey.Internal && v.selects(k)
}

// redisFields are the JSON fields that say which part of a Redis key a record holds.
type redisFields struct {
	Record  rediskey.Kind `json:"redis_record,omitempty"`
	Key     *string       `json:"redis_key,omitempty"`
	Element *string       `json:"redis_element,omitempty"`
	Type    string        `json:"redis_type,omitempty"`
	Fields  []string      `json:"redis_fields,omitempty"`
}

func redisFieldsOf(c *cli.Call, k rediskey.Record) redisFields {
	f := redisFields{Record: k.Kind, Type: k.Type}
	if k.Key != nil {
		key := c.Shown(cli.HashKey, k.Key)
		f.Key = &key
	}
	if k.Element != nil {
		element := c.Shown(cli.SortKey, k.Element)
		f.Element = &element
	}
	for _, field := range k.Fields {
		f.Fields = append(f.Fields, c.Shown(cli.Value, field))
	}
	return f
}

// describe returns the text of a scanned record by key, and its additional JSON fields.
func (v *redisView) describe(c *cli.Call, r *clientlib.Record, noValue bool) (text string, fields []any) {
	k := rediskey.Of(v.layout, r.HashKey, r.SortKey, r.Value)
	f := redisFieldsOf(c, k)
	fields = []any{"redis_record", string(f.Record)}
	if f.Key != nil {
		fields = append(fields, "redis_key", *f.Key)
	}
	if f.Element != nil {
		fields = append(fields, "redis_element", *f.Element)
	}
	value, note := c.Quoted(cli.Value, r.Value), ""
	switch {
	case k.Kind == rediskey.Native:
		k.Key, k.Element, note = r.HashKey, r.SortKey, "  (invisible to Redis clients)"
	case len(f.Fields) > 0:
		value, fields = `"`+strings.Join(f.Fields, `" "`)+`"`, append(fields, "redis_fields", f.Fields)
	}
	if text = c.Quoted(cli.HashKey, k.Key) + " : " + c.Quoted(cli.SortKey, k.Element); !noValue {
		text += " => " + value
	}
	return text + note, fields
}

// keyCounter counts the Redis keys in the records of a partition, which it gets in order.
type keyCounter struct {
	keys int64
	// The records of keys with a hash tag lie between those of the key that is the tag.
	plain, tagged countedKey
}

type countedKey struct {
	name string
	seen bool
	// needsHead means that a head without a type takes the key out of the count.
	needsHead bool
}

func (n *keyCounter) take(layout string, rows []*clientlib.Record) {
	for _, r := range rows {
		n.takeOne(layout, r)
	}
}

func (n *keyCounter) takeOne(layout string, r *clientlib.Record) {
	k := rediskey.Of(layout, r.HashKey, r.SortKey, r.Value)
	if k.Kind == rediskey.Native || k.Kind == rediskey.Internal {
		return
	}
	last := &n.tagged
	if bytes.Equal(k.Key, r.HashKey) {
		last = &n.plain
	}
	if !last.seen || last.name != string(k.Key) {
		*last = countedKey{name: string(k.Key), seen: true, needsHead: k.Kind != rediskey.String}
		n.keys++
	}
	if k.Kind == rediskey.Head && k.Type == keystore.KindNone.String() && last.needsHead {
		last.needsHead = false
		n.keys--
	}
}

// onRedisKey runs the command for a whole key or, if field is not empty, the one for a hash field.
func onRedisKey(ctx context.Context, t *clientlib.Table, whole, ofField string, key, field []byte, more ...any) error {
	words := []any{whole, key}
	if len(field) > 0 {
		words = []any{ofField, key, field}
	}
	_, err := wholekey.Remote{Table: t, Key: key}.Once(ctx, wholekey.Words(append(words, more...)...))
	return err
}

// getValue reads a record. In a table with a layout, a Redis string or hash field is found by its
// key too.
func getValue(ctx context.Context, c *cli.Call, t *clientlib.Table, hashKey, sortKey []byte) (value []byte, err error) {
	if !wantsRedis(c) {
		if value, err = t.Get(ctx, hashKey, sortKey); value != nil || err != nil || t.RedisLayout() == "" {
			return value, err
		}
	}
	words := wholekey.Words("GET", hashKey)
	if len(sortKey) > 0 {
		words = wholekey.Words("HGET", hashKey, sortKey)
	}
	req := proto.RedisRequest{HashKey: keystore.LayoutNamed(t.RedisLayout()).HashKey(hashKey), Commands: resp.AppendCommand(nil, words...)}
	body, err := t.Exec(ctx, proto.CodeRedisRead, proto.KeyHash(req.HashKey), req.AppendArgs(nil))
	var result proto.ReadResponse
	if err == nil {
		err = result.DecodeResult(body)
	}
	if err != nil {
		return nil, err
	} else if result.Error != proto.StorageOK {
		return nil, &clientlib.ServerError{Status: result.Error}
	}
	switch reply, err := resp.Decode(result.Value); {
	case err != nil, reply.IsNull(), reply.IsError() && !wantsRedis(c):
		return nil, err
	case reply.IsError():
		return nil, errors.New(string(reply.Text))
	default:
		return append([]byte{}, reply.Text...), nil
	}
}

// setRedis sets a Redis string or hash field.
func setRedis(ctx context.Context, t *clientlib.Table, key, field, value []byte, ttl time.Duration) error {
	more := []any{value}
	if ttl > 0 && len(field) > 0 {
		return cli.Usagef("--%s takes a time to live only for a string", FlagRedis)
	} else if ttl > 0 {
		more = append(more, "PX", max(ttl.Milliseconds(), 1))
	}
	return onRedisKey(ctx, t, "SET", "HSET", key, field, more...)
}

// noteRawWrite warns of a write that looks as if it were meant for a Redis key.
func noteRawWrite(c *cli.Call, t *clientlib.Table, hashKey, sortKey []byte) {
	if layout := t.RedisLayout(); layout != "" && rediskey.Of(layout, hashKey, sortKey, nil).Kind == rediskey.Native {
		fmt.Fprintf(c.Opt.Err, "note: in a table with the %s layout, Redis clients do not see this record; use --%s for a Redis key\n", layout, FlagRedis)
	}
}
