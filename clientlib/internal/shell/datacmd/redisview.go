package datacmd

import (
	"bytes"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/redisrecords"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/clientlib/rediskey"
	"pegasus/engine/redis/keystore"
)

// FlagRedis makes a command show and take Redis keys instead of hash keys.
const FlagRedis = "redis"

func redisFlag(cmd *cobra.Command, usage string) { cmd.Flags().Bool(FlagRedis, false, usage) }

func wantsRedis(c *cli.Call) bool {
	on, _ := c.Cmd.Flags().GetBool(FlagRedis) // false for a command without the flag
	return on
}

// redisView decides how a scan or a change feed shows the Redis keys of a table. A scan's text is
// by key if the table has a layout. JSON, which scripts read, only gains fields unless FlagRedis is
// given.
type redisView struct {
	layout    string // It is empty if the table has no Redis layout.
	annotates bool   // The output names the Redis key and element of each record.
	byKey     bool   // Filters apply to keys and elements, and internal records are hidden.
	// filters holds the scan's key filters if byKey is set, because servers cannot apply them then.
	filters sweep.Filters
	// selects, unless nil, limits the view by key to some keys or elements.
	selects func(rediskey.Record) bool
}

func viewFlags(cmd *cobra.Command) {
	redisFlag(cmd, "show and filter Redis keys and their elements; the default for text unless the layout is none")
	cmd.Flags().Bool(FlagRaw, false, "show the stored records, in any layout")
	cmd.MarkFlagsMutuallyExclusive(FlagRedis, FlagRaw)
}

// viewOf returns the view of a scan, and takes over the filters that servers cannot apply to it.
// ofKey means that the scan is that of one Redis key.
func viewOf(c *cli.Call, t *clientlib.Table, r *sweep.Request, ofKey bool) *redisView {
	raw := wantsRaw(c)
	v := &redisView{layout: t.RedisLayout()}
	r.WholeStrings = !raw
	v.annotates = wantsRedis(c) || v.layout != "" && !raw
	if v.byKey = ofKey || wantsRedis(c) || v.annotates && !c.Out.JSON; v.byKey {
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

// scanKey runs a hash scan on the Redis key that its first argument names.
func (v *redisView) scanKey(c *cli.Call, t *clientlib.Table, h *hashScan, f func([]*clientlib.Record) error) error {
	name, wanted, keys := h.hashKey, h.sortKeys(), asRedisTable(c, t)
	v.selects = func(k rediskey.Record) bool {
		return k.Kind != rediskey.Native && bytes.Equal(k.Key, name) && wanted.Contains(k.Element)
	}
	h.hashKey, h.start, h.stop = keystore.LayoutNamed(v.layout).Range(name)
	h.startInclusive, h.stopInclusive = true, false
	// The records of a deleted key may remain for a moment, and a string may be stored in chunks.
	if kind, err := keys.Type(c.Ctx, name); err != nil || kind == redisrecords.None {
		return err
	} else if kind != redisrecords.String {
		return h.run(c.Ctx, t, f)
	}
	value, err := keys.Get(c.Ctx, name, nil)
	if value == nil || !h.Value.Keeps(value) {
		return err
	}
	ttl, err := keys.TTL(c.Ctx, name, nil)
	if err != nil || ttl == clientlib.NotFound {
		return err
	}
	return f([]*clientlib.Record{{HashKey: h.hashKey, SortKey: h.start, Value: value, TTL: ttl}})
}

// changeViewOf returns the view of a change feed, and adapts the feed's filters to it.
func changeViewOf(c *cli.Call, t *clientlib.Table, o *clientlib.ChangesOptions) *redisView {
	v := &redisView{layout: t.RedisLayout(), byKey: wantsRedis(c)}
	v.annotates = v.byKey || v.layout != ""
	if !v.byKey {
		return v
	}
	key, prefix := o.HashKey, o.HashKeyPrefix
	v.selects = func(k rediskey.Record) bool {
		return (len(key) == 0 || bytes.Equal(k.Key, key)) && bytes.HasPrefix(k.Key, prefix)
	}
	o.HashKeyPrefix = nil
	if len(key) > 0 {
		o.HashKey = keystore.LayoutNamed(v.layout).HashKey(key)
	}
	return v
}

// parseChange maps a change to its Redis key, and reports whether it is part of the view.
func (v *redisView) parseChange(change *clientlib.Change) (k rediskey.Record, shown bool) {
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
	text = c.Quoted(cli.HashKey, k.Key) + " : " + c.Quoted(cli.SortKey, k.Element)
	if !noValue {
		text += " => " + value
	}
	return text + note, fields
}

// keyCounter counts the Redis keys in the records of a partition, which it gets in order.
type keyCounter struct {
	keys int64
	// The records of keys with a hash tag lie between those of the key that is the tag, so the
	// last key of each kind is tracked.
	lastPlain, lastTagged countedKey
}

// countedKey is the Redis key of the previous record.
type countedKey struct {
	name string
	seen bool // It is false before the first key, whose name may be empty.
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
	last := &n.lastTagged
	if bytes.Equal(k.Key, r.HashKey) {
		last = &n.lastPlain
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
