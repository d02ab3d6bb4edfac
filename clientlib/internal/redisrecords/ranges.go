package redisrecords

import (
	"bytes"
	"context"
	"slices"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/keystore"
)

// MultiGetOpt returns the sort keys that exist, of a string or a hash. It has no limits, so all is
// always true. Of the options only NoValue counts.
func (t Table) MultiGetOpt(ctx context.Context, key []byte, sortKeys [][]byte, o *clientlib.MultiGetOptions) (
	rows []*clientlib.KeyValue, all bool, err error) {
	has, err := t.readableType(ctx, key)
	if err != nil {
		return nil, false, err
	}
	sortKeys = slices.DeleteFunc(slices.Clone(sortKeys), func(k []byte) bool { return typeFor(k) != has })
	if len(sortKeys) == 0 {
		return nil, true, nil
	}
	command := append(wholekey.Words("HMGET", key), sortKeys...)
	if has == String {
		command, sortKeys = wholekey.Words("MGET", key), sortKeys[:1]
	}
	r, err := t.read(ctx, key, has, command)
	if err != nil {
		return nil, false, err
	}
	for i, k := range sortKeys {
		v, err := t.value(r[0].At(i))
		if err != nil {
			return nil, false, err
		}
		if v != nil {
			rows = append(rows, row(k, v, o))
		}
	}
	return rows, true, nil
}

func row(sortKey, value []byte, o *clientlib.MultiGetOptions) *clientlib.KeyValue {
	if o.NoValue {
		value = nil
	}
	return &clientlib.KeyValue{SortKey: bytes.Clone(sortKey), Value: value}
}

// readableType returns the type of a key, unless it is one without strings or fields.
func (t Table) readableType(ctx context.Context, key []byte) (string, error) {
	has, err := t.Type(ctx, key)
	if err == nil && has != None && has != String && has != Hash {
		err = &WrongType{key, has, Hash}
	}
	return has, err
}

// Range selects sort keys. An empty Stop is the end.
type Range struct {
	Start, Stop                   []byte
	StartInclusive, StopInclusive bool
}

func (r *Range) endsBefore(sortKey []byte) bool {
	c := bytes.Compare(sortKey, r.Stop)
	return len(r.Stop) > 0 && (c > 0 || c == 0 && !r.StopInclusive)
}

// Contains reports whether a sort key is in the range.
func (r *Range) Contains(sortKey []byte) bool {
	c := bytes.Compare(sortKey, r.Start)
	return (c > 0 || c == 0 && r.StartInclusive) && !r.endsBefore(sortKey)
}

// Scan calls f with batches of the fields in a range, in ascending order, or with the string. It
// ends when f returns false or an error. As with HSCAN, the batches are not of one moment.
func (t Table) Scan(ctx context.Context, key []byte, r Range, noValue bool, f func([]*clientlib.KeyValue) (more bool, err error)) error {
	o := &clientlib.MultiGetOptions{NoValue: noValue}
	switch has, err := t.readableType(ctx, key); {
	case err != nil || has == None || has == String && !r.Contains(nil):
		return err
	case has == String:
		rows, _, err := t.MultiGetOpt(ctx, key, [][]byte{nil}, o)
		if len(rows) > 0 {
			_, err = f(rows)
		}
		return err
	}
	cursor := []byte(keystore.FirstCursor)
	if len(r.Start) > 1 { // the scan continues after the name in its cursor
		cursor = append([]byte{keystore.CursorMark}, r.Start[:len(r.Start)-1]...)
	}
	for {
		reply, err := t.read(ctx, key, Hash, wholekey.Words("HSCAN", key, cursor))
		if err != nil {
			return err
		}
		cursor = reply[0].At(0).Text
		var rows []*clientlib.KeyValue
		last := string(cursor) == keystore.FirstCursor
		for pair := range slices.Chunk(reply[0].At(1).Items, 2) {
			last = last || r.endsBefore(pair[0].Text)
			if r.Contains(pair[0].Text) {
				v, err := t.value(pair[1])
				if err != nil {
					return err
				}
				rows = append(rows, row(pair[0].Text, v, o))
			}
		}
		if more, err := f(rows); last || !more || err != nil {
			return err
		}
	}
}

// DelScanned deletes sort keys that Scan has returned. The empty one may also be a hash field.
func (t Table) DelScanned(ctx context.Context, key []byte, sortKeys [][]byte) error {
	has, err := t.readableType(ctx, key)
	if has == Hash {
		_, err = t.write(ctx, key, Hash, append(wholekey.Words("HDEL", key), sortKeys...))
	} else if err == nil && has == String && len(sortKeys[0]) == 0 {
		_, err = t.write(ctx, key, String, wholekey.Words("DEL", key))
	}
	return err
}

// MultiGetRangeOpt returns a range of fields, or the string. Its only limit is o.MaxFetchCount.
func (t Table) MultiGetRangeOpt(ctx context.Context, key, start, stop []byte, o *clientlib.MultiGetOptions) (
	rows []*clientlib.KeyValue, all bool, err error) {
	all = true
	r := Range{start, stop, o.StartInclusive, o.StopInclusive}
	err = t.Scan(ctx, key, r, o.NoValue, func(batch []*clientlib.KeyValue) (bool, error) {
		rows = append(rows, slices.DeleteFunc(batch, func(kv *clientlib.KeyValue) bool { return !passes(o.SortKeyFilter, kv.SortKey) })...)
		if extra := len(rows) - o.MaxFetchCount; o.MaxFetchCount > 0 && extra > 0 {
			all = false
			if !o.Reverse {
				rows = rows[:o.MaxFetchCount]
				return false, nil
			}
			rows = rows[extra:]
		}
		return true, nil
	})
	return rows, all, err
}

func passes(f clientlib.Filter, sortKey []byte) bool {
	switch f.Type {
	case clientlib.FilterTypeMatchAnywhere:
		return bytes.Contains(sortKey, f.Pattern)
	case clientlib.FilterTypeMatchPrefix:
		return bytes.HasPrefix(sortKey, f.Pattern)
	case clientlib.FilterTypeMatchPostfix:
		return bytes.HasSuffix(sortKey, f.Pattern)
	}
	return true
}
