package serversim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pegasus/clientlib"
	"pegasus/engine/redis"
	"pegasus/netcore/proto"
)

// startRecords adds a Go client of the native operations. Each round has hash keys of its own, so it
// knows every result. After a failure it leaves them.
func startRecords(w *world) {
	table := w.openNative()
	w.spawn(&w.clients, func(r random) {
		n := &native{w, "recorder", r, table, pick(r, 500*time.Millisecond, goTimeout)}
		for w.goesOn(r.between(0, w.think), draining) {
			n.useRecords([]byte("records"+w.unique()), []byte("other"+w.unique()))
		}
	})
}

func (n *native) useRecords(hash, other []byte) {
	t, counter, size, valueSize := n.table, []byte("counter"), 1+n.rand.IntN(40), pick(n.rand, 1, 1, 1000)
	var sortKeys, values [][]byte
	for i := range size {
		sortKeys, values = append(sortKeys, fmt.Append(nil, i)), append(values, make([]byte, valueSize))
	}
	type result = any
	for _, s := range []struct {
		name string
		want result
		do   func(context.Context) (result, error)
	}{
		{"MultiSet", nil, func(ctx context.Context) (result, error) { return nil, t.MultiSet(ctx, hash, sortKeys, values) }},
		{"an internal command", true, func(ctx context.Context) (result, error) {
			_, err := t.Exec(ctx, proto.CodeRedisWrite, proto.KeyHash(nil), redis.ReapArgs(0))
			if errors.Is(err, proto.ErrACLDeny) {
				return true, nil
			}
			return false, err
		}},
		{"Incr", int64(5), func(ctx context.Context) (result, error) { return t.Incr(ctx, hash, counter, 5) }},
		{"CheckAndSet", true, func(ctx context.Context) (result, error) {
			r, err := t.CheckAndSet(ctx, hash, counter, clientlib.CheckTypeBytesEqual, []byte("5"), counter, []byte("6"), nil)
			return err == nil && r.SetSucceed, err
		}},
		{"SetTTL", nil, func(ctx context.Context) (result, error) {
			return nil, t.SetTTL(ctx, other, counter, []byte("7"), time.Hour)
		}},
		{"BatchGet", "[6 7]", func(ctx context.Context) (result, error) {
			got, err := t.BatchGet(ctx, []clientlib.CompositeKey{{HashKey: hash, SortKey: counter}, {HashKey: other, SortKey: counter}})
			return fmt.Sprintf("%s", got), err
		}},
		{"MultiGet", size, func(ctx context.Context) (result, error) {
			got, _, err := t.MultiGet(ctx, hash, sortKeys)
			return len(got), err
		}},
		{"SortKeyCount", int64(size + 1), func(ctx context.Context) (result, error) { return t.SortKeyCount(ctx, hash) }},
		{"MultiDel", nil, func(ctx context.Context) (result, error) {
			return nil, t.MultiDel(ctx, hash, append(sortKeys, counter))
		}},
		{"Del", nil, func(ctx context.Context) (result, error) { return nil, t.Del(ctx, other, counter) }},
		{"Exist", false, func(ctx context.Context) (result, error) { return t.Exist(ctx, hash, counter) }},
	} {
		var got result
		if n.request(s.name, func(ctx context.Context) (err error) {
			got, err = s.do(ctx)
			return err
		}) != succeeded {
			return
		}
		if got != s.want {
			n.fail("serial", "%s of %s returns %v at %v, want %v", s.name, hash, got, n.now(), s.want)
		}
	}
	n.Counts["rounds of native operations"]++
}
